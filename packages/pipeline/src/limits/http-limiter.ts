import type { IncomingMessage, Server } from "node:http";
import { Server as HttpsServer } from "node:https";
import type { Socket } from "node:net";

import { ConnectionLimit } from "@steppe/peers";
import type { Clock } from "@steppe/shared";

import type { ApiResponse } from "../messages/api-message.js";
import { textResponse } from "../messages/response.js";
import { RequestRates } from "./request-rates.js";
import { requestSecrets } from "./request-secrets.js";

/** Per-client limits of the HTTP API. 0 means unlimited. */
export interface HttpLimits {
  readonly connectionsPerClientMax: number;
  /** Requests per second from one address. */
  readonly requestsPerClient: number;
  /** Requests per second with one token, from any address. */
  readonly requestsPerToken: number;
  readonly bodyBytesMax: number;
}

/** A connection above the limit gets a 429 for its first request. If it sends none, it is closed after this time. */
const REFUSED_IDLE_MS = 5000;
const CONNECTION_RETRY_S = 1;

/** Enforces the limits on one listener, per address and per token, so that changing only one of them evades nothing. */
export class HttpLimiter {
  readonly #clock: Clock;
  readonly #clients: RequestRates;
  readonly #tokens: RequestRates;
  readonly #connections: ConnectionLimit;
  readonly #refused = new WeakSet<Socket>();
  readonly #limitsAddresses: boolean;
  #isExempt: (message: IncomingMessage) => boolean = () => false;

  constructor(limits: HttpLimits, clock: Clock) {
    this.#clock = clock;
    this.#clients = new RequestRates(limits.requestsPerClient);
    this.#tokens = new RequestRates(limits.requestsPerToken);
    this.#connections = new ConnectionLimit(limits.connectionsPerClientMax);
    this.#limitsAddresses = limits.connectionsPerClientMax > 0 || this.#clients.limited;
  }

  /** Frees these requests and their connections from the limits for one address. Those for a token still apply. */
  exempt(isExempt: (message: IncomingMessage) => boolean): void {
    this.#isExempt = isExempt;
  }

  /** Counts a server's connections from now on. */
  watch(server: Server): void {
    // TLS connections count after the handshake, which has its own timeout.
    const event = server instanceof HttpsServer ? "secureConnection" : "connection";
    server.prependListener(event, (socket: Socket) => {
      if (this.#connections.admit(socket)) return;
      this.#refused.add(socket);
      socket.setTimeout(REFUSED_IDLE_MS, () => socket.destroy());
    });
  }

  /** The 429 response for a request above a limit, or undefined if the request may pass. */
  refuse(message: IncomingMessage): ApiResponse | undefined {
    const isExempt = this.#limitsAddresses && this.#isExempt(message);
    if (isExempt) {
      this.#connections.release(message.socket);
      if (this.#refused.delete(message.socket)) message.socket.setTimeout(0);
    }
    if (this.#refused.has(message.socket)) {
      const text = "Too many connections from this address";
      return textResponse(429, text, { "Retry-After": String(CONNECTION_RETRY_S), Connection: "close" });
    }
    if (!this.#clients.limited && !this.#tokens.limited) return undefined;
    const nowMs = this.#clock.monotonicMs();
    let waitMs = this.#clients.limited && !isExempt ? this.#clients.take(message.socket.remoteAddress ?? "", nowMs) : 0;
    if (waitMs === 0 && this.#tokens.limited)
      for (const secret of requestSecrets(message)) waitMs = Math.max(waitMs, this.#tokens.take(secret, nowMs));
    if (waitMs === 0) return undefined;
    return textResponse(429, "Too many requests", { "Retry-After": String(Math.ceil(waitMs / 1000)) });
  }
}
