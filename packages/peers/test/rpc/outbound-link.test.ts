import { once } from "node:events";
import { createServer } from "node:net";

import { expect, jest, test } from "@jest/globals";
import { MessageType, newMessage } from "raft-ts";

import { until } from "../../../../test/support/until.js";
import { ManualClock } from "../../../shared/test/manual-clock.js";
import { FrameWriter } from "../../src/rpc/frame-writer.js";
import { encodeFrame, FrameKind } from "../../src/rpc/frames.js";
import { silentLogger, startTransport } from "./fixtures.js";

test("two reasons for a missing connection are logged once each, although they alternate", async () => {
  let attempts = 0;
  const peer = createServer((socket) =>
    socket.once("data", () => (++attempts % 2 ? socket.resetAndDestroy() : socket.end())),
  );
  await once(peer.listen(0, "127.0.0.1"), "listening");
  const warnings = [];
  const { transport } = await startTransport(
    1,
    {},
    { logger: { ...silentLogger, warn: (text) => warnings.push(text) } },
  );
  try {
    transport.setPeer(2, `127.0.0.1:${peer.address().port}`);
    await until(() => attempts >= 5);
    expect(warnings).toHaveLength(2);
  } finally {
    await transport.close();
    peer.close();
  }
});

test("a ping goes with the next Raft message, and alone once the messages have stopped", async () => {
  const clock = new ManualClock();
  const [a, b] = [await startTransport(1, {}, { clock }), await startTransport(2)];
  const frames = jest.spyOn(FrameWriter.prototype, "send");
  const pings = (): number => frames.mock.calls.filter(([one]) => one.equals(encodeFrame(FrameKind.ping, null))).length;
  const send = (): void => a.transport.send(newMessage(MessageType.msgHeartbeat, 2, { from: 1, term: 1 }));
  const wait = (): void => clock.advance(1000);
  try {
    a.transport.setPeer(2, b.address);
    await until(() => a.transport.isConnected(2));
    expect([wait, send, wait, send, send, wait, wait].map((step) => (step(), pings()))).toEqual([1, 1, 1, 2, 2, 2, 3]);
  } finally {
    frames.mockRestore();
    await Promise.all([a.transport.close(), b.transport.close()]);
  }
});
