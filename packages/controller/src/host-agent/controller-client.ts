import https from "node:https";
import type { ConnectionOptions } from "node:tls";

import { errorMessage } from "@steppe/shared";
import got, { type Got, RequestError } from "got";

import { errors } from "./errors.js";

const TIMEOUT_MS = 15_000;

export interface ControllerResponse {
  readonly status: number;
  readonly body: unknown;
}

/** Sends requests to one controller, and fails over to the next if it does not respond. */
export class ControllerClient {
  readonly #addresses: string[];
  readonly #got: Got;

  /** `tls`: the CA and client certificate for `https:` addresses. */
  constructor(addresses: readonly string[], tls: ConnectionOptions = {}) {
    this.#addresses = addresses.map((address) => address.replace(/\/+$/, ""));
    this.#got = got.extend({
      // No keep-alive: the controller closes an idle connection between two reports, which races with its reuse.
      agent: { http: false, https: new https.Agent({ ...tls, keepAlive: false }) },
      headers: { "user-agent": "steppe" },
      timeout: { request: TIMEOUT_MS },
      retry: { limit: 0 },
      // A redirect would be followed with the token attached.
      followRedirect: false,
      throwHttpErrors: false,
    });
  }

  /** The controller that responded last. */
  get address(): string {
    return this.#addresses[0] ?? "";
  }

  /**
   * Returns the first response, whatever its status, except that 429 and 503 move on to the next controller. @throws
   * `noController`
   */
  async post(path: string, body: unknown, token: string): Promise<ControllerResponse> {
    let reason = "none is configured";
    for (let tried = 0; tried < this.#addresses.length; tried++) {
      try {
        const response = await this.#send(`${this.address}${path}`, body, token);
        if (response.status !== 429 && response.status !== 503) return response;
        reason = `${this.address} answered ${response.status}`;
      } catch (error) {
        reason = `${this.address}: ${reasonOf(error instanceof RequestError ? error.cause : error)}`;
      }
      this.#addresses.push(this.#addresses.shift() ?? "");
    }
    throw errors.noController({ reason });
  }

  async #send(url: string, json: unknown, token: string): Promise<ControllerResponse> {
    const headers = token === "" ? {} : { authorization: `Bearer ${token}` };
    const { statusCode, body } = await this.#got.post(url, { json, headers });
    return { status: statusCode, body: parsed(body) };
  }
}

/** If a host name has several addresses, Node wraps the error of each in an `AggregateError` without a message. */
const reasonOf = (error: unknown): string =>
  errorMessage(error instanceof AggregateError && error.message === "" ? error.errors[0] : error);

/** A body that is not JSON, such as a proxy's error page, is returned as text. */
function parsed(text: string): unknown {
  try {
    return text === "" ? undefined : JSON.parse(text);
  } catch {
    return text.slice(0, 300);
  }
}
