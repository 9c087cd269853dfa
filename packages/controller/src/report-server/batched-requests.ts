import type { Server } from "node:http";
import { Server as HttpsServer } from "node:https";
import type { Socket } from "node:net";
import { Readable } from "node:stream";

import {
  type ApiResponse,
  bufferResponse,
  type FastPath,
  type HttpLimiter,
  type RequestServer,
  type Responder,
} from "@steppe/pipeline";
import { errorMessage, type Logger, systemClock, type Timer } from "@steppe/shared";

import { parsePlainRequest, type PlainRequest, responseHead } from "./request-text.js";

export interface BatchingOptions {
  readonly pipeline: RequestServer;
  readonly limiter?: HttpLimiter | undefined;
  readonly logger: Logger;
  /** Sent with every response. */
  readonly headers?: Readonly<Record<string, string>>;
  /** Whether a request that starts with this text is one of the frequent small requests. */
  readonly accepts: (start: string) => boolean;
}

/** Long enough for several requests to arrive, and for a body that follows its headers in a separate packet. */
const BATCH_MS = 20;
/** The most requests that are started in one event-loop iteration. */
const BATCH_SIZE_MAX = 64;
const START_CHARS = 64;
const REQUEST_BYTES_MAX = 64 * 1024;
const BAD_REQUEST = "HTTP/1.1 400 Bad Request\r\nConnection: close\r\n\r\n";

/**
 * A small HTTP server for hosts' reports. Thousands of hosts each send one small request every few seconds. In Node's
 * server, such a request costs more than its handler: it runs a parser, two streams and their events with cold
 * processor caches. This server collects bytes for some milliseconds, and then serves the plain requests as a batch. A
 * connection that sends anything else is passed to Node's server for good. The package's README has the measurement.
 */
export function batchRequests(server: Server, options: BatchingOptions): FastPath {
  // A TLS connection is taken over after its handshake.
  const event = server instanceof HttpsServer ? "secureConnection" : "connection";
  const others = server.listeners(event) as ((socket: Socket) => void)[];
  server.removeAllListeners(event);
  const batcher = new Batcher(options, server.keepAliveTimeout, (socket) => {
    for (const listener of others) listener.call(server, socket);
  });
  server.on(event, (socket: Socket) => batcher.add(socket));
  return batcher;
}

class Batcher {
  readonly #connections = new Set<BatchedConnection>();
  #due: BatchedConnection[] = [];
  #timer: Timer | undefined;
  /** The keep-alive headers, as Node's server sends them. */
  readonly keepAliveHeaders: string;
  /** The headers of every response. */
  readonly commonHeaders: string;

  constructor(
    readonly options: BatchingOptions,
    readonly keepAliveMs: number,
    readonly passToNode: (socket: Socket) => void,
  ) {
    this.commonHeaders = Object.entries(options.headers ?? {})
      .map(([name, value]) => `${name}: ${value}\r\n`)
      .join("");
    this.keepAliveHeaders = `Connection: keep-alive\r\nKeep-Alive: timeout=${Math.floor(keepAliveMs / 1000)}\r\n`;
  }

  add(socket: Socket): void {
    this.#connections.add(new BatchedConnection(socket, this));
  }

  remove(connection: BatchedConnection): void {
    this.#connections.delete(connection);
  }

  /** Adds a connection with unread data to the next batch. */
  enqueue(connection: BatchedConnection): void {
    this.#due.push(connection);
    this.#timer ??= systemClock.after(BATCH_MS, () => this.#run());
  }

  close(all: boolean): void {
    for (const connection of this.#connections) if (all || connection.idle) connection.close();
  }

  #run(): void {
    this.#timer = undefined;
    const batch = this.#due.slice(0, BATCH_SIZE_MAX);
    this.#due = this.#due.slice(BATCH_SIZE_MAX);
    if (this.#due.length > 0) this.#timer = systemClock.after(0, () => this.#run());
    for (const connection of batch) connection.begin();
  }
}

/** A connection, for as long as it sends only plain requests. */
class BatchedConnection {
  readonly #socket: Socket;
  readonly #batcher: Batcher;
  /** The bytes that have been received and not served yet. */
  #bytes: Buffer | undefined;
  #answering = false;
  #ended = false;
  readonly #onData = (chunk: Buffer): void => this.#receive(chunk);
  readonly #onEnd = (): void => this.#end();
  readonly #onTimeout = (): void => void (this.idle && this.#socket.destroy());
  readonly #onClose = (): void => this.#batcher.remove(this);
  readonly #onError = (error: Error): void =>
    this.#batcher.options.logger.debug(`a connection failed: ${error.message}`);

  /** An unexpected error closes only this connection, so that the rest of the batch is served. */
  readonly #onFault = (error: unknown): void => {
    this.#batcher.options.logger.error(`a gathered request: ${errorMessage(error)}`);
    this.#socket.destroy();
  };

  constructor(socket: Socket, batcher: Batcher) {
    this.#socket = socket;
    this.#batcher = batcher;
    socket.setTimeout(batcher.keepAliveMs);
    socket.on("data", this.#onData).on("end", this.#onEnd).on("timeout", this.#onTimeout);
    socket.on("close", this.#onClose).on("error", this.#onError);
  }

  get idle(): boolean {
    return !this.#answering && this.#bytes === undefined;
  }

  close(): void {
    this.#socket.destroy();
  }

  #receive(chunk: Buffer): void {
    const before = this.#bytes;
    const bytes = before === undefined ? chunk : Buffer.concat([before, chunk]);
    this.#bytes = bytes;
    // Back-pressure: pause a pipelining client until its response has been sent.
    if (this.#answering) this.#socket.pause();
    else if (bytes.length > REQUEST_BYTES_MAX) this.#passToNode(bytes);
    else if (before === undefined) this.#checkStart(bytes);
  }

  /** Checks only the first bytes. Parsing waits for the batch, where it runs with warm processor caches. */
  #checkStart(bytes: Buffer): void {
    if (this.#batcher.options.accepts(bytes.toString("latin1", 0, START_CHARS))) this.#batcher.enqueue(this);
    else this.#passToNode(bytes);
  }

  /** Serves the received request, or passes the connection to Node's server. */
  begin(): void {
    try {
      this.#begin();
    } catch (error) {
      this.#onFault(error);
    }
  }

  #begin(): void {
    const socket = this.#socket;
    const bytes = this.#bytes;
    if (bytes === undefined || socket.destroyed) return;
    const request = parsePlainRequest(bytes, socket.remoteAddress ?? "");
    if (request === undefined || request === "incomplete") return this.#passToNode(bytes);
    const respond = this.#batcher.options.pipeline.find(request.path);
    if (respond === undefined) return this.#passToNode(bytes);
    this.#bytes = undefined;
    this.#answering = true;
    const response = this.#serve(request, respond);
    if (response instanceof Promise)
      response
        .then((ready) =>
          ready.body instanceof Readable ? bufferResponse(ready).then((whole) => this.#send(whole)) : this.#send(ready),
        )
        .catch(this.#onFault);
    else this.#send(response);
  }

  #serve(request: PlainRequest, respond: Responder): ApiResponse | Promise<ApiResponse> {
    const refusal = this.#batcher.options.limiter?.refuse({ socket: this.#socket, headers: request.headers() });
    return refusal ?? respond(request);
  }

  /** The client has closed its sending side. It may still wait for a response. */
  #end(): void {
    this.#ended = true;
    if (this.idle) this.#socket.end();
  }

  /** Passes the connection to Node's server, with the unserved bytes put back. */
  #passToNode(bytes: Buffer): void {
    const socket = this.#socket;
    // Bytes cannot be put back into a socket that has ended. Reply 400, as Node's server does to half a request.
    if (this.#ended) return void socket.end(BAD_REQUEST);
    this.#bytes = undefined;
    this.#batcher.remove(this);
    socket.off("data", this.#onData).off("end", this.#onEnd).off("timeout", this.#onTimeout);
    socket.off("close", this.#onClose).off("error", this.#onError);
    socket.setTimeout(0);
    socket.pause();
    socket.unshift(bytes);
    this.#batcher.passToNode(socket);
    socket.resume();
  }

  #send(response: ApiResponse): void {
    const socket = this.#socket;
    const { body, headers } = response;
    this.#answering = false;
    if (body instanceof Readable) body.destroy();
    if (socket.destroyed) return;
    // Streams are not supported, because this server does not implement chunked encoding.
    if (body instanceof Readable) return void socket.destroy();
    const closing = headers["Connection"] === "close";
    const head = responseHead(
      response,
      `Date: ${httpDate()}\r\n${this.#batcher.commonHeaders}${closing ? "" : this.#batcher.keepAliveHeaders}`,
    );
    const written =
      typeof body === "string"
        ? socket.write(head + body)
        : socket.write(Buffer.concat([Buffer.from(head), ...(body instanceof Uint8Array ? [body] : body)]));
    const next = this.#bytes;
    if (closing || (this.#ended && next === undefined)) return void socket.end();
    if (next !== undefined) this.#checkStart(next);
    if (written) {
      if (socket.isPaused()) socket.resume();
    } else {
      socket.pause();
      socket.once("drain", () => socket.resume());
    }
  }
}

let dated = { text: "", untilMs: 0 };

/** The value of the Date header, formatted once a second. */
function httpDate(): string {
  const nowMs = Date.now();
  if (nowMs >= dated.untilMs || nowMs < dated.untilMs - 1000)
    dated = { text: new Date(nowMs).toUTCString(), untilMs: (Math.floor(nowMs / 1000) + 1) * 1000 };
  return dated.text;
}
