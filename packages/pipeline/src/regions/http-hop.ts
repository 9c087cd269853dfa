import { randomUUID } from "node:crypto";
import http, { type IncomingMessage } from "node:http";
import https from "node:https";
import { type Duplex, pipeline as pipeStream, type Readable } from "node:stream";

import { type OutboundTls, type PeerName, ResumingAgent, splitAddress, withoutDelay } from "@steppe/api";

import { countConnection, hasSpareFiles } from "@steppe/peers";
import { acceptProgress, BACKGROUND, type Clock, PendingMap, systemClock, type Timer } from "@steppe/shared";

import {
  type ApiRequest,
  type ApiResponse,
  isRead,
  TAKEN_OVER,
  type Upgrade,
  VIA_HEADER,
} from "../messages/api-message.js";
import { httpErrors } from "../errors.js";

/** Hop-by-hop headers, which are not forwarded. `origin` is among them, because the receiving agent has checked it. */
const HOP_HEADERS: ReadonlySet<string> = new Set([
  "connection",
  "keep-alive",
  "proxy-authenticate",
  "proxy-authorization",
  "te",
  "trailer",
  "transfer-encoding",
  "upgrade",
  "host",
  "origin",
  "proxy-connection",
]);
/** Responses up to this length are buffered. Longer ones, and those without a length, are streamed. */
const BUFFER_BYTES_MAX = 64 * 1024;
const CONNECT_TIMEOUT_MS = 2000;
/** How often a pending request is checked for a timeout or a failed peer. */
const CHECK_INTERVAL_MS = 250;
/**
 * The timeout for the response headers. A blocking query waits for up to ten minutes, plus jitter. Work that takes
 * longer reports its progress, and each report restarts the timeout.
 */
const RESPONSE_TIMEOUT_MS = 660_000;
/** No route is half as long. The limit also ends a loop of forwarders that each exist for one request only. */
const HOPS_MAX = 12;
/** Without `maxSockets`, because a request in its queue would wait for the end of a blocking query. */
const AGENT_OPTIONS = { keepAlive: true, maxFreeSockets: 1024, scheduling: "lifo" } as const;
/** Each open request has a connection, and Linux has 28,000 ports for the connections to one address. */
const OPEN_MAX = { waiting: 10_000, other: 12_000 };
/** So many requests to one address may use the reserve of open files. */
const OPEN_MIN = 16;
/** Abandoned reads connect to another server. Thousands of them at once would hold the event loop. */
const ABANDONED_PER_CHECK = 128;
/** The connect timeout is so many times longer for a peer that responds elsewhere, and may be busy with handshakes. */
const BUSY_CONNECT_FACTOR = 10;

/** What the caller knows about the peer of a pending request. With `lost`, the request is abandoned. */
export type PeerStatus = "responding" | "unknown" | "lost";

interface Pending {
  readonly statusOf: () => PeerStatus;
  readonly check: (status: PeerStatus) => void;
}

/** A request that has been opened, and is not settled yet. */
interface Exchange {
  readonly request: ApiRequest;
  readonly address: string;
  readonly peer: PeerName;
  readonly outgoing: http.ClientRequest;
  readonly readyEvent: string;
  readonly reject: (error: Error) => void;
}

/** Whether the request is a blocking query, or a stream of events. */
export const mayWait = ({ query }: ApiRequest): boolean => query.text.includes("index=") && query.has("index");

const unknownStatus = (): PeerStatus => "unknown";

export interface HopOptions {
  /** The connect timeout. Default: 2 s. */
  readonly connectTimeoutMs?: number;
  /** Measures the timeouts. Default: the system's clock. */
  readonly clock?: Clock;
  /** The TLS settings for reaching agents. Without them, plain HTTP is used. */
  readonly tls?: OutboundTls | undefined;
  /** The number of open requests to one address at which blocking queries, and all other requests, are refused. */
  readonly openMax?: typeof OPEN_MAX;
}

/**
 * Forwards a request to another agent over HTTP, with keep-alive connections. Bodies are streamed in both directions.
 */
export class HttpHop {
  /** Marks the requests that this forwarder has sent, so that it recognizes one that comes back. */
  readonly #id = randomUUID().slice(0, 8);
  readonly #connectTimeoutMs: number;
  readonly #clock: Clock;
  readonly #tls: OutboundTls | undefined;
  readonly #plain = new http.Agent(AGENT_OPTIONS);
  /** By the peer's role: a connection on which a node's certificate was accepted must not be reused for a server. */
  readonly #secure = { server: new ResumingAgent(AGENT_OPTIONS), agent: new ResumingAgent(AGENT_OPTIONS) };
  readonly #openMax: typeof OPEN_MAX;
  /** The number of requests that hold a connection, by address. */
  readonly #openCounts = new Map<string, number>();
  readonly #pending = new PendingMap<Pending>();
  #nextId = 0;
  #timer: Timer | undefined;

  constructor(options: HopOptions = {}) {
    this.#openMax = options.openMax ?? OPEN_MAX;
    this.#connectTimeoutMs = options.connectTimeoutMs ?? CONNECT_TIMEOUT_MS;
    this.#clock = options.clock ?? systemClock;
    this.#tls = options.tls;
  }

  close(): void {
    this.#stopChecking();
    this.#plain.destroy();
    for (const agent of Object.values(this.#secure)) agent.destroy();
  }

  /**
   * Resolves with the agent's response, or with `TAKEN_OVER` after a protocol upgrade. A `SteppeError` means that the
   * request must not be retried. After any other error it has had no effect, and another agent may be tried.
   * Requests with the same `statusOf` share its calls.
   * @throws `forwardingLoop` for a request that has been here before, `tooManyForwarded`, `answerLost`, `canceled`
   */
  forward(
    request: ApiRequest,
    address: string,
    headers: Readonly<Record<string, string>>,
    peer: PeerName,
    statusOf: () => PeerStatus = unknownStatus,
  ): Promise<ApiResponse> {
    return new Promise((resolve, reject) => {
      const passed = request.header(VIA_HEADER)?.split(",") ?? [];
      if (passed.includes(this.#id) || passed.length >= HOPS_MAX) throw httpErrors.forwardingLoop();
      const count = this.#openCounts.get(address) ?? 0;
      const max = mayWait(request) ? this.#openMax.waiting : this.#openMax.other;
      if (count >= max || (count >= OPEN_MIN && !hasSpareFiles()))
        throw httpErrors.tooManyForwarded({ address, count });
      const marked = { ...headers, [VIA_HEADER]: [...passed, this.#id].join(",") };
      const opened = this.#open(request, address, marked, peer);
      const id = this.#nextId++;
      const exchange = { ...opened, request, address, peer, reject };
      const check = this.#send(exchange, (response) => {
        this.#pending.delete(id);
        resolve(response);
      });
      this.#openCounts.set(address, count + 1);
      this.#pending.set(id, { statusOf, check });
      opened.outgoing.on("close", () => this.#release(id, address));
      const intervalMs = Math.min(CHECK_INTERVAL_MS, this.#connectTimeoutMs);
      this.#timer ??= this.#clock.every(intervalMs, () => this.#checkPending(), BACKGROUND);
    });
  }

  /** Sends the request, and returns the function that checks it until it is settled. */
  #send(exchange: Exchange, resolve: (response: ApiResponse) => void): Pending["check"] {
    const { outgoing, readyEvent, request, address, peer, reject } = exchange;
    const { method, upgrade } = request;
    let connected = false;
    let startMs = this.#clock.monotonicMs();
    let watchesClient = upgrade !== undefined;
    // The client's signal is costly to create, and most reads end before the first check.
    const watchClient = (): void => {
      if (!watchesClient) destroyOnAbort(outgoing, request.signal);
      watchesClient = true;
    };
    const fail = (error: Error): void => {
      if (request.signal?.aborted === true) return reject(httpErrors.canceled());
      // A read can always be retried. A write can be retried only if it cannot have arrived.
      reject(!connected || isRead(request) ? error : httpErrors.answerLost({ region: peer.region, address }, error));
    };
    if (upgrade === undefined)
      acceptProgress(outgoing, (text) => {
        startMs = this.#clock.monotonicMs();
        request.reportProgress?.(text);
      });
    outgoing.on("socket", (socket) => {
      const proceed = (): void => {
        connected = true;
        sendBody(outgoing, request.body, method === "GET" ? undefined : request.bodyStream);
      };
      if (!socket.connecting) return proceed();
      countConnection(socket);
      // Send the body only once connected. Until then, a failure is safe to retry on another server.
      socket.once(readyEvent, proceed);
    });
    outgoing.on("response", (incoming) => {
      const { status, headers, length } = headOf(incoming);
      if (length > BUFFER_BYTES_MAX) {
        watchClient();
        return resolve({ status, headers, body: incoming });
      }
      const chunks: Buffer[] = [];
      incoming.on("data", (chunk: Buffer) => chunks.push(chunk));
      incoming.on("end", () => resolve({ status, headers, body: Buffer.concat(chunks) }));
      incoming.on("error", fail);
    });
    outgoing.on("upgrade", (incoming, socket, head) => {
      if (upgrade === undefined) return void socket.destroy();
      joinConnections(upgrade, incoming, socket, head);
      resolve(TAKEN_OVER);
    });
    outgoing.on("error", fail);
    if (method !== "GET" || mayWait(request)) watchClient();
    return (status) => {
      watchClient();
      const connectMs = this.#connectTimeoutMs * (status === "responding" ? BUSY_CONNECT_FACTOR : 1);
      const isLate = this.#clock.monotonicMs() - startMs >= (connected ? RESPONSE_TIMEOUT_MS : connectMs);
      if (isLate || status === "lost")
        outgoing.destroy(new Error(`${address} does not ${connected ? "answer" : "accept a connection"}`));
    };
  }

  #release(id: number, address: string): void {
    this.#pending.delete(id);
    const left = (this.#openCounts.get(address) ?? 1) - 1;
    if (left === 0) this.#openCounts.delete(address);
    else this.#openCounts.set(address, left);
  }

  #checkPending(): void {
    if (this.#pending.size === 0) return this.#stopChecking();
    const statuses = new Map<Pending["statusOf"], PeerStatus>();
    let lostCount = 0;
    for (const { statusOf, check } of this.#pending.values()) {
      let status = statuses.get(statusOf);
      if (status === undefined) statuses.set(statusOf, (status = statusOf()));
      if (status !== "lost" || lostCount++ < ABANDONED_PER_CHECK) check(status);
    }
  }

  #stopChecking(): void {
    this.#timer?.clear();
    this.#timer = undefined;
  }

  /**
   * Starts a request. Its socket emits `readyEvent` when it is usable, which with TLS is after the peer is verified.
   */
  #open(request: ApiRequest, address: string, headers: Readonly<Record<string, string>>, peer: PeerName) {
    const { method, path, query, upgrade } = request;
    const { host, port } = splitAddress(address);
    // An upgraded connection cannot return to the pool, so it gets its own socket.
    const isPooled = upgrade === undefined;
    const options = {
      host,
      port,
      method,
      path: query.text === "" ? path : `${path}?${query.text}`,
      headers: outgoingHeaders(request, headers),
      agent: isPooled && this.#plain,
    };
    const tls = this.#tls?.optionsFor(address, peer);
    if (tls === undefined) return { outgoing: http.request(options), readyEvent: "connect" };
    const connection = isPooled ? this.#secure[peer.role].requestOptions(tls) : { ...tls, agent: false };
    return { outgoing: withoutDelay(https.request({ ...options, ...connection })), readyEvent: "secureConnect" };
  }
}

function outgoingHeaders(
  request: ApiRequest,
  added: Readonly<Record<string, string>>,
): Record<string, string | string[]> {
  const headers: Record<string, string | string[]> = {};
  for (const [name, value] of Object.entries(request.headers()))
    if (value !== undefined && !HOP_HEADERS.has(name)) headers[name] = value;
  // A body of unknown length is sent in chunks, as it came.
  if (request.method !== "GET" && request.header("transfer-encoding") !== undefined)
    headers["Transfer-Encoding"] = "chunked";
  if (request.upgrade !== undefined) {
    headers["Connection"] = "Upgrade";
    headers["Upgrade"] = request.header("upgrade") ?? "websocket";
  }
  // Use lower case like the incoming headers, so that these replace any that the client has forged.
  for (const [name, value] of Object.entries(added)) headers[name.toLowerCase()] = value;
  return headers;
}

/** Relays the agent's 101 response to the client, and pipes both sockets together until one closes. */
function joinConnections(upgrade: Upgrade, incoming: IncomingMessage, far: Duplex, farHead: Buffer): void {
  const near = upgrade.socket;
  let start = "HTTP/1.1 101 Switching Protocols\r\n";
  for (let at = 0; at + 1 < incoming.rawHeaders.length; at += 2)
    start += `${incoming.rawHeaders[at]}: ${incoming.rawHeaders[at + 1]}\r\n`;
  near.write(`${start}\r\n`, "latin1");
  if (farHead.length > 0) near.write(farHead);
  if (upgrade.head.length > 0) far.write(upgrade.head);
  // If either socket fails or closes, close the other, so that both sides notice.
  for (const [one, other] of [
    [near, far],
    [far, near],
  ] as const) {
    one.pipe(other);
    one.on("error", () => other.destroy());
    one.on("close", () => other.destroy());
  }
}

function sendBody(outgoing: http.ClientRequest, body: Buffer | undefined, stream: Readable | undefined): void {
  if (body !== undefined || stream === undefined) outgoing.end(body);
  // An error on either side is emitted as "error" on `outgoing`.
  else pipeStream(stream, outgoing, () => undefined);
}

function destroyOnAbort(outgoing: http.ClientRequest, signal: AbortSignal | undefined): void {
  if (signal === undefined) return;
  const destroy = (): void => void outgoing.destroy(new Error("the request was canceled"));
  if (signal.aborted) return destroy();
  signal.addEventListener("abort", destroy);
  outgoing.on("close", () => signal.removeEventListener("abort", destroy));
}

/** The status and headers of an incoming response, and the length of its body or Infinity. Names keep their case. */
function headOf({
  rawHeaders,
  statusCode: status = 502,
}: IncomingMessage): Omit<ApiResponse, "body"> & { length: number } {
  const headers: Record<string, string> = {};
  let length = Infinity;
  for (let at = 0; at + 1 < rawHeaders.length; at += 2) {
    const name = rawHeaders[at] ?? "";
    const value = rawHeaders[at + 1] ?? "";
    const lowerName = name.toLowerCase();
    if (lowerName === "content-length") length = Number(value);
    if (!HOP_HEADERS.has(lowerName) && lowerName !== "date") headers[name] = value;
  }
  return { status, headers, length };
}
