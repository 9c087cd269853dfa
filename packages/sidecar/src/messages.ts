// What a node agent and a sidecar send each other: one JSON object on each line, over a Unix socket.
import type { Readable, Writable } from "node:stream";

/** The name of the agent's socket in the sidecar's working directory. */
export const AGENT_SOCKET = "mesh.sock";

export interface Address {
  readonly host: string;
  readonly port: number;
}

/** A listener whose connections go to another service. */
export interface UpstreamListener {
  readonly listen: Address;
  readonly service: string;
  /** How long one instance may take to connect and complete the handshake. */
  readonly connectTimeoutMs: number;
}

/** One HTTP path of the application that is served without TLS, for health checks and metrics. */
export interface ExposedPath {
  readonly listen: Address;
  readonly path: string;
  readonly target: Address;
  readonly protocol: "http" | "http2";
}

/** What a sidecar listens on. A change of these replaces the allocation, so a sidecar reads them once. */
export interface SidecarSettings {
  readonly service: string;
  /** The listener for other services. A gateway has none. A service without a port has no `target`. */
  readonly inbound?: { readonly listen: Address; readonly target?: Address | undefined } | undefined;
  readonly upstreams: readonly UpstreamListener[];
  readonly exposed: readonly ExposedPath[];
  readonly metrics?: Address | undefined;
  readonly transparent?: TransparentSettings | undefined;
}

export interface TransparentSettings {
  /** The port to which the firewall sends connections to virtual addresses. */
  readonly port: number;
  readonly connectTimeoutMs: number;
  /** The sidecar's name server. */
  readonly dns?: NameServerSettings | undefined;
}

export interface NameServerSettings {
  readonly listen: Address;
  readonly forwarders: readonly Address[];
  /** The node agent answers the names in this domain. Undefined if it serves no DNS. */
  readonly agentDomain?: string | undefined;
}

/** A DNS query or its response, in base64. A response has the `id` of its query. */
export interface DnsMessage {
  readonly id: number;
  readonly data: string;
}

/** A share of the connections to an upstream, and the instances that take it. */
export interface Split {
  readonly weight: number;
  /** The name that the instances' certificates must have. */
  readonly service: string;
  readonly addresses: readonly Address[];
}

/** Certificates and the key are in PEM. */
export interface Identity {
  readonly trustDomain: string;
  readonly roots: readonly string[];
  /** The leaf, followed by its intermediates. */
  readonly certificate: string;
  readonly key: string;
}

export interface IntentionRule {
  /** The calling service, or `*`. */
  readonly source: string;
  readonly allow: boolean;
}

/** From the agent. Each field replaces the last value, and `instances` does so for the services that it names. */
export interface SidecarUpdate {
  readonly settings?: SidecarSettings;
  readonly identity?: Identity;
  /** The first rule that matches a caller decides. If none does, the caller is refused. */
  readonly intentions?: readonly IntentionRule[];
  /** The healthy instances of each service. */
  readonly instances?: readonly (readonly [service: string, addresses: readonly Address[]])[];
  /** Sent with `instances`, which it overrides, for the services whose calls a resolver or a splitter directs. */
  readonly splits?: readonly (readonly [service: string, splits: readonly Split[]])[];
  readonly virtualAddresses?: readonly (readonly [service: string, address: string])[];
  readonly dnsResponse?: DnsMessage;
}

/** From the sidecar. It repeats `ready` and `watch` after each reconnection. */
export interface SidecarReport {
  /** All listeners are open. */
  readonly ready?: true;
  /** Requests the instances of services that the application has called by their virtual addresses. */
  readonly watch?: readonly string[];
  readonly dnsQuery?: DnsMessage;
}

export function sendMessage(stream: Writable, message: SidecarUpdate | SidecarReport): void {
  stream.write(`${JSON.stringify(message)}\n`);
}

/** Destroys the stream with an error if a line is too long or not a JSON object, or if `onMessage` throws. */
export function readMessages(stream: Readable, charactersMax: number, onMessage: (message: object) => void): void {
  let pending = "";
  stream.setEncoding("utf8").on("data", (chunk: string) => {
    const lines = chunk.split("\n");
    lines[0] = pending + (lines[0] ?? "");
    try {
      if (lines.some(({ length }) => length > charactersMax)) throw new Error("a message is too long");
      pending = lines.pop() ?? "";
      for (const line of lines) onMessage(parseMessage(line));
    } catch (error) {
      stream.destroy(error as Error);
    }
  });
}

function parseMessage(line: string): object {
  try {
    const message: unknown = JSON.parse(line);
    if (typeof message === "object" && message !== null) return message;
  } catch {
    // The parser's error quotes the line, which may hold a key.
  }
  throw new Error("a message is not a JSON object");
}
