import { createSocket } from "node:dgram";
import { once } from "node:events";
import { connect } from "node:net";

import { decode } from "dns-packet";

import { until } from "../until.js";

type Random = () => number;
const pick = <T>(list: readonly T[], random: Random): T => list[Math.floor(random() * list.length)] as T;
const uint16 = (...numbers: number[]) => Buffer.from(numbers.flatMap((number) => [number >> 8, number & 0xff]));

export const TYPES = { A: 1, TXT: 16, SRV: 33, ANY: 255 };

/** The wire form of a name, also of one that is too long or has empty labels. */
const nameBytes = (name: string) =>
  Buffer.concat(
    [...name.split("."), ""].flatMap((label) => {
      const bytes = Buffer.from(label).subarray(0, 63);
      return [Buffer.from([bytes.length]), bytes];
    }),
  );

const query = (name: Buffer, type: number, { flags = 0x0100, count = 1, queryClass = 1 } = {}) =>
  Buffer.concat([uint16(1, flags, count, 0, 0, 0), name, uint16(type, queryClass)]);

const NAMES = [
  ...["", "__proto__", "constructor", "*", "%00", "a/../b", "?x=#", "\0", "\u{1d4b3}", "x".repeat(63), "_._"].flatMap(
    (label) => ["service", "node", "query", "addr", `service.${label}`].map((kind) => `${label}.${kind}.consul`),
  ),
  `${"t.".repeat(110)}s.service.consul`,
  `${"x".repeat(63)}.`.repeat(20),
  "999.0.0.127.in-addr.arpa",
  "f.ip6.arpa",
  "consul",
];

/** A query with an extreme name, type, class or header, which may also be cut short or have a byte changed. */
export function makeExtremeQuery(random: Random): Buffer {
  // The second name is a compression pointer to itself.
  const name = random() < 0.9 ? nameBytes(pick(NAMES, random)) : Buffer.from([0xc0, 12]);
  const header = pick(
    [{}, {}, {}, { count: 0 }, { count: 65_535 }, { flags: 0xffff }, { flags: 0x2800 }, { queryClass: 255 }],
    random,
  );
  const bytes = query(name, pick([...Object.values(TYPES), 0, 2, 6, 12, 28, 41, 252, 65_535], random), header);
  const at = Math.floor(random() * bytes.length);
  if (random() < 0.1) bytes[at] = Math.floor(random() * 256);
  return random() < 0.1 ? bytes.subarray(0, at) : bytes;
}

const overTcp = (address: string, bytes: Buffer) => {
  const [host, port] = address.split(":");
  const socket = connect(Number(port), host).end(Buffer.concat([uint16(bytes.length), bytes]));
  return socket.toArray({ signal: AbortSignal.timeout(60_000) }).then((chunks) => Buffer.concat(chunks).subarray(2));
};

/** Sends a query over UDP and TCP. The server may ignore it, or close the connection. */
export async function sendQuery(address: string, bytes: Buffer): Promise<void> {
  const [host, port] = address.split(":");
  const socket = createSocket("udp4");
  socket.send(bytes, Number(port), host, () => socket.close());
  await once(socket, "close");
  await overTcp(address, bytes).catch((error) => (error.code === "ECONNRESET" ? undefined : Promise.reject(error)));
}

/** The response to a well-formed query. It must exist, and be readable. */
export async function resolve(address: string, name: string, type: number) {
  const bytes = query(nameBytes(name), type);
  return decode(await until(() => overTcp(address, bytes).then((response) => response.length > 0 && response), name));
}
