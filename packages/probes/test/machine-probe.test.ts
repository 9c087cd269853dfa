import { once } from "node:events";
import * as net from "node:net";

import { expect, test } from "@jest/globals";

import { probeMachine } from "../src/machine-probe.js";

test("a machine responds whether its port is open or closed", async () => {
  const server = net.createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  const { port } = server.address() as net.AddressInfo;
  expect(await probeMachine("127.0.0.1", port, 60_000)).toBe(true);
  await once(server.close(), "close");
  expect(await probeMachine("127.0.0.1", port, 60_000)).toBe(true);
  expect(await probeMachine("127.0.0.1", port, 60_000, { mustAccept: true })).toBe(false);
});
