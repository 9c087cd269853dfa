import type { AppliedEntry, RaftStateMachine } from "@steppe/peers";
import type { StateStore } from "@steppe/state";

import type { Checker } from "./checker.js";

/** The real state machine, which reports every applied entry to the checker. */
export class ObservedStateMachine implements RaftStateMachine {
  readonly #name: string;
  readonly #state: StateStore;
  readonly #checker: Checker;

  constructor(name: string, state: StateStore, checker: Checker) {
    this.#name = name;
    this.#state = state;
    this.#checker = checker;
  }

  get appliedIndex(): number {
    return this.#state.appliedIndex;
  }

  get durableIndex(): number {
    return this.#state.durableIndex;
  }

  apply(entries: readonly AppliedEntry[]): unknown[] {
    return entries.map((entry) => {
      const [result] = this.#state.apply([entry]);
      this.#checker.applied(this.#name, entry, result, this.#state);
      return result;
    });
  }

  isLong(entry: AppliedEntry): boolean {
    return this.#state.isLong(entry);
  }

  prepare(entry: AppliedEntry): Promise<void> {
    return this.#state.prepare(entry);
  }

  flush(): Promise<void> {
    return this.#state.flush();
  }

  snapshotChunks(): AsyncIterable<Uint8Array> {
    return this.#state.snapshotChunks();
  }

  async restore(chunks: AsyncIterable<Uint8Array>): Promise<void> {
    await this.#state.restore(chunks);
    this.#checker.state(this.#name, this.#state);
  }
}
