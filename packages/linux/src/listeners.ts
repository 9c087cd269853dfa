import { createReadStream } from "node:fs";
import { SocketAddress } from "node:net";
import { endianness } from "node:os";
import { createInterface } from "node:readline";

/** A socket that waits for connections or datagrams. */
export interface Listener {
  readonly protocol: "tcp" | "udp";
  /** `0.0.0.0` or `::` for all addresses. An IPv4 address of an IPv6 socket is given in its IPv4 form. */
  readonly address: string;
  readonly port: number;
}

/** The kernel's states LISTEN, and CLOSE, which a UDP socket has unless it is connected to one peer. */
const LISTENING = { tcp: "0A", udp: "07" };
const SOCKET_LINE = /^\s*\d+: ([\dA-F]{8}|[\dA-F]{32}):([\dA-F]{4}) \S+ ([\dA-F]{2}) /;

/** The listeners of a process's network namespace. The tables are streamed: they also list every connection. */
export async function readListeners(pid: number | "self" = "self"): Promise<Listener[]> {
  const listeners: Listener[] = [];
  for (const protocol of ["tcp", "udp"] as const)
    for (const table of [protocol, `${protocol}6`]) {
      const stream = createReadStream(`/proc/${pid}/net/${table}`, "latin1");
      try {
        for await (const line of createInterface(stream)) {
          const listener = parseListener(line, protocol);
          if (listener) listeners.push(listener);
          // The kernel lists all TCP listeners before the first connection.
          else if (protocol === "tcp" && SOCKET_LINE.test(line)) break;
        }
      } catch (error) {
        // A kernel without IPv6 has no such table.
        if ((error as NodeJS.ErrnoException).code !== "ENOENT") throw error;
      } finally {
        stream.destroy();
      }
    }
  return listeners;
}

/** Parses a line of /proc/net/tcp and its siblings (proc_net(5)). Undefined unless it describes a listener. */
export function parseListener(line: string, protocol: Listener["protocol"]): Listener | undefined {
  const [, address = "", port = "", state] = SOCKET_LINE.exec(line) ?? [];
  if (state !== LISTENING[protocol]) return undefined;
  return { protocol, address: addressText(address), port: Number.parseInt(port, 16) };
}

/** The kernel prints an address as 32-bit words, each in the machine's byte order. */
function addressText(hex: string): string {
  const bytes = Buffer.from(hex, "hex");
  if (endianness() === "LE") bytes.swap32();
  const digits = bytes.toString("hex");
  if (bytes.length === 4 || /^0{20}ffff/.test(digits)) return bytes.subarray(-4).join(".");
  return new SocketAddress({ address: digits.replace(/.{4}(?!$)/g, "$&:"), family: "ipv6" }).address;
}
