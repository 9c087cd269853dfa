import { pause, systemClock } from "@steppe/shared/clock";

import { type StreamedEvent, withSubjects } from "./event-subject.js";
import { type Failure, failureOf, responseError } from "./failure.js";
import { jsonLines } from "./json-lines.js";
import type { ClusterEvent, LiveSession } from "./live-messages.js";
import { createBackoff } from "./live-query.js";
import { LivenessProbe } from "./liveness-probe.js";

export interface EventFeedOptions {
  readonly session: LiveSession;
  /** For the events page: start with the events that the server has buffered, and include their payloads. */
  readonly withHistory: boolean;
  /** Called with the stream's topics; `*` is all. */
  readonly onOpen: (topics: readonly string[]) => void;
  readonly onEvents: (events: readonly ClusterEvent[]) => void;
  /** The stream has closed or could not be opened. The feed retries. */
  readonly onFailure: (failure: Failure) => void;
  /** The token may not read the stream, or the server has none. The feed gives up. */
  readonly onDenied: () => void;
  readonly fetch?: typeof fetch;
}

/** Tried in order: all topics, which needs a management token, and then those that a read-only token may see. */
const TOPICS = [["*"], ["Job", "Allocation", "Evaluation", "Deployment", "Node", "Service", "Namespace"]] as const;

/** An index beyond any real one, so that only future events are sent. */
const FROM_NOW = 999_999_999_999_999;

/** Reads the cluster's event stream, and after a disconnect resumes at the next index. */
export class EventFeed {
  readonly #options: EventFeedOptions;
  readonly #closed = new AbortController();
  #nextIndex: number;
  readonly #backoff = createBackoff();

  constructor(options: EventFeedOptions) {
    this.#options = options;
    this.#nextIndex = options.withHistory ? 0 : FROM_NOW;
    void this.#run();
  }

  close(): void {
    this.#closed.abort();
  }

  async #run(): Promise<void> {
    const { signal } = this.#closed;
    let topics = 0;
    while (!signal.aborted) {
      const failure = await this.#read(TOPICS[topics] ?? []).then(
        () => ({ status: 0, message: "The agent closed the event stream" }),
        failureOf,
      );
      if (signal.aborted) return;
      if (failure.status >= 400 && failure.status < 500 && failure.status !== 429) {
        topics++;
        if (topics < TOPICS.length) continue;
        return this.#options.onDenied();
      }
      this.#options.onFailure(failure);
      await pause(systemClock, this.#backoff.nextMs(), signal);
    }
  }

  async #read(topics: readonly string[]): Promise<void> {
    const { session, withHistory, onOpen, onEvents, fetch: get = fetch } = this.#options;
    const query = new URLSearchParams(topics.map((topic) => ["topic", topic]));
    query.set("namespace", "*");
    query.set("index", String(this.#nextIndex));
    // Live queries use events only as a signal to fetch again, so they need no payloads.
    if (!withHistory) query.set("payload", "false");
    if (session.region !== "") query.set("region", session.region);
    const silence = new AbortController();
    const probe = new LivenessProbe({ session, fetch: get, onUnresponsive: (error) => silence.abort(error) });
    try {
      const response = await get(`/v1/event/stream?${query.toString()}`, {
        headers: session.token === "" ? {} : { "X-Nomad-Token": session.token },
        signal: AbortSignal.any([this.#closed.signal, silence.signal]),
        cache: "no-store",
      });
      if (!response.ok || response.body === null) throw responseError(response, await response.text());
      this.#backoff.reset();
      onOpen(topics);
      for await (const line of jsonLines(response.body)) {
        probe.reset();
        const { Events: events = [], Index: index = 0 } = line as { Events?: StreamedEvent[]; Index?: number };
        if (events.length === 0) continue;
        this.#nextIndex = index + 1;
        onEvents(withSubjects(events));
      }
    } finally {
      probe.close();
    }
  }
}
