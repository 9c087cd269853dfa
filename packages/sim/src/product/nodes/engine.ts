/** A machine's container engine. Like Docker without `live-restore`, it ends its tasks when it stops. */
export class SimulatedEngine {
  #outage: PromiseWithResolvers<void> | undefined;

  get isUp(): boolean {
    return this.#outage === undefined;
  }

  /** Resolves at the end of the present outage. */
  get returned(): Promise<void> | undefined {
    return this.#outage?.promise;
  }

  stop(): void {
    this.#outage ??= Promise.withResolvers<void>();
  }

  start(): void {
    this.#outage?.resolve();
    this.#outage = undefined;
  }
}
