import { once } from "node:events";
import { createServer } from "node:http";
import { PassThrough, Readable } from "node:stream";

import { expect, test } from "@jest/globals";
import { WebSocket } from "ws";

import { until } from "../../../test/support/until.js";
import { serveExec } from "../src/http/exec-session.js";
import { quietLogger as logger } from "./fixtures.js";

const MEGABYTE = 1024 * 1024;

test.each([
  ["exits", () => 0],
  ["is interrupted", () => Promise.reject(new Error("interrupted"))],
])("a session reads on to the client's close frame if its command %s with unread input", async (_, end) => {
  const stdin = new PassThrough();
  const exited = until(() => stdin.writableLength > 4 * MEGABYTE).then(end);
  const start = () => Promise.resolve({ stdin, stdout: Readable.from([]), exited, kill() {} });
  const server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  const client = new WebSocket(`ws://127.0.0.1:${server.address().port}`);
  const frame = JSON.stringify({ stdin: { data: Buffer.alloc(MEGABYTE).toString("base64") } });
  client.on("open", () => Array.from({ length: 12 }, () => client.send(frame)));
  const closed = once(client, "close");
  const [message, socket, head] = await once(server, "upgrade");
  await serveExec({ message, socket, head }, { start, handshake: false, logger });
  await closed;
  server.close();
  expect(socket.bytesRead).toBeGreaterThan(12 * frame.length);
});
