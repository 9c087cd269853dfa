import https from "node:https";
import type { ConnectionOptions } from "node:tls";

import { errorMessage } from "@steppe/shared";
import got, { type Got, RequestError } from "got";

import { errors } from "./errors.js";

const TIMEOUT_MS = 15_000;

export interface ControllerAnswer {
  readonly status: number;
  readonly body: unknown;
}

/** Speaks to one of the controllers, and to the next one where that does not answer. */
export class ControllerClient {
  readonly #addresses: string[];
  readonly #got: Got;

  /** `tls`: whom to trust, and what to show, where an address begins with `https:`. */
  constructor(addresses: readonly string[], tls: ConnectionOptions = {}) {
    this.#addresses = addresses.map((address) => address.replace(/\/+$/, ""));
    this.#got = got.extend({
      // No connection is kept: the controller would close it between two reports, perhaps just as it is used again.
      agent: { http: false, https: new https.Agent({ ...tls, keepAlive: false }) },
      headers: { "user-agent": "steppe" },
      timeout: { request: TIMEOUT_MS },
      retry: { limit: 0 },
      // A redirect would be followed with the token attached.
      followRedirect: false,
      throwHttpErrors: false,
    });
  }

  /** The controller that answered last. */
  get address(): string {
    return this.#addresses[0] ?? "";
  }

  /** The answer of the first that has one, whatever its status; 429 and 503 are another's to answer. Rejects with `noController`. */
  async post(path: string, body: unknown, token: string): Promise<ControllerAnswer> {
    let reason = "none is configured";
    for (let tried = 0; tried < this.#addresses.length; tried++) {
      try {
        const answer = await this.#send(`${this.address}${path}`, body, token);
        if (answer.status !== 429 && answer.status !== 503) return answer;
        reason = `${this.address} answered ${answer.status}`;
      } catch (error) {
        reason = `${this.address}: ${reasonOf(error instanceof RequestError ? error.cause : error)}`;
      }
      this.#addresses.push(this.#addresses.shift() ?? "");
    }
    throw errors.noController({ reason });
  }

  async #send(url: string, json: unknown, token: string): Promise<ControllerAnswer> {
    const headers = token === "" ? {} : { authorization: `Bearer ${token}` };
    const { statusCode, body } = await this.#got.post(url, { json, headers });
    return { status: statusCode, body: parsed(body) };
  }
}

/** Where a name has several addresses, the error of each is inside one that says nothing. */
const reasonOf = (error: unknown): string =>
  errorMessage(error instanceof AggregateError && error.message === "" ? error.errors[0] : error);

/** What is not JSON (a proxy's page) is told as it is. */
function parsed(text: string): unknown {
  try {
    return text === "" ? undefined : JSON.parse(text);
  } catch {
    return text.slice(0, 300);
  }
}
