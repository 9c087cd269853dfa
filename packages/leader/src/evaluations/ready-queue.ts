import { EvalStatus, type Evaluation } from "@steppe/structs";

interface Lane<T> {
  entries: T[];
  head: number;
}

/**
 * The order in which evaluations run. A higher priority goes first. Within a priority, each namespace has one lane for
 * new evaluations and one for blocked ones that run again, and the lanes are served round-robin, each oldest first. So
 * a long queue delays a new job by one evaluation, not by its length.
 */
export class ReadyQueue<T extends { readonly evaluation: Evaluation }> {
  /** By priority. The lane that is served next is the first of its map. */
  readonly #lanes = new Map<number, Map<string, Lane<T>>>();
  #size = 0;

  get size(): number {
    return this.#size;
  }

  entries(): T[] {
    const lanes = [...this.#lanes.values()].flatMap((ofPriority) => [...ofPriority.values()]);
    return lanes.flatMap(({ entries, head }) => entries.slice(head));
  }

  push(entry: T): void {
    const { Priority, Namespace, Status } = entry.evaluation;
    const name = Status === EvalStatus.blocked ? `${Namespace}/blocked` : Namespace;
    const lanes = this.#lanes.get(Priority) ?? new Map<string, Lane<T>>();
    const lane = lanes.get(name) ?? { entries: [], head: 0 };
    lane.entries.push(entry);
    this.#lanes.set(Priority, lanes.set(name, lane));
    this.#size++;
  }

  shift(): T | undefined {
    const priority = [...this.#lanes.keys()].reduce((a, b) => Math.max(a, b), -Infinity);
    const lanes = this.#lanes.get(priority);
    const [first] = lanes ?? [];
    if (!lanes || !first) return undefined;
    const [name, lane] = first;
    const entry = lane.entries[lane.head++];
    // Removing delivered entries in bulk keeps a shift constant on average, also in a lane that never empties.
    if (lane.head * 2 >= lane.entries.length) [lane.entries, lane.head] = [lane.entries.slice(lane.head), 0];
    lanes.delete(name);
    if (lane.entries.length > 0) lanes.set(name, lane);
    if (lanes.size === 0) this.#lanes.delete(priority);
    this.#size--;
    return entry;
  }
}
