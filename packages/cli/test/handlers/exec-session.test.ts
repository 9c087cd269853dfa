import { once } from "node:events";

import { expect, jest, test } from "@jest/globals";
import { systemClock } from "@steppe/shared";
import { WebSocketServer } from "ws";

import { ManualClock } from "../../../shared/test/manual-clock.js";
import { connectTerminal } from "../../src/handlers/allocations/allocation-exec.js";

test("a command in a task fails when its server has gone silent", async () => {
  const clock = new ManualClock();
  const timers = jest.spyOn(systemClock, "every").mockImplementation((...args) => clock.every(...args));
  const server = new WebSocketServer({ host: "127.0.0.1", port: 0, autoPong: false });
  try {
    await once(server, "listening");
    server.on("connection", (socket) => socket.once("message", () => clock.advance(60_000)));
    const api = { socket: () => ({ url: `ws://127.0.0.1:${server.address().port}` }) };
    const flags = { optionalSwitch: () => false, text: () => undefined };
    await expect(connectTerminal({ api, flags }, "execAllocation", { id: "a" })).rejects.toThrow("has gone silent");
  } finally {
    timers.mockRestore();
    await new Promise((resolve) => server.close(resolve));
  }
});
