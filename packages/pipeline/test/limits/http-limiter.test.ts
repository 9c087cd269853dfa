import { once } from "node:events";
import http from "node:http";
import { type AddressInfo, connect, type Socket } from "node:net";

import { systemClock } from "@steppe/shared";
import { afterEach, describe, expect, test } from "@jest/globals";

import { closeServer, createHttpServer, listen } from "../../src/server/http-server.js";
import type { RequestServer } from "../../src/messages/request-server.js";
import { textResponse } from "../../src/messages/response.js";
import { HttpLimiter, type HttpLimits } from "../../src/limits/http-limiter.js";
import { isFromOtherRegion } from "../../src/regions/forwarding-servers.js";

const ends: (() => Promise<void> | void)[] = [];
afterEach(async () => {
  for (const end of ends.splice(0).reverse()) await end();
});

const hello: RequestServer = {
  find: () => () => textResponse(200, "hello"),
  notFound: () => textResponse(404, ""),
};

async function start(limits: Partial<HttpLimits>): Promise<AddressInfo> {
  const all = { connectionsPerClientMax: 0, requestsPerClient: 0, requestsPerToken: 0, bodyBytesMax: 1024, ...limits };
  const limiter = new HttpLimiter(all, systemClock);
  const members = Object.entries({ own: "127.0.0.1:1", near: "127.0.0.1:1", far: "192.0.2.1:1" }).map(
    ([region, address]) => ({ region, httpAddress: address, rpcAddress: address, serfAddress: address }),
  );
  limiter.exempt((message) => isFromOtherRegion(message, { members: () => members, self: () => members[0] } as never));
  const logger = { debug: () => {}, info: () => {}, warn: () => {}, error: () => {} };
  const server = createHttpServer({ pipeline: hello, logger, limiter });
  ends.push(() => closeServer(server, 0));
  return listen(server, "127.0.0.1", 0);
}

function get({ port }: AddressInfo, headers: http.OutgoingHttpHeaders = {}, path = "/"): Promise<http.IncomingMessage> {
  return new Promise((resolve, reject) => {
    const request = http.get({ host: "127.0.0.1", port, agent: false, headers, path }, (incoming) => {
      incoming.resume();
      incoming.once("end", () => resolve(incoming));
    });
    request.on("error", reject);
  });
}

async function hold({ port }: AddressInfo): Promise<Socket> {
  const socket = connect({ host: "127.0.0.1", port });
  ends.push(() => void socket.destroy());
  await once(socket, "connect");
  return socket;
}

describe("limits of the HTTP API", () => {
  test("those for an address spare another region's server, but not a client that claims to be one", async () => {
    const address = await start({ connectionsPerClientMax: 1, requestsPerClient: 1 });
    await hold(address);
    const statuses = [];
    for (const region of ["near", "near", "far,near", "far", "own", "unknown"])
      statuses.push((await get(address, { "x-steppe-forwarded-region": region })).statusCode);
    expect(statuses).toEqual([200, 200, 200, 429, 429, 429]);
  });

  test("a connection too many is told so and closed; when another one closes there is room again", async () => {
    const address = await start({ connectionsPerClientMax: 2 });
    const first = await hold(address);
    await hold(address);
    const refused = await get(address);
    expect([refused.statusCode, refused.headers["retry-after"], refused.headers.connection]).toEqual([
      429,
      "1",
      "close",
    ]);
    first.destroy();
    let status: number | undefined = 429;
    for (const deadline = Date.now() + 30_000; status === 429 && Date.now() < deadline;) {
      status = (await get(address)).statusCode;
    }
    expect(status).toBe(200);
  });

  test("requests above the rate of an address: 429, and when to come again", async () => {
    const address = await start({ requestsPerClient: 0.1 });
    expect((await get(address)).statusCode).toBe(200);
    const refused = await get(address);
    expect(refused.statusCode).toBe(429);
    expect(Number(refused.headers["retry-after"])).toBeGreaterThan(1);
    expect(Number(refused.headers["retry-after"])).toBeLessThanOrEqual(10);
  });

  test("a token is the same one however it is shown, and others pass", async () => {
    const address = await start({ requestsPerToken: 0.1 });
    expect((await get(address, { "X-Nomad-Token": "one" })).statusCode).toBe(200);
    expect((await get(address, { Authorization: "Bearer one" })).statusCode).toBe(429);
    expect((await get(address, { "X-Consul-Token": "one" })).statusCode).toBe(429);
    expect((await get(address, { api_key: "one" })).statusCode).toBe(429);
    expect((await get(address, { "Sec-WebSocket-Protocol": "steppe, steppe.token.one" })).statusCode).toBe(429);
    expect((await get(address, {}, "/v1/kv/x?recurse&token=%6fne")).statusCode).toBe(429);
    // Another token beside it does not help.
    expect((await get(address, { "X-Nomad-Token": "other" }, "/v1/kv/x?token=one")).statusCode).toBe(429);
    expect((await get(address, { "X-Nomad-Token": "two" })).statusCode).toBe(200);
    expect((await get(address)).statusCode).toBe(200);
    expect((await get(address)).statusCode).toBe(200);
  });
});
