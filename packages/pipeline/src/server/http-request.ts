import { type IncomingMessage, ServerResponse } from "node:http";
import type { Readable, Writable } from "node:stream";

import { certifiedNames } from "@steppe/peers";

import { inBackground, PROGRESS_HEADER, PROGRESS_OPTION, systemClock } from "@steppe/shared";

import type { ApiRequest, Upgrade } from "../messages/api-message.js";
import { httpErrors } from "../errors.js";
import type { Query } from "../messages/query.js";

/** How long a client may continue to send a body that has been rejected. */
const DISCARD_MS = 5000;

/** A request that came over HTTP. Properties that few requests need are created lazily. */
export class HttpRequest implements ApiRequest {
  readonly method: string;
  readonly path: string;
  readonly query: Query;
  readonly forwarded = false;
  #body: Buffer | undefined;
  #controller: AbortController | undefined;
  readonly #message: IncomingMessage;
  /** The stream that closes when the client disconnects. */
  readonly #response: Writable;
  readonly #bodyBytesMax: number;
  readonly upgrade: Upgrade | undefined;

  constructor(
    message: IncomingMessage,
    response: Writable,
    path: string,
    query: Query,
    bodyBytesMax: number,
    upgrade?: Upgrade,
  ) {
    this.method = message.method ?? "";
    this.path = path;
    this.query = query;
    this.#message = message;
    this.#response = response;
    this.#bodyBytesMax = bodyBytesMax;
    this.upgrade = upgrade;
  }

  header(name: string): string | undefined {
    const value = this.#message.headers[name];
    return typeof value === "object" ? value[0] : value;
  }

  headers(): Readonly<Record<string, string | string[] | undefined>> {
    return this.#message.headers;
  }

  get body(): Buffer | undefined {
    return this.#body;
  }

  get bodyStream(): Readable {
    return this.#message;
  }

  get remoteAddress(): string {
    return this.#message.socket.remoteAddress ?? "";
  }

  get certifiedNames(): readonly string[] {
    return certifiedNames(this.#message.socket);
  }

  get signal(): AbortSignal {
    if (this.#controller === undefined) {
      const controller = (this.#controller = new AbortController());
      const response = this.#response;
      if (this.upgrade === undefined) endWithClient(this.#message, response);
      if (response.destroyed) controller.abort();
      // "close" is also emitted after a completed response.
      else
        response.once("close", () => {
          if (!response.writableFinished) controller.abort();
        });
    }
    return this.#controller.signal;
  }

  reportProgress(text: string): void {
    const response = this.#response;
    if (!(response instanceof ServerResponse) || response.headersSent) return;
    if (this.header("connection")?.includes(PROGRESS_OPTION) !== true) return;
    // A pipelined response has no socket until those before it are sent. `writeProcessing` cannot send a header.
    const { socket } = response;
    if (socket?.writable === true && !socket.writableNeedDrain)
      socket.write(`HTTP/1.1 102 Processing\r\n${PROGRESS_HEADER}: ${text}\r\n\r\n`, "latin1");
  }

  readBody(): Promise<Buffer | undefined> {
    const message = this.#message;
    const limitBytes = this.#bodyBytesMax;
    const tooLarge = (): Error => httpErrors.bodyTooLarge({ limitBytes });
    if (Number(message.headers["content-length"] ?? 0) > limitBytes)
      return this.#discardBody().then(() => Promise.reject(tooLarge()));
    return new Promise((resolve, reject) => {
      const chunks: Buffer[] = [];
      let length = 0;
      const readEnd = (): void => {
        this.#body = chunks.length === 1 ? chunks[0] : Buffer.concat(chunks);
        // The listeners stay until the response, and would keep a second copy of each body that waits in a queue.
        chunks.length = 0;
        resolve(this.#body);
      };
      message.on("data", (chunk: Buffer) => {
        length += chunk.length;
        if (length > limitBytes) {
          message.removeAllListeners("data");
          // Remove the listener, or the end of the rejected body would resolve with an empty one.
          message.removeListener("end", readEnd);
          chunks.length = 0;
          inBackground(this.#discardBody().then(() => reject(tooLarge())));
        } else chunks.push(chunk);
      });
      message.on("end", readEnd);
      message.on("error", reject);
      message.on("close", () => {
        if (!message.complete) reject(httpErrors.canceled());
      });
    });
  }

  /**
   * Reads and discards the rest of a body, for a bounded time. Closing a connection while the client is still writing
   * resets it, and the client would never see the error response.
   */
  #discardBody(): Promise<void> {
    const message = this.#message;
    return new Promise((resolve) => {
      const end = (): void => {
        timer.clear();
        resolve();
      };
      const timer = systemClock.after(DISCARD_MS, end);
      message.once("end", end);
      message.once("close", end);
      message.resume();
    });
  }
}

/**
 * Destroys a response as soon as its client closes its sending side. That cannot be told from a client that has gone,
 * so a response that may take minutes must not wait.
 */
export function endWithClient({ socket }: IncomingMessage, response: Writable): void {
  const destroy = (): void => void response.destroy();
  if (socket.readableEnded) return destroy();
  socket.once("end", destroy);
  response.once("close", () => socket.off("end", destroy));
}
