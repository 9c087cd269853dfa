import type { EventDescriptor } from "./topics.js";

const EVERYTHING = "*";

/** A reader's selection of events: topics, keys within them, and a namespace. */
export class Subscription {
  /** Equal for equal subscriptions, which share their serialized lines. */
  readonly key: string;
  readonly #topics: ReadonlyMap<string, ReadonlySet<string>>;
  readonly #namespace: string;

  constructor(
    topics: ReadonlyMap<string, ReadonlySet<string>>,
    namespace: string,
    /** If false, events have no payload. */
    readonly withPayload = true,
  ) {
    this.#topics = topics;
    this.#namespace = namespace;
    this.key = JSON.stringify([
      namespace,
      withPayload,
      [...topics].map(([topic, keys]) => [topic, ...[...keys].sort()]).sort(),
    ]);
  }

  /** The subscribed topics, possibly including `*`. */
  get topics(): readonly string[] {
    return [...this.#topics.keys()];
  }

  includes(event: EventDescriptor): boolean {
    if (event.signalOnly && this.withPayload) return false;
    if (event.namespace !== "" && this.#namespace !== EVERYTHING && event.namespace !== this.#namespace) return false;
    return matches(this.#topics.get(EVERYTHING), event) || matches(this.#topics.get(event.topic), event);
  }
}

function matches(keys: ReadonlySet<string> | undefined, event: EventDescriptor): boolean {
  if (keys === undefined) return false;
  return keys.has(EVERYTHING) || keys.has(event.key) || (event.filterKeys?.some((key) => keys.has(key)) ?? false);
}

/**
 * Parses the values of `?topic=`, each `TOPIC` or `TOPIC:KEY`. No value means all topics, and no key means all keys.
 * @returns the keys by topic, or the first invalid value
 */
export function parseTopics(texts: readonly string[]): ReadonlyMap<string, ReadonlySet<string>> | { invalid: string } {
  const topics = new Map<string, Set<string>>();
  for (const text of texts.length === 0 ? [EVERYTHING] : texts) {
    const [topic = "", key, ...more] = text.split(":");
    if (more.length > 0 || topic === "") return { invalid: text };
    const keys = topics.get(topic) ?? new Set<string>();
    topics.set(topic, keys.add(key === undefined || key === "" ? EVERYTHING : key));
  }
  return topics;
}
