import { EventFeed, type EventFeedOptions } from "./event-feed.js";
import type { Failure } from "./failure.js";

type Listener = Pick<EventFeedOptions, "onOpen" | "onEvents" | "onFailure" | "onDenied">;

interface SharedFeed {
  readonly feed: EventFeed;
  readonly listeners: Set<Listener>;
  /** Replays the feed's latest state (open, failed or denied) to a listener that joins later. */
  replay: ((listener: Listener) => void) | undefined;
}

/** Shares event streams between tabs. Tabs with the same token and region use one connection. */
export class FeedPool {
  readonly #feeds = new Map<string, SharedFeed>();

  /** Subscribes, and returns the function that unsubscribes. The connection closes with its last listener. */
  join(options: EventFeedOptions): () => void {
    const { session, withHistory } = options;
    const key = JSON.stringify([session.token, session.region, withHistory]);
    // A listener that wants past events needs a new stream: an existing one has already delivered them.
    const shared = (withHistory ? undefined : this.#feeds.get(key)) ?? this.#open(key, options);
    shared.listeners.add(options);
    shared.replay?.(options);
    return () => {
      if (!shared.listeners.delete(options) || shared.listeners.size > 0) return;
      shared.feed.close();
      if (this.#feeds.get(key) === shared) this.#feeds.delete(key);
    };
  }

  #open(key: string, options: EventFeedOptions): SharedFeed {
    const listeners = new Set<Listener>();
    const broadcast = (notify: (listener: Listener) => void): void => {
      for (const listener of [...listeners]) notify(listener);
    };
    const remember = (notify: (listener: Listener) => void): void => {
      shared.replay = notify;
      broadcast(notify);
    };
    const feed = new EventFeed({
      ...options,
      onOpen: (topics) => remember((listener) => listener.onOpen(topics)),
      onEvents: (events) => broadcast((listener) => listener.onEvents(events)),
      onFailure: (failure: Failure) => remember((listener) => listener.onFailure(failure)),
      onDenied: () => remember((listener) => listener.onDenied()),
    });
    const shared: SharedFeed = { feed, listeners, replay: undefined };
    this.#feeds.set(key, shared);
    return shared;
  }
}
