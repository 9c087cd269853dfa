import type { IncomingMessage, Server } from "node:http";
import type { Duplex } from "node:stream";

import { beforeEach, expect, test } from "@jest/globals";
import { NODE_PROOF_ATTRIBUTE, NODE_PROOF_HEADER, nodeProof } from "@steppe/api";

import { secretOf, TestServer, uuid } from "../../nomad/test/handlers/fixture.js";
import { serveRpcConnection } from "../../peers/src/rpc/serve-connection.js";
import { RpcPortGuard } from "../src/server/rpc-port.js";

const NODE = uuid("b");
const UPGRADED = { Attributes: { [NODE_PROOF_ATTRIBUTE]: "true" } };

let server: TestServer;
let guard: RpcPortGuard;
beforeEach(() => {
  server = new TestServer();
  guard = new RpcPortGuard(server.state);
});

function isServed(line: string, headers: object = {}, remoteAddress = "10.0.0.9"): boolean {
  const [method, url] = line.split(" ");
  const socket = { remoteAddress };
  serveRpcConnection({ emit: () => true } as unknown as Server, socket as unknown as Duplex);
  return guard.refuse({ method, url, headers, socket } as IncomingMessage) === undefined;
}

test("any request needs the proof of a registered node", async () => {
  const proof = (secret: string) => ({ [NODE_PROOF_HEADER]: nodeProof(NODE, secret) });
  expect(isServed("GET /v1/jobs", proof(`secret-of-${NODE}`))).toBe(false);
  await server.addNode(NODE, "ready", UPGRADED);
  expect(isServed("GET /v1/jobs", proof(`secret-of-${NODE}`))).toBe(true);
  expect(isServed("GET /v1/jobs", proof("guessed"))).toBe(false);
  expect(isServed("GET /v1/jobs", {}, "127.0.0.1")).toBe(false);
});

test("a secret that nobody has checked yet opens only the endpoints that check it", () => {
  expect(isServed(`PUT /v1/node/${NODE}/register`, secretOf(NODE))).toBe(true);
  expect(isServed(`PUT /v1/node/${NODE}/allocations`, secretOf(NODE))).toBe(true);
  for (const line of [`GET /v1/node/${NODE}/allocations?x`, `PUT /v1/node/${NODE}/purge`, "PUT /v1/node/pool/register"])
    expect([line, isServed(line, secretOf(NODE))]).toEqual([line, false]);
});

test("an agent of an earlier version is known by its addresses until it is upgraded", async () => {
  await server.addNode(NODE, "ready", { Attributes: { "unique.network.ip-address": "10.0.0.2" } });
  const from = (address: string): boolean => isServed("GET /v1/var/db", {}, address);
  const addresses = ["127.0.0.1", "::ffff:10.0.0.2", "10.0.0.3"];
  isServed(`PUT /v1/node/${NODE}/heartbeat`, { "x-steppe-node-secret": "guessed" }, "10.0.0.3");
  expect(addresses.map(from)).toEqual([true, true, false]);
  isServed(`PUT /v1/node/${NODE}/heartbeat`, secretOf(NODE), "10.0.0.3");
  expect(addresses.map(from)).toEqual([true, true, true]);
  await server.addNode(NODE, "ready", UPGRADED);
  expect(addresses.map(from)).toEqual([false, false, false]);
});
