import { Mutex } from "./mutex.js";

/** Saves a value that lives in memory, if it has changed. Writes run one at a time, and waiting callers share one. */
export class WriteBack {
  readonly #write: () => Promise<void>;
  readonly #mutex = new Mutex();
  #isDirty = false;

  /** `write` must read the value before its first `await`. */
  constructor(write: () => Promise<void>) {
    this.#write = write;
  }

  markDirty(): void {
    this.#isDirty = true;
  }

  /** Resolves when all earlier changes are saved. After a failure, the next call writes again. */
  flush(): Promise<void> {
    return this.#mutex.run(async () => {
      if (!this.#isDirty) return;
      // A change during the write must cause another one.
      this.#isDirty = false;
      try {
        await this.#write();
      } catch (error) {
        this.#isDirty = true;
        throw error;
      }
    });
  }
}
