import http, { type IncomingMessage } from "node:http";
import https from "node:https";
import { type Duplex, pipeline as pipeStream, type Readable } from "node:stream";

import { NO_RESUMPTION, type OutboundTls, type PeerName, splitAddress, withoutDelay } from "@steppe/api";

import { type ApiRequest, type ApiResponse, TAKEN_OVER, type Upgrade } from "../messages/api-message.js";
import { httpErrors } from "../errors.js";

/** Headers that concern one connection only; whose page it is that asks is looked at where the request comes in. */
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
/** Answers up to this length are collected; longer ones and those without a length are streamed. */
const COLLECT_BYTES_MAX = 64 * 1024;
const CONNECT_TIMEOUT_MS = 2000;
/** How soon a request ends when the agent that has it is known to have failed. */
const LOOK_INTERVAL_MS = 250;
/** The longest time that an answer may take to begin: a blocking query waits for ten minutes at most, and a little more. */
const ANSWER_TIMEOUT_MS = 660_000;
const AGENT_OPTIONS = { keepAlive: true, maxSockets: 1024, maxFreeSockets: 64, scheduling: "lifo" } as const;

export interface HopOptions {
  /** How long an agent may take to accept a connection; default 2 s. */
  readonly connectTimeoutMs?: number;
  /** How agents are reached by HTTPS; all by plain HTTP without it. */
  readonly tls?: OutboundTls | undefined;
}

/** Passes a request on to one other agent over HTTP, as any client would, with connections that are kept. Bodies are streamed both ways. */
export class HttpHop {
  readonly #connectTimeoutMs: number;
  readonly #tls: OutboundTls | undefined;
  readonly #plain = new http.Agent(AGENT_OPTIONS);
  readonly #secure = new https.Agent({ ...AGENT_OPTIONS, ...NO_RESUMPTION });

  constructor(options: HopOptions = {}) {
    this.#connectTimeoutMs = options.connectTimeoutMs ?? CONNECT_TIMEOUT_MS;
    this.#tls = options.tls;
  }

  close(): void {
    this.#plain.destroy();
    this.#secure.destroy();
  }

  /**
   * `isAlive` says whether the agent is known to live: who does not is not waited for.
   * The agent's answer, or `TAKEN_OVER` where it and the client speak another protocol from here on. Rejects with a SteppeError when
   * nobody else may be asked, with anything else when one may: nothing can have been done.
   */
  pass(
    request: ApiRequest,
    address: string,
    headers: Readonly<Record<string, string>>,
    peer: PeerName,
    isAlive: () => boolean = () => true,
  ): Promise<ApiResponse> {
    return new Promise((resolve, reject) => {
      const { method, signal, body, bodyStream, upgrade } = request;
      const { outgoing, readyEvent } = this.#open(request, address, headers, peer);
      let connected = false;
      let answered = false;
      const startMs = performance.now();
      const timer = setInterval(
        () => {
          const waitedMs = performance.now() - startMs;
          if (!connected && waitedMs >= this.#connectTimeoutMs)
            outgoing.destroy(new Error(`${address} does not accept a connection`));
          else if (connected && (!isAlive() || waitedMs >= ANSWER_TIMEOUT_MS))
            outgoing.destroy(new Error(`${address} does not answer`));
        },
        Math.min(LOOK_INTERVAL_MS, this.#connectTimeoutMs),
      );
      outgoing.once("socket", (socket) => {
        const proceed = (): void => {
          connected = true;
          sendBody(outgoing, body, method === "GET" ? undefined : bodyStream);
        };
        // The body goes out once there is a connection: until then nothing can have been done, and another server may be tried.
        if (socket.connecting) socket.once(readyEvent, proceed);
        else proceed();
      });
      outgoing.once("response", (incoming) => {
        answered = true;
        clearInterval(timer);
        collect(incoming).then(resolve, reject);
      });
      outgoing.once("upgrade", (incoming, socket, head) => {
        answered = true;
        clearInterval(timer);
        if (upgrade === undefined) return void socket.destroy();
        joinConnections(upgrade, incoming, socket, head);
        resolve(TAKEN_OVER);
      });
      outgoing.on("error", (error) => {
        clearInterval(timer);
        if (answered) return;
        if (signal?.aborted === true) reject(httpErrors.canceled());
        else
          // Reads change nothing; anything else may be tried elsewhere only if it cannot have arrived.
          reject(
            !connected || method === "GET" ? error : httpErrors.answerLost({ region: peer.region, address }, error),
          );
      });
    });
  }

  /** Begins a request. `readyEvent` is what its connection emits when it may be used: by TLS not before the other end is known. */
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
    // A connection that changes its protocol is nobody else's afterwards.
    const ownConnection = upgrade === undefined ? {} : { agent: false as const };
    return tls === undefined
      ? { outgoing: http.request({ ...options, agent: this.#plain, ...ownConnection }), readyEvent: "connect" }
      : {
          outgoing: withoutDelay(https.request({ ...options, ...tls, agent: this.#secure, ...ownConnection })),
          readyEvent: "secureConnect",
        };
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
  // In lower case, as what came in: what this agent says of itself takes the place of what a client claims.
  for (const [name, value] of Object.entries(added)) headers[name.toLowerCase()] = value;
  return headers;
}

/** Gives the client the other agent's consent, and lets both ends talk to each other until one of them closes. */
function joinConnections(upgrade: Upgrade, incoming: IncomingMessage, far: Duplex, farHead: Buffer): void {
  const near = upgrade.socket;
  let start = "HTTP/1.1 101 Switching Protocols\r\n";
  for (let at = 0; at + 1 < incoming.rawHeaders.length; at += 2)
    start += `${incoming.rawHeaders[at]}: ${incoming.rawHeaders[at + 1]}\r\n`;
  near.write(`${start}\r\n`, "latin1");
  if (farHead.length > 0) near.write(farHead);
  if (upgrade.head.length > 0) far.write(upgrade.head);
  // Each end's failure or end closes the other: whatever is lost shows as a closed connection, to both.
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
  // An error of either end reaches the request's own "error".
  else pipeStream(stream, outgoing, () => undefined);
}

/** Makes the answer of what comes in: short ones whole, long ones as they come. Header names keep their spelling. */
async function collect(incoming: IncomingMessage): Promise<ApiResponse> {
  const headers: Record<string, string> = {};
  for (let at = 0; at + 1 < incoming.rawHeaders.length; at += 2) {
    const name = incoming.rawHeaders[at] ?? "";
    if (!HOP_HEADERS.has(name.toLowerCase()) && name.toLowerCase() !== "date")
      headers[name] = incoming.rawHeaders[at + 1] ?? "";
  }
  const status = incoming.statusCode ?? 502;
  const length = Number(incoming.headers["content-length"] ?? Infinity);
  if (length > COLLECT_BYTES_MAX) return { status, headers, body: incoming };
  const chunks: Buffer[] = [];
  for await (const chunk of incoming) chunks.push(chunk as Buffer);
  return { status, headers, body: Buffer.concat(chunks) };
}
