/** Runs the operations on one volume one after another, as the specification requires of an orchestrator. */
export class VolumeLocks {
  readonly #last = new Map<string, Promise<unknown>>();

  run<T>(pluginId: string, externalId: string, operation: () => Promise<T>): Promise<T> {
    const key = JSON.stringify([pluginId, externalId]);
    const result = (this.#last.get(key) ?? Promise.resolve()).then(operation);
    const forget = (): void => void (this.#last.get(key) === settled && this.#last.delete(key));
    const settled = result.then(forget, forget);
    this.#last.set(key, settled);
    return result;
  }

  /** Resolves when the operations that have been started are over. */
  async idle(): Promise<void> {
    await Promise.all(this.#last.values());
  }
}
