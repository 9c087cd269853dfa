import { randomUUID } from "node:crypto";
import http, { type IncomingMessage } from "node:http";
import https from "node:https";
import { type Duplex, pipeline as pipeStream, type Readable } from "node:stream";

import { type OutboundTls, type PeerName, ResumingAgent, splitAddress, withoutDelay } from "@steppe/api";

import { acceptProgress, type Clock, systemClock } from "@steppe/shared";

import { type ApiRequest, type ApiResponse, TAKEN_OVER, type Upgrade, VIA_HEADER } from "../messages/api-message.js";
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
const AGENT_OPTIONS = { keepAlive: true, maxSockets: 1024, maxFreeSockets: 64, scheduling: "lifo" } as const;

export interface HopOptions {
  /** The connect timeout. Default: 2 s. */
  readonly connectTimeoutMs?: number;
  /** Measures the timeouts. Default: the system's clock. */
  readonly clock?: Clock;
  /** The TLS settings for reaching agents. Without them, plain HTTP is used. */
  readonly tls?: OutboundTls | undefined;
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

  constructor(options: HopOptions = {}) {
    this.#connectTimeoutMs = options.connectTimeoutMs ?? CONNECT_TIMEOUT_MS;
    this.#clock = options.clock ?? systemClock;
    this.#tls = options.tls;
  }

  close(): void {
    this.#plain.destroy();
    for (const agent of Object.values(this.#secure)) agent.destroy();
  }

  /**
   * Resolves with the agent's response, or with `TAKEN_OVER` after a protocol upgrade. The request is abandoned when
   * `isAlive` returns false. A `SteppeError` means that it must not be retried. After any other error it has had no
   * effect, and another agent may be tried. A request that has been here before is refused with `forwardingLoop`.
   */
  forward(
    request: ApiRequest,
    address: string,
    headers: Readonly<Record<string, string>>,
    peer: PeerName,
    isAlive: () => boolean = () => true,
  ): Promise<ApiResponse> {
    const passed = request.header(VIA_HEADER)?.split(",") ?? [];
    if (passed.includes(this.#id) || passed.length >= HOPS_MAX) return Promise.reject(httpErrors.forwardingLoop());
    const marked = { ...headers, [VIA_HEADER]: [...passed, this.#id].join(",") };
    return new Promise((resolve, reject) => {
      const { method, signal, body, bodyStream, upgrade } = request;
      const { outgoing, readyEvent } = this.#open(request, address, marked, peer);
      let connected = false;
      let responded = false;
      let startMs = this.#clock.monotonicMs();
      if (upgrade === undefined)
        acceptProgress(outgoing, (text) => {
          startMs = this.#clock.monotonicMs();
          request.reportProgress?.(text);
        });
      const timer = this.#clock.every(Math.min(CHECK_INTERVAL_MS, this.#connectTimeoutMs), () => {
        const waitedMs = this.#clock.monotonicMs() - startMs;
        if (!connected && waitedMs >= this.#connectTimeoutMs)
          outgoing.destroy(new Error(`${address} does not accept a connection`));
        else if (connected && (!isAlive() || waitedMs >= RESPONSE_TIMEOUT_MS))
          outgoing.destroy(new Error(`${address} does not answer`));
      });
      outgoing.once("socket", (socket) => {
        const proceed = (): void => {
          connected = true;
          sendBody(outgoing, body, method === "GET" ? undefined : bodyStream);
        };
        // Send the body only once connected. Until then, a failure is safe to retry on another server.
        if (socket.connecting) socket.once(readyEvent, proceed);
        else proceed();
      });
      outgoing.once("response", (incoming) => {
        responded = true;
        timer.clear();
        toApiResponse(incoming).then(resolve, reject);
      });
      outgoing.once("upgrade", (incoming, socket, head) => {
        responded = true;
        timer.clear();
        if (upgrade === undefined) return void socket.destroy();
        joinConnections(upgrade, incoming, socket, head);
        resolve(TAKEN_OVER);
      });
      outgoing.on("error", (error) => {
        timer.clear();
        if (responded) return;
        if (signal?.aborted === true) reject(httpErrors.canceled());
        else
          // A read can always be retried. A write can be retried only if it cannot have arrived.
          reject(
            !connected || method === "GET" ? error : httpErrors.answerLost({ region: peer.region, address }, error),
          );
      });
    });
  }

  /**
   * Starts a request. Its socket emits `readyEvent` when it is usable, which with TLS is after the peer is verified.
   */
  #open(request: ApiRequest, address: string, headers: Readonly<Record<string, string>>, peer: PeerName) {
    const { method, path, query, signal, upgrade } = request;
    const options = {
      ...splitAddress(address),
      method,
      path: query.text === "" ? path : `${path}?${query.text}`,
      headers: outgoingHeaders(request, headers),
      signal: upgrade === undefined ? signal : undefined,
    };
    const tls = this.#tls?.optionsFor(address, peer);
    // An upgraded connection cannot return to the pool, so it gets its own socket.
    const isPooled = upgrade === undefined;
    if (tls === undefined)
      return { outgoing: http.request({ ...options, agent: isPooled && this.#plain }), readyEvent: "connect" };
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

/** Converts an incoming response: a short body is buffered, and a long one streamed. Header names keep their case. */
async function toApiResponse(incoming: IncomingMessage): Promise<ApiResponse> {
  const headers: Record<string, string> = {};
  for (let at = 0; at + 1 < incoming.rawHeaders.length; at += 2) {
    const name = incoming.rawHeaders[at] ?? "";
    if (!HOP_HEADERS.has(name.toLowerCase()) && name.toLowerCase() !== "date")
      headers[name] = incoming.rawHeaders[at + 1] ?? "";
  }
  const status = incoming.statusCode ?? 502;
  const length = Number(incoming.headers["content-length"] ?? Infinity);
  if (length > BUFFER_BYTES_MAX) return { status, headers, body: incoming };
  const chunks: Buffer[] = [];
  for await (const chunk of incoming) chunks.push(chunk as Buffer);
  return { status, headers, body: Buffer.concat(chunks) };
}
