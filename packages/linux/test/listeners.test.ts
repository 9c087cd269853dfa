import { createSocket } from "node:dgram";
import { once } from "node:events";
import { type AddressInfo, connect, createServer, SocketAddress } from "node:net";
import { endianness } from "node:os";

import { expect, test } from "@jest/globals";
import * as fc from "fast-check";

import { parseListener, readListeners } from "../src/listeners.js";

test("listening sockets are listed, and connections are not", async () => {
  const server = createServer().listen(0, "127.0.0.1");
  const [bound, connected] = [createSocket("udp4").bind(0, "127.0.0.53"), createSocket("udp4")];
  await Promise.all([once(server, "listening"), once(bound, "listening")]);
  const { port } = server.address() as AddressInfo;
  const client = connect(port, "127.0.0.1");
  connected.connect(bound.address().port, "127.0.0.53");
  await Promise.all([once(client, "connect"), once(connected, "connect")]);
  try {
    const listeners = await readListeners();
    expect(listeners).toContainEqual({ protocol: "tcp", address: "127.0.0.1", port });
    expect(listeners).toContainEqual({ protocol: "udp", address: "127.0.0.53", port: bound.address().port });
    expect(listeners).not.toContainEqual({ protocol: "tcp", address: "127.0.0.1", port: client.localPort });
    expect(listeners).not.toContainEqual({ protocol: "udp", address: "127.0.0.1", port: connected.address().port });
  } finally {
    client.destroy();
    for (const socket of [server, bound, connected]) socket.close();
  }
});

/** As the kernel prints a socket. */
function line(bytes: readonly number[], port: number, state: string): string {
  const words = Buffer.from(bytes);
  if (endianness() === "LE") words.swap32();
  const local = `${words.toString("hex")}:${port.toString(16).padStart(4, "0")}`.toUpperCase();
  return `  12: ${local} ${"0".repeat(bytes.length * 2)}:0000 ${state} 00000000:00000000 00:00000000 00000000 0 0 1`;
}

const bytesOf = (length: number) => fc.array(fc.nat(255), { minLength: length, maxLength: length });

test("any IPv4 address and port is read back, also from an IPv6 socket", async () => {
  await fc.assert(
    fc.property(bytesOf(4), fc.nat(65_535), fc.boolean(), (bytes, port, isMapped) => {
      const prefix = isMapped ? [0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 255, 255] : [];
      const expected = { protocol: "tcp", address: bytes.join("."), port };
      expect(parseListener(line([...prefix, ...bytes], port, "0A"), "tcp")).toEqual(expected);
      expect(parseListener(line([...prefix, ...bytes], port, "01"), "tcp")).toBeUndefined();
    }),
  );
});

test("any IPv6 address is read back in its usual form", async () => {
  await fc.assert(
    fc.property(fc.array(fc.oneof(fc.constant(0), fc.nat(0xfffe)), { minLength: 8, maxLength: 8 }), (groups) => {
      const written = groups.map((group) => group.toString(16)).join(":");
      const { address } = new SocketAddress({ address: written, family: "ipv6" });
      const bytes = groups.flatMap((group) => [group >> 8, group & 255]);
      expect(parseListener(line(bytes, 53, "07"), "udp")).toEqual({ protocol: "udp", address, port: 53 });
    }),
  );
});

test("any other line is no listener", async () => {
  await fc.assert(fc.property(fc.string(), (text) => parseListener(text, "tcp") === undefined));
});
