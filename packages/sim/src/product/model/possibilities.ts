/** What a command does to a value. Several results mean that the manual allows each of them. */
export type Transition<T> = (value: T) => readonly T[];

/** `unknown`: the command may have been applied, or may still be. */
export type Outcome = "acknowledged" | "refused" | "unknown";

interface PendingCommand<T> {
  readonly transition: Transition<T>;
  /** Something else has changed the value since the command was sent, so either may have come first. */
  isOvertaken: boolean;
}

/**
 * Every value that something can have by now, given the commands that were sent and their responses. It errs towards
 * more values: a command without a response may take effect at any later time, and more than once.
 */
export class Possibilities<T> {
  readonly #nowMs: () => number;
  readonly #pending = new Set<PendingCommand<T>>();
  readonly #history: { readonly fromMs: number; readonly values: readonly T[] }[];
  /** The values if no pending command has been applied since the last certain change. */
  #settled: readonly T[];
  #values: readonly T[];

  constructor(initial: T, nowMs: () => number) {
    this.#nowMs = nowMs;
    this.#values = this.#settled = [initial];
    this.#history = [{ fromMs: -Infinity, values: this.#values }];
  }

  get now(): readonly T[] {
    return this.#values;
  }

  /** The values that were possible at any moment of this period. */
  between(fromMs: number, toMs = Infinity): T[] {
    const periods = this.#history.filter(
      (period, at) => period.fromMs <= toMs && (this.#history[at + 1]?.fromMs ?? Infinity) >= fromMs,
    );
    return distinct(periods.flatMap(({ values }) => values));
  }

  /** Call this before a command is sent, and the result with its outcome. */
  begin(transition: Transition<T>): (outcome: Outcome) => void {
    const command: PendingCommand<T> = { transition, isOvertaken: false };
    this.#pending.add(command);
    this.#update();
    return (outcome) => {
      if (outcome === "unknown") return;
      this.#pending.delete(command);
      if (outcome === "refused") return this.#update();
      const before = this.#close(this.#settled);
      const applied = before.flatMap(transition);
      this.#settle(command.isOvertaken ? [...before, ...applied] : applied);
    };
  }

  /** A change that has certainly happened at this moment. */
  apply(transition: Transition<T>): void {
    this.#settle(this.#values.flatMap(transition));
  }

  #settle(values: readonly T[]): void {
    this.#settled = distinct(values);
    for (const command of this.#pending) command.isOvertaken = true;
    this.#update();
  }

  #update(): void {
    this.#values = this.#close(this.#settled);
    this.#history.push({ fromMs: this.#nowMs(), values: this.#values });
  }

  /** Adds what the pending commands lead to, in any order. */
  #close(values: readonly T[]): T[] {
    const found = new Map(values.map((value) => [JSON.stringify(value), value]));
    // The iterator of a map also visits the entries that are added meanwhile.
    for (const value of found.values())
      for (const { transition } of this.#pending)
        for (const next of transition(value)) found.set(JSON.stringify(next), next);
    return [...found.values()];
  }
}

export const distinct = <T>(values: readonly T[]): T[] => [
  ...new Map(values.map((value) => [JSON.stringify(value), value])).values(),
];
