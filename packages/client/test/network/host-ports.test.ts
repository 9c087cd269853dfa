import { createSocket } from "node:dgram";
import { once } from "node:events";
import { createServer } from "node:net";

import { afterEach, beforeEach, expect, test } from "@jest/globals";
import type { Listener } from "@steppe/linux";

import { freePorts } from "../../../../test/support/ports.js";
import type { PortMapping } from "../../src/network/attachment.js";
import { HostPorts } from "../../src/network/host-ports.js";
import { findConflicts } from "../../src/network/port-conflicts.js";

let port: number;
let ports: HostPorts;
const programs: { close(): unknown }[] = [];

beforeEach(async () => {
  port = await freePorts();
  ports = new HostPorts([]);
});
afterEach(async () => {
  for (const program of programs.splice(0)) program.close();
  for (const id of ["a", "b"]) await ports.release(id);
});

const published = (hostIP?: string): PortMapping[] =>
  (["tcp", "udp"] as const).map((protocol) => ({ hostPort: port, containerPort: 80, protocol, hostIP }));

async function listen(protocol: string, address: string): Promise<void> {
  const program = protocol === "TCP" ? createServer().listen(port, address) : createSocket("udp4").bind(port, address);
  programs.push(program);
  await once(program, "listening");
}

test.each(["TCP", "UDP"])("a port on which a program listens with %s is refused", async (protocol) => {
  await listen(protocol, "127.0.0.1");
  await expect(ports.claim("a", published())).rejects.toMatchObject({
    message: expect.stringContaining(`a program of the machine listens on ${protocol} 127.0.0.1:${port}`),
    recoverable: false,
  });
  expect(await ports.claim("a", published("127.0.0.2"))).toEqual(published("127.0.0.2"));
});

test.each(["TCP", "UDP"])(
  "a program cannot listen with %s on a published port until that is released",
  async (protocol) => {
    await ports.claim("a", published("127.0.0.1"));
    await expect(listen(protocol, "127.0.0.1")).rejects.toMatchObject({ code: "EADDRINUSE" });
    await ports.release("a");
    await listen(protocol, "127.0.0.1");
  },
);

test("an allocation can claim its port again, and another can retry until it is free", async () => {
  await ports.claim("a", published("127.0.0.1"));
  await ports.claim("a", published("127.0.0.1"));
  const refusal = { message: expect.stringContaining("another allocation"), recoverable: true };
  await expect(ports.claim("b", published("127.0.0.1"))).rejects.toMatchObject(refusal);
  await ports.release("a");
  expect(await ports.claim("b", published("127.0.0.1"))).toHaveLength(2);
});

test("the agent's port is refused before the agent listens on it", async () => {
  ports = new HostPorts([{ protocol: "tcp", address: "127.0.0.1", port }]);
  await expect(ports.claim("a", published())).rejects.toThrow(`Steppe's agent listens on TCP 127.0.0.1:${port}`);
});

test("a resolver on 127.0.0.53 keeps its address, and the port is published on the others", async () => {
  await listen("UDP", "127.0.0.53");
  const addresses = (await ports.claim("a", published())).map(({ hostIP }) => hostIP);
  expect(addresses).toContain("127.0.0.1");
  expect(addresses).not.toContain(undefined);
  expect(addresses).not.toContain("127.0.0.53");
  await listen("TCP", "127.0.0.53");
});

test.each<[string | undefined, Listener["address"], boolean]>([
  [undefined, "::1", true],
  [undefined, "10.0.0.1", true],
  ["10.0.0.1", "10.0.0.1", true],
  ["10.0.0.1", "0.0.0.0", true],
  ["10.0.0.1", "::", true],
  ["10.0.0.1", "127.0.0.1", false],
  ["fd00::1", "::", true],
  ["fd00::1", "0.0.0.0", false],
])("a port on %s and a listener on %s conflict: %s", (hostIP, address, expected) => {
  const listeners: Listener[] = [port, port + 1].map((number) => ({ protocol: "tcp", address, port: number }));
  expect(findConflicts(published(hostIP), listeners)).toHaveLength(expected ? 1 : 0);
});

test("a connection that reaches the held socket is reported", async () => {
  await ports.claim("a", published());
  const reported = new Promise((resolve) => (ports.onMissingRules = () => resolve("reported")));
  await expect(fetch(`http://127.0.0.1:${port}`)).rejects.toThrow();
  expect(await reported).toBe("reported");
});
