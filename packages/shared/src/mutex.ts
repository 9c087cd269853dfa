/** Runs asynchronous operations one at a time, in the order of the calls. A failed one does not affect the next. */
export class Mutex {
  #last: Promise<void> = Promise.resolve();

  run<T>(operation: () => T | Promise<T>): Promise<T> {
    const result = this.#last.then(operation);
    this.#last = result.then(ignore, ignore);
    return result;
  }

  /** Resolves when the operations that have been submitted are over. */
  idle(): Promise<void> {
    return this.#last;
  }
}

/** A `Mutex` for each key. A key takes memory only while it has operations. */
export class KeyedMutex {
  readonly #mutexes = new Map<string, { readonly mutex: Mutex; operations: number }>();

  run<T>(key: string, operation: () => T | Promise<T>): Promise<T> {
    const entry = this.#mutexes.get(key) ?? { mutex: new Mutex(), operations: 0 };
    this.#mutexes.set(key, entry);
    entry.operations++;
    return entry.mutex.run(operation).finally(() => {
      if (--entry.operations === 0) this.#mutexes.delete(key);
    });
  }

  /** Resolves when the operations that have been submitted are over. */
  async idle(): Promise<void> {
    await Promise.all([...this.#mutexes.values()].map(({ mutex }) => mutex.idle()));
  }
}

const ignore = (): void => undefined;
