import { once } from "node:events";
import { createServer } from "node:http";
import { text } from "node:stream/consumers";

import { afterEach, expect, test } from "@jest/globals";

import { sendLimitedRequest } from "../src/client/limited-request.js";

const LIMITS = { timeoutMs: 60_000, bytesMax: 1000 };
const servers = [];
afterEach(async () => {
  for (const server of servers.splice(0)) {
    server.closeAllConnections();
    await once(server.close(), "close");
  }
});

async function serve(handler) {
  const server = createServer(handler).listen(0, "127.0.0.1");
  servers.push(server);
  await once(server, "listening");
  return new URL(`http://127.0.0.1:${server.address().port}/`);
}
const read = async (url, request = {}) => text((await sendLimitedRequest(url, { ...LIMITS, ...request })).body);

test("sends the method, the headers and the body", async () => {
  const url = await serve(async (request, response) =>
    response.end(`${request.method} ${request.headers["x-a"]} ${await text(request)}`),
  );
  expect(await read(url, { method: "POST", headers: { "X-A": "1" }, body: "hello" })).toBe("POST 1 hello");
});

test("accepts a body of exactly the limit, and refuses one byte more", async () => {
  const url = await serve((_, response) => response.end("x".repeat(1000)));
  expect(await read(url)).toHaveLength(1000);
  await expect(read(url, { bytesMax: 999 })).rejects.toThrow("larger than 999 bytes");
});

test.each(["timeoutMs", "idleTimeoutMs"])(
  "%s ends a request without a response, and an unfinished body",
  async (limit) => {
    const silent = await serve(() => undefined);
    const unfinished = await serve((_, response) => response.write("x"));
    for (const url of [silent, unfinished])
      await expect(read(url, { [limit]: 50 })).rejects.toThrow("no answer within 50ms");
  },
);

test("follows redirects only on request, and keeps the headers from another host", async () => {
  const other = await serve((request, response) => response.end(`token: ${request.headers["authorization"]}`));
  const url = await serve((request, response) => {
    if (request.url === "/here") response.end(`token: ${request.headers["authorization"]}`);
    else response.writeHead(302, { location: request.url === "/near" ? "/here" : other.href }).end("moved");
  });
  const request = { headers: { authorization: "secret" }, redirectsMax: 1 };
  expect(await read(url)).toBe("moved");
  expect(await read(new URL("/near", url), request)).toBe("token: secret");
  expect(await read(url, request)).toBe("token: undefined");
});

test.each([
  ["/", "too many redirects"],
  ["file:///etc/hostname", "redirected to file:"],
])("refuses an endless redirect to %s", async (location, message) => {
  const url = await serve((_, response) => response.writeHead(302, { location }).end());
  await expect(read(url, { redirectsMax: 3 })).rejects.toThrow(message);
});
