import { once } from "node:events";
import { mkdtempSync } from "node:fs";
import { connect, createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { buffer } from "node:stream/consumers";

import { expect, test } from "@jest/globals";

import { until } from "../../../../test/support/until.js";
import { openStreams } from "../../src/container/container-streams.js";

const MIB = 1024 * 1024;

/** Streams whose engine is the other end of a socket. */
async function open(tty: boolean, isRunning: () => Promise<boolean>) {
  const path = join(mkdtempSync(join(tmpdir(), "streams-")), "engine.sock");
  const server = createServer({ allowHalfOpen: true }).listen(path);
  const socket = connect(path);
  const [engine] = await once(server, "connection");
  server.close();
  const hijack = () => Promise.resolve({ socket, head: Buffer.alloc(0) });
  const send = (bytes: number) => {
    const payload = Buffer.alloc(32 * 1024, "x");
    const header = Buffer.from([1, 0, 0, 0, 0, 0, payload.length >> 8, 0]);
    for (let sent = 0; sent < bytes; sent += payload.length)
      engine.write(tty ? payload : Buffer.concat([header, payload]));
  };
  return { engine, send, ...(await openStreams({ hijack }, { path: "/" }, { tty, isRunning })) };
}

test.each([
  ["has exited", false, () => Promise.resolve(false)],
  ["has exited, with a terminal", true, () => Promise.resolve(false)],
  ["may have exited, because the engine does not respond", false, () => Promise.reject(new Error("timeout"))],
])("the output of a process that %s is taken from the engine before its reader is ready", async (_, tty, state) => {
  const { engine, send, stdout, closed } = await open(tty, state);
  send(3 * MIB);
  engine.end();
  await closed;
  expect(await buffer(stdout)).toHaveLength(3 * MIB);
  engine.destroy();
});

test.each([
  ["runs", true, MIB],
  ["has left a child that keeps writing", false, 9 * MIB],
])("a slow reader holds back a process that %s", async (_, isRunning, limit) => {
  let polls = 0;
  const { engine, send, socket, stdout } = await open(false, () => (polls++, Promise.resolve(isRunning)));
  send(12 * MIB);
  engine.end();
  await until(() => polls >= 3, "the third poll");
  expect(socket.bytesRead).toBeLessThan(limit);
  expect(await buffer(stdout)).toHaveLength(12 * MIB);
  engine.destroy();
});

test("the end of a terminal's input is typed, and leaves the connection open", async () => {
  const { engine, stdin, stdout } = await open(true, () => Promise.resolve(true));
  let typed = "";
  engine.on("data", (data: Buffer) => (typed += data.toString()));
  stdin.end("select 1");
  await until(() => typed.startsWith("select 1\x04\x04"), "the second Ctrl-D");
  expect(engine.readableEnded).toBe(false);
  engine.end("result");
  expect((await buffer(stdout)).toString()).toBe("result");
  engine.destroy();
});
