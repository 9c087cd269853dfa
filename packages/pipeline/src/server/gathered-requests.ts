import type { Server } from "node:http";
import { Server as HttpsServer } from "node:https";
import type { Socket } from "node:net";
import { Readable } from "node:stream";

import { errorMessage, type Logger, systemClock, type Timer } from "@steppe/shared";

import type { HttpLimiter } from "../limits/http-limiter.js";
import { type ApiResponse, bufferResponse } from "../messages/api-message.js";
import type { RequestServer, Responder } from "../messages/request-server.js";
import { parsePlainRequest, type PlainRequest, responseHead } from "./request-text.js";

export interface GatheringOptions {
  readonly pipeline: RequestServer;
  readonly limiter?: HttpLimiter | undefined;
  readonly logger: Logger;
  /** Sent with every answer. */
  readonly headers?: Readonly<Record<string, string>>;
  /** Whether a connection whose first bytes are these may be one that sends nothing but frequent small requests. */
  readonly gathers: (start: string) => boolean;
  readonly keepAliveMs: number;
}

/** How long requests are gathered: long enough for several to come, and for a body that follows its headers in a packet of its own. */
const GATHER_MS = 20;
/** How many are begun in one turn of the event loop. */
const BEGUN_PER_TURN = 64;
const START_CHARS = 64;
const REQUEST_BYTES_MAX = 64 * 1024;
const BAD_REQUEST = "HTTP/1.1 400 Bad Request\r\nConnection: close\r\n\r\n";

const gatherers = new WeakMap<Server, Gatherer>();

/**
 * Serves the connections of many clients that send one small request every few seconds. To Node's HTTP server each of their requests costs
 * more than all that is done for it: a parser, two streams and their events, run through once in a while with cold caches. Here the bytes
 * of some milliseconds are gathered, and plain requests among them are taken through the pipeline one after the other. A connection on which
 * anything else comes is handed to Node's server, with all that has been read, and stays there.
 */
export function gatherRequests(server: Server, options: GatheringOptions): void {
  // Those by TLS come when they have been decrypted.
  const event = server instanceof HttpsServer ? "secureConnection" : "connection";
  const others = server.listeners(event) as ((socket: Socket) => void)[];
  server.removeAllListeners(event);
  const gatherer = new Gatherer(options, (socket) => {
    for (const listener of others) listener.call(server, socket);
  });
  gatherers.set(server, gatherer);
  server.on(event, (socket: Socket) => gatherer.add(socket));
}

/** Closes the connections that wait for their next request; with `all` also those that wait for an answer. */
export function closeGathered(server: Server, all: boolean): void {
  gatherers.get(server)?.close(all);
}

class Gatherer {
  readonly #connections = new Set<GatheredConnection>();
  #due: GatheredConnection[] = [];
  #timer: Timer | undefined;
  /** What Node says of a connection that stays open. */
  readonly keptAlive: string;
  /** The headers of every answer. */
  readonly always: string;

  constructor(
    readonly options: GatheringOptions,
    readonly handOver: (socket: Socket) => void,
  ) {
    this.always = Object.entries(options.headers ?? {})
      .map(([name, value]) => `${name}: ${value}\r\n`)
      .join("");
    this.keptAlive = `Connection: keep-alive\r\nKeep-Alive: timeout=${Math.floor(options.keepAliveMs / 1000)}\r\n`;
  }

  add(socket: Socket): void {
    this.#connections.add(new GatheredConnection(socket, this));
  }

  remove(connection: GatheredConnection): void {
    this.#connections.delete(connection);
  }

  /** Has something to be read. */
  enter(connection: GatheredConnection): void {
    this.#due.push(connection);
    this.#timer ??= systemClock.after(GATHER_MS, () => this.#run());
  }

  close(all: boolean): void {
    for (const connection of this.#connections) if (all || connection.idle) connection.close();
  }

  #run(): void {
    this.#timer = undefined;
    const begun = this.#due.slice(0, BEGUN_PER_TURN);
    this.#due = this.#due.slice(BEGUN_PER_TURN);
    if (this.#due.length > 0) this.#timer = systemClock.after(0, () => this.#run());
    for (const connection of begun) connection.begin();
  }
}

/** One connection for as long as nothing but plain requests comes on it. */
class GatheredConnection {
  readonly #socket: Socket;
  readonly #gatherer: Gatherer;
  /** What has come and is not served yet. */
  #bytes: Buffer | undefined;
  #answering = false;
  #ended = false;
  readonly #onData = (chunk: Buffer): void => this.#take(chunk);
  readonly #onEnd = (): void => this.#end();
  readonly #onTimeout = (): void => void (this.idle && this.#socket.destroy());
  readonly #onClose = (): void => this.#gatherer.remove(this);
  readonly #onError = (error: Error): void =>
    this.#gatherer.options.logger.debug(`a connection failed: ${error.message}`);

  /** A fault of ours, in one request of many: the others are served. */
  readonly #onFault = (error: unknown): void => {
    this.#gatherer.options.logger.error(`a gathered request: ${errorMessage(error)}`);
    this.#socket.destroy();
  };

  constructor(socket: Socket, gatherer: Gatherer) {
    this.#socket = socket;
    this.#gatherer = gatherer;
    socket.setTimeout(gatherer.options.keepAliveMs);
    socket.on("data", this.#onData).on("end", this.#onEnd).on("timeout", this.#onTimeout);
    socket.on("close", this.#onClose).on("error", this.#onError);
  }

  get idle(): boolean {
    return !this.#answering && this.#bytes === undefined;
  }

  close(): void {
    this.#socket.destroy();
  }

  #take(chunk: Buffer): void {
    const before = this.#bytes;
    const bytes = before === undefined ? chunk : Buffer.concat([before, chunk]);
    this.#bytes = bytes;
    // Who does not wait for answers has to: the rest stays in the socket.
    if (this.#answering) this.#socket.pause();
    else if (bytes.length > REQUEST_BYTES_MAX) this.#leave(bytes);
    else if (before === undefined) this.#consider(bytes);
  }

  /** Looked at no closer before its turn: with cold caches, each on its own, that costs as much as the rest. */
  #consider(bytes: Buffer): void {
    if (this.#gatherer.options.gathers(bytes.toString("latin1", 0, START_CHARS))) this.#gatherer.enter(this);
    else this.#leave(bytes);
  }

  /** Serves what has been gathered, or leaves the connection to Node's server. */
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
    if (request === undefined || request === "incomplete") return this.#leave(bytes);
    const respond = this.#gatherer.options.pipeline.find(request.path);
    if (respond === undefined) return this.#leave(bytes);
    this.#bytes = undefined;
    this.#answering = true;
    const answer = this.#serve(request, respond);
    if (answer instanceof Promise)
      answer
        .then((ready) =>
          ready.body instanceof Readable ? bufferResponse(ready).then((whole) => this.#send(whole)) : this.#send(ready),
        )
        .catch(this.#onFault);
    else this.#send(answer);
  }

  #serve(request: PlainRequest, respond: Responder): ApiResponse | Promise<ApiResponse> {
    const refusal = this.#gatherer.options.limiter?.refuse({ socket: this.#socket, headers: request.headers() });
    return refusal ?? respond(request);
  }

  /** The client sends nothing more; it may still wait for an answer. */
  #end(): void {
    this.#ended = true;
    if (this.idle) this.#socket.end();
  }

  /** To Node's server, as if nothing of it had been read. */
  #leave(bytes: Buffer): void {
    const socket = this.#socket;
    // Nothing can be given back to a socket that has come to its end: who says no more than half a request, or an unusual one and at once
    // that it was the last, is told what Node's server tells those who do the former.
    if (this.#ended) return void socket.end(BAD_REQUEST);
    this.#bytes = undefined;
    this.#gatherer.remove(this);
    socket.off("data", this.#onData).off("end", this.#onEnd).off("timeout", this.#onTimeout);
    socket.off("close", this.#onClose).off("error", this.#onError);
    socket.setTimeout(0);
    socket.pause();
    socket.unshift(bytes);
    this.#gatherer.handOver(socket);
    socket.resume();
  }

  #send(answer: ApiResponse): void {
    const socket = this.#socket;
    const { body, headers } = answer;
    this.#answering = false;
    if (body instanceof Readable) body.destroy();
    if (socket.destroyed) return;
    // Only what is short and ready is gathered: a stream would need more of HTTP than is spoken here.
    if (body instanceof Readable) return void socket.destroy();
    const closing = headers["Connection"] === "close";
    const head = responseHead(
      answer,
      `Date: ${httpDate()}\r\n${this.#gatherer.always}${closing ? "" : this.#gatherer.keptAlive}`,
    );
    const written =
      typeof body === "string"
        ? socket.write(head + body)
        : socket.write(Buffer.concat([Buffer.from(head), ...(body instanceof Uint8Array ? [body] : body)]));
    const next = this.#bytes;
    if (closing || (this.#ended && next === undefined)) return void socket.end();
    if (next !== undefined) this.#consider(next);
    if (written) {
      if (socket.isPaused()) socket.resume();
    } else {
      socket.pause();
      socket.once("drain", () => socket.resume());
    }
  }
}

let dated = { text: "", untilMs: 0 };

/** The time as HTTP has it; made once a second. */
function httpDate(): string {
  const nowMs = Date.now();
  if (nowMs >= dated.untilMs || nowMs < dated.untilMs - 1000)
    dated = { text: new Date(nowMs).toUTCString(), untilMs: (Math.floor(nowMs / 1000) + 1) * 1000 };
  return dated.text;
}
