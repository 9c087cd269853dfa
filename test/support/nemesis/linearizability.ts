/** A sequential specification. States are values: `step` never changes one. */
export interface Model<State, Operation> {
  readonly initial: State;
  /** The state after the operation took effect in `state` with the outcome that it had; undefined if it cannot have. */
  step(state: State, operation: Operation): State | undefined;
  /** Equal exactly for equal states. */
  key(state: State): string;
}

/** When an operation was called and answered, by one clock. Infinity: no answer came, and it may take effect at any time later, or never. */
export interface Interval {
  readonly calledAt: number;
  readonly answeredAt: number;
}

export type Verdict<Operation> =
  | { readonly linearizable: true }
  | {
      readonly linearizable: false;
      /** The longest order that was found. */
      readonly explained: readonly Operation[];
      /** The operation that no order could place in time. */
      readonly stuck: Operation;
    };

/** A call or an answer, in the order of time; the list shrinks as operations are placed, and grows back when that was wrong. */
interface Event {
  readonly operation: number;
  readonly isCall: boolean;
  answer: Event | undefined;
  previous: Event | undefined;
  next: Event | undefined;
}

/**
 * Whether there is an order of the operations that the model allows, and in which each takes effect between its call and its answer.
 * Wing and Gong's search (1993), as improved by Lowe (2017): a set of placed operations that led to the same state before is not searched
 * again. Search one register at a time: linearizability is local, and the search is exponential at worst.
 */
export function checkLinearizable<State, Operation extends Interval>(
  model: Model<State, Operation>,
  operations: readonly Operation[],
): Verdict<Operation> {
  const head = listOf(operations);
  const placed = new PlacedSet(operations.length);
  const seen = new Set<string>();
  const stack: { readonly event: Event; readonly before: State }[] = [];
  let unanswered = operations.filter(({ answeredAt }) => answeredAt !== Infinity).length;
  let state = model.initial;
  let longest: { explained: Operation[]; stuck: Operation } | undefined;
  let event = head.next;
  // Operations without an answer need not be placed: they may never have happened.
  while (unanswered > 0) {
    const { operation, isCall, answer } = event as Event;
    if (isCall) {
      const after = model.step(state, operations[operation] as Operation);
      if (after !== undefined && isNew(seen, placed, operation, model.key(after))) {
        stack.push({ event: event as Event, before: state });
        state = after;
        lift(event as Event);
        if (answer !== undefined) unanswered--;
        event = head.next;
      } else event = (event as Event).next;
      continue;
    }
    if (longest === undefined || stack.length > longest.explained.length) {
      const explained = stack.map((step) => operations[step.event.operation] as Operation);
      longest = { explained, stuck: operations[operation] as Operation };
    }
    const last = stack.pop();
    if (last === undefined) return { linearizable: false, ...longest };
    placed.delete(last.event.operation);
    state = last.before;
    unlift(last.event);
    if (last.event.answer !== undefined) unanswered++;
    event = last.event.next;
  }
  return { linearizable: true };
}

function listOf(operations: readonly Interval[]): Event {
  const timed = operations.flatMap(({ calledAt, answeredAt }, operation) => {
    const answer: Event | undefined =
      answeredAt === Infinity
        ? undefined
        : { operation, isCall: false, answer: undefined, previous: undefined, next: undefined };
    const call: Event = { operation, isCall: true, answer, previous: undefined, next: undefined };
    return [{ at: calledAt, event: call }, ...(answer === undefined ? [] : [{ at: answeredAt, event: answer }])];
  });
  // At the same instant calls come first: such operations count as concurrent.
  timed.sort((a, b) => a.at - b.at || Number(b.event.isCall) - Number(a.event.isCall));
  const head: Event = { operation: -1, isCall: false, answer: undefined, previous: undefined, next: undefined };
  let last = head;
  for (const { event } of timed) {
    last.next = event;
    event.previous = last;
    last = event;
  }
  return head;
}

function lift(call: Event): void {
  for (const event of [call, call.answer]) {
    if (event === undefined) continue;
    if (event.previous !== undefined) event.previous.next = event.next;
    if (event.next !== undefined) event.next.previous = event.previous;
  }
}

/** Undoes `lift`, in the opposite order. */
function unlift(call: Event): void {
  for (const event of [call.answer, call]) {
    if (event === undefined) continue;
    if (event.previous !== undefined) event.previous.next = event;
    if (event.next !== undefined) event.next.previous = event;
  }
}

/** Places the operation, unless the same operations have led to the same state before. */
function isNew(seen: Set<string>, placed: PlacedSet, operation: number, stateKey: string): boolean {
  placed.add(operation);
  const key = `${placed.key()}|${stateKey}`;
  if (!seen.has(key)) {
    seen.add(key);
    return true;
  }
  placed.delete(operation);
  return false;
}

/** A set of small numbers with a short name: nearly all of them are placed in order. */
class PlacedSet {
  readonly #isPlaced: Uint8Array;
  /** All before it are placed. */
  #prefix = 0;
  #beyond = new Set<number>();

  constructor(size: number) {
    this.#isPlaced = new Uint8Array(size + 1);
  }

  add(operation: number): void {
    this.#isPlaced[operation] = 1;
    this.#beyond.add(operation);
    while (this.#isPlaced[this.#prefix] === 1) this.#beyond.delete(this.#prefix++);
  }

  delete(operation: number): void {
    this.#isPlaced[operation] = 0;
    this.#beyond.delete(operation);
    while (this.#prefix > operation) this.#beyond.add(--this.#prefix);
    this.#beyond.delete(operation);
  }

  key(): string {
    return `${this.#prefix}:${[...this.#beyond].sort((a, b) => a - b).join()}`;
  }
}
