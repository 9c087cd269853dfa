import type { Change, CommandName, ReadView } from "@steppe/state";

import type { Subscription } from "./subscription.js";
import { type EventDescriptor, eventsOf } from "./topics.js";

/** An event with its lazily serialized JSON. */
interface BatchEvent {
  readonly facts: EventDescriptor;
  withPayload?: string;
  withoutPayload?: string;
}

/** The number of events to serialize between checks of the clock. */
const EVENTS_PER_CLOCK_CHECK = 16;

/**
 * The events of one log entry. They are derived from its changes only when a reader needs them. Each event is
 * serialized once for all readers, and each line once for all readers with the same subscription.
 */
export class EventBatch {
  readonly index: number;
  readonly #changes: readonly Change[];
  readonly #command: CommandName;
  readonly #view: Pick<ReadView, "get">;
  #events: BatchEvent[] | undefined;
  readonly #lines = new Map<string, Buffer | null>();
  /** The size of the cached JSON. */
  cachedBytes = 0;

  constructor(index: number, changes: readonly Change[], command: CommandName, view: Pick<ReadView, "get">) {
    this.index = index;
    this.#changes = changes;
    this.#command = command;
    this.#view = view;
  }

  get changeCount(): number {
    return this.#changes.length;
  }

  /**
   * The JSON line with the events that match a subscription, or null if none does. Returns `later` if time runs out.
   * The next call then continues with the events that are already serialized.
   */
  line(subscription: Subscription, outOfTime: () => boolean): Buffer | null | "later" {
    const known = this.#lines.get(subscription.key);
    if (known !== undefined) return known;
    const form = subscription.withPayload ? "withPayload" : "withoutPayload";
    const texts: string[] = [];
    let serialized = 0;
    for (const event of this.#all()) {
      if (!subscription.includes(event.facts)) continue;
      if (event[form] === undefined) {
        if (++serialized % EVENTS_PER_CLOCK_CHECK === 0 && outOfTime()) return "later";
        event[form] = this.#serialize(event.facts, subscription.withPayload ? event.facts.payload() : null);
      }
      texts.push(event[form]);
    }
    const line = texts.length === 0 ? null : Buffer.from(`{"Index":${this.index},"Events":[${texts.join(",")}]}`);
    this.#lines.set(subscription.key, line);
    this.cachedBytes += line?.length ?? 0;
    return line;
  }

  /** Drops the cached JSON. It is rebuilt on demand. */
  forget(): void {
    this.#events = undefined;
    this.#lines.clear();
    this.cachedBytes = 0;
  }

  #all(): BatchEvent[] {
    return (this.#events ??= this.#changes
      .flatMap((change) => eventsOf(change, this.#command, this.#view))
      .map((facts) => ({ facts })));
  }

  #serialize({ topic, type, key, namespace, filterKeys }: EventDescriptor, payload: unknown): string {
    const json = JSON.stringify({
      Topic: topic,
      Type: type,
      Key: key,
      Namespace: namespace,
      FilterKeys: filterKeys,
      Index: this.index,
      Payload: payload,
    });
    this.cachedBytes += json.length;
    return json;
  }
}
