import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { text } from "node:stream/consumers";

import { afterEach, expect, test } from "@jest/globals";

import { NodeRouter } from "../../src/dispatch/node-router.js";
import { bodyText, makeRequest } from "../../src/messages/api-message.js";
import { nomadDialect } from "../../src/messages/dialect.js";
import { RegionForwarder } from "../../src/regions/region-forwarder.js";
import { run } from "../http/fixture.js";

const BODY = JSON.stringify({ Prefix: "web" });
const REQUESTS = [
  ["PUT", "/v1/search", 200],
  ["POST", "/v1/search/fuzzy", 200],
  ["POST", "/v1/jobs/statuses", 200],
  ["PUT", "/v1/jobs", 500],
] as const;

const ends: (() => unknown)[] = [];
afterEach(() => Promise.all(ends.splice(0).map((end) => end())));

/** A forwarder to two servers. The first dies after it has received a request, and the second returns the body. */
async function forwarderToDyingServer() {
  const bodies: string[] = [];
  const servers: { address: string }[] = [];
  for (const dies of [true, false]) {
    const server = createServer((request, response) => {
      void text(request).then((body) => {
        bodies.push(body);
        return dies ? response.destroy() : response.end(body);
      });
    });
    await once(server.listen(0, "127.0.0.1"), "listening");
    ends.push(() => server.close().closeAllConnections());
    servers.push({ address: `127.0.0.1:${(server.address() as AddressInfo).port}` });
  }
  const forwarder = new RegionForwarder({ region: "global", regionServers: () => servers });
  ends.push(() => forwarder.close());
  return { forwarder, bodies };
}

const expected = (status: number) =>
  status === 200 ? [200, BODY, [BODY, BODY]] : [500, expect.stringContaining("may or may not"), [BODY]];

test.each(REQUESTS)("%s %s for another region gives %i if the first server dies", async (method, path, status) => {
  const { forwarder, bodies } = await forwarderToDyingServer();
  const here = await run({ forwardToRegion: (request, region) => forwarder.forward(request, region) });
  ends.push(() => here.stop());
  const response = await here.send(method, `${path}?region=west`, BODY);
  expect([response.status, response.text, bodies]).toEqual(expected(status));
});

test.each(REQUESTS)("%s %s at a node agent gives %i if the first server dies", async (method, url, status) => {
  const { forwarder, bodies } = await forwarderToDyingServer();
  const router = new NodeRouter({
    dialect: nomadDialect,
    handlers: {},
    forward: (request) => forwarder.forward(request, "global"),
  });
  const response = await router.serve(makeRequest({ method, url, body: Buffer.from(BODY) }), router.match(url));
  expect([response.status, await bodyText(response, 1000), bodies]).toEqual(expected(status));
});
