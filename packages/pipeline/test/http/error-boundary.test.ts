import { once } from "node:events";
import { connect } from "node:net";

import { afterAll, beforeAll, expect, test } from "@jest/globals";

import type { ApiResponse } from "../../src/messages/api-message.js";
import { closeServer, createHttpServer, listen } from "../../src/server/http-server.js";
import { emptyResponse } from "../../src/messages/response.js";

const RESPONDERS: Record<string, () => ApiResponse | Promise<ApiResponse>> = {
  "/throws": () => {
    throw new Error("a fault");
  },
  "/rejects": () => Promise.reject(new Error("a fault")),
  "/bad-header": () => Promise.resolve({ status: 200, headers: { "X-Name": "a\nb" }, body: "" }),
  "/good": () => emptyResponse(200),
};
const logged: string[] = [];
const quiet = () => undefined;
const server = createHttpServer({
  pipeline: { find: (path) => RESPONDERS[path], notFound: () => emptyResponse(404) },
  logger: { debug: quiet, info: quiet, warn: quiet, error: (text) => void logged.push(text) },
});
let port: number;
beforeAll(async () => {
  ({ port } = await listen(server, "127.0.0.1", 0));
});
afterAll(() => closeServer(server));

/** All that the server sends until it closes the connection. */
async function exchange(path: string, headers = "Connection: close"): Promise<string> {
  const socket = connect(port, "127.0.0.1");
  let text = "";
  socket.on("data", (bytes: Buffer) => (text += bytes.toString()));
  socket.write(`GET ${path} HTTP/1.1\r\nHost: test\r\n${headers}\r\n\r\n`);
  await once(socket, "close");
  return text;
}

test.each(["/throws", "/rejects", "/bad-header"])("%s fails that request only, and is logged", async (path) => {
  expect(await exchange(path)).toMatch(/^HTTP\/1.1 500 /);
  expect(logged.at(-1)).toContain(path);
  expect(await exchange("/good")).toMatch(/^HTTP\/1.1 200 /);
});

test.each(["/throws", "/rejects"])("%s closes a connection that asks for a WebSocket", async (path) => {
  expect(await exchange(path, "Connection: Upgrade\r\nUpgrade: websocket")).toBe("");
  expect(logged.at(-1)).toContain("WebSocket failed: a fault");
});
