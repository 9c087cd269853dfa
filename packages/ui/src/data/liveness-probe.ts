import { apiUrl } from "./api.js";
import { responseError, RequestError } from "./failure.js";
import type { LiveSession } from "./live-messages.js";

/** How long the connection may be idle before a probe is sent. */
const IDLE_MS = 4000;
const TIMEOUT_MS = 4000;

export interface LivenessProbeOptions {
  readonly session: LiveSession;
  readonly onUnresponsive: (error: RequestError) => void;
  /** Called after a successful probe. */
  readonly onResponse?: () => void;
  readonly fetch: typeof fetch;
}

/** Detects an unresponsive region within seconds. Open connections do not fail when servers hang or are cut off. */
export class LivenessProbe {
  readonly #options: LivenessProbeOptions;
  #timer: ReturnType<typeof setTimeout> | undefined;
  #closed = false;

  constructor(options: LivenessProbeOptions) {
    this.#options = options;
    this.reset();
  }

  /** Restarts the idle timer. Called whenever data arrives. */
  reset(): void {
    clearTimeout(this.#timer);
    if (!this.#closed) this.#timer = setTimeout(() => void this.#probe(), IDLE_MS);
  }

  close(): void {
    this.#closed = true;
    clearTimeout(this.#timer);
  }

  async #probe(): Promise<void> {
    const { session, onUnresponsive, onResponse, fetch: get } = this.#options;
    const { region } = session;
    const api = session.onConsulPort === true ? "consul" : "nomad";
    try {
      const response = await get(apiUrl(api, "/v1/status/leader", new URLSearchParams(), session), {
        signal: AbortSignal.timeout(TIMEOUT_MS),
        cache: "no-store",
      });
      const text = await response.text();
      if (response.status >= 500) throw responseError(response, text);
      if (!this.#closed) onResponse?.();
    } catch (error) {
      const silent = region === "" ? "The agent does not answer" : `The region ${region} does not answer`;
      if (!this.#closed) onUnresponsive(error instanceof RequestError ? error : new RequestError(0, silent));
    }
    this.reset();
  }
}
