import { checkLinearizable, type Interval, type Model } from "./linearizability.js";

/** A job as a register: the value is in its Meta, the index is its JobModifyIndex. No job: value null, index 0. */
export interface Reading {
  readonly value: string | null;
  readonly index: number;
}

interface Asked extends Interval {
  readonly register: string;
  readonly client: number;
  readonly server: string;
}

/** A read in the default or the consistent mode. */
export interface Read extends Asked, Reading {
  readonly kind: "read";
  readonly mode: "default" | "consistent";
}

/** A registration that enforces the index of `expected`. Every value is written once. */
export interface CompareAndSet extends Asked {
  readonly kind: "cas";
  readonly expected: string | null;
  readonly value: string;
  /** `unknown`: no answer, or one that says that it may have been done. */
  readonly outcome: "done" | "conflict" | "unknown";
  /** Done: the value's index. Conflict: the index that was found, if the answer said so. */
  readonly index: number | undefined;
}

/** A stale read. */
export interface StaleRead extends Asked, Reading {
  readonly kind: "stale";
  /** Changes when the server is started again. */
  readonly incarnation: number;
  /** X-Nomad-LastContact in milliseconds. */
  readonly lastContactMs: number;
  /** X-Nomad-Index: when what was read changed last. */
  readonly headerIndex: number;
}

export type Linearized = Read | CompareAndSet;
export type Operation = Linearized | StaleRead;

/** Throws unless all of it fits together. Returns how many operations were looked at. */
export function checkHistory(history: readonly Operation[]): { linearized: number; stale: number; unknown: number } {
  const linearized = history.filter((operation) => operation.kind !== "stale");
  const stale = history.filter((operation) => operation.kind === "stale");
  for (const register of new Set(history.map((operation) => operation.register))) {
    const own = linearized.filter((operation) => operation.register === register);
    const indexes = indexesOf(history.filter((operation) => operation.register === register));
    const verdict = checkLinearizable(registerModel(indexes), own);
    if (verdict.linearizable) continue;
    const { explained, stuck } = verdict;
    const near = own.filter(
      (operation) => operation.answeredAt >= stuck.calledAt - 500 && operation.calledAt <= stuck.answeredAt,
    );
    throw new Error(
      `register ${register} is not linearizable: after ${explained.length} of ${own.length} operations, the last ${JSON.stringify(
        explained.slice(-3),
      )}, there is no place for ${JSON.stringify(stuck)} beside ${JSON.stringify(near.slice(0, 30))}`,
    );
  }
  checkStale(stale, linearized);
  return {
    linearized: linearized.length,
    stale: stale.length,
    unknown: linearized.filter((operation) => operation.kind === "cas" && operation.outcome === "unknown").length,
  };
}

/** The index that each value was seen with. A value has one index, and an index one value. */
function indexesOf(operations: readonly Operation[]): ReadonlyMap<string | null, number> {
  const byValue = new Map<string | null, number>([[null, 0]]);
  const byIndex = new Map<number, string | null>([[0, null]]);
  for (const operation of operations) {
    if (operation.index === undefined || (operation.kind === "cas" && operation.outcome !== "done")) continue;
    const { value, index } = operation;
    if ((byValue.get(value) ?? index) !== index || (byIndex.get(index) ?? value) !== value)
      throw new Error(`value and index do not belong together: ${JSON.stringify(operation)}`);
    byValue.set(value, index);
    byIndex.set(index, value);
  }
  return byValue;
}

function registerModel(indexes: ReadonlyMap<string | null, number>): Model<string | null, Linearized> {
  return {
    initial: null,
    key: (value) => value ?? "",
    step(value, operation) {
      if (operation.kind === "read") return operation.value === value ? value : undefined;
      if (operation.outcome !== "conflict") {
        if (operation.expected !== value) return undefined;
        // Raft's order is the order of the indexes. One that nobody saw has none.
        const [before, after] = [indexes.get(value), indexes.get(operation.value)];
        return before !== undefined && after !== undefined && after <= before ? undefined : operation.value;
      }
      if (operation.expected === value) return undefined;
      const found = indexes.get(value);
      return operation.index === undefined || found === undefined || found === operation.index ? value : undefined;
    },
  };
}

/**
 * What a follower may lag behind besides what it says: it hears from the leader before it has caught up, and a process that stood still
 * finishes its answers late. Generous: a machine that is busy is not a bug.
 */
const CATCH_UP_MS = 15_000;

/**
 * Stale reads of one server never go back while it runs; each gives a value that was written before; and one that is older than the server's
 * last contact with its leader (and the time to catch up) is not explained by its header.
 */
export function checkStale(stale: readonly StaleRead[], linearized: readonly Linearized[]): void {
  const writes = linearized.filter((operation) => operation.kind === "cas" && operation.outcome !== "conflict");
  for (const group of groups(stale, ({ register, server, incarnation }) => `${register} ${server} ${incarnation}`)) {
    checkMonotonic(group, ({ headerIndex }) => headerIndex);
    checkMonotonic(group, ({ index }) => index);
  }
  for (const own of groups(stale, ({ register }) => register)) {
    const ofRegister = writes.filter(({ register }) => register === own[0]?.register) as CompareAndSet[];
    checkExplained(own, ofRegister);
  }
}

function checkMonotonic(reads: readonly StaleRead[], indexOf: (read: StaleRead) => number): void {
  const answered = [...reads].sort((a, b) => a.answeredAt - b.answeredAt);
  let newest: StaleRead | undefined;
  let next = 0;
  for (const read of [...reads].sort((a, b) => a.calledAt - b.calledAt)) {
    for (; next < answered.length && (answered[next] as StaleRead).answeredAt < read.calledAt; next++) {
      const earlier = answered[next] as StaleRead;
      if (newest === undefined || indexOf(earlier) > indexOf(newest)) newest = earlier;
    }
    if (newest !== undefined && indexOf(read) < indexOf(newest))
      throw new Error(`a stale read went back: ${JSON.stringify(read)} after ${JSON.stringify(newest)}`);
  }
}

function checkExplained(reads: readonly StaleRead[], writes: readonly CompareAndSet[]): void {
  const byValue = new Map(writes.map((write) => [write.value, write]));
  // When each value was replaced at the latest: when its successor was acknowledged.
  const replacedAt = new Map(
    writes.filter(({ outcome }) => outcome === "done").map(({ expected, answeredAt }) => [expected, answeredAt]),
  );
  for (const read of reads) {
    const write = read.value === null ? undefined : byValue.get(read.value);
    if (read.value !== null && (write === undefined || write.calledAt > read.answeredAt))
      throw new Error(`a stale read of what nobody had written: ${JSON.stringify(read)}`);
    const oldMs = read.calledAt - (replacedAt.get(read.value) ?? Infinity);
    if (oldMs > read.lastContactMs + CATCH_UP_MS)
      throw new Error(`a stale read is ${Math.round(oldMs)} ms old, which it does not say: ${JSON.stringify(read)}`);
  }
}

function groups<T>(items: readonly T[], keyOf: (item: T) => string): Iterable<T[]> {
  const byKey = new Map<string, T[]>();
  for (const item of items) {
    const group = byKey.get(keyOf(item));
    if (group === undefined) byKey.set(keyOf(item), [item]);
    else group.push(item);
  }
  return byKey.values();
}
