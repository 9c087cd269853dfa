/** A machine's container engine. Like Docker without `live-restore`, it ends its tasks when it stops. */
export class SimulatedEngine {
  #outage: { readonly ended: Promise<void>; readonly end: () => void } | undefined;

  get isUp(): boolean {
    return this.#outage === undefined;
  }

  /** Resolves at the end of the present outage. */
  get returned(): Promise<void> | undefined {
    return this.#outage?.ended;
  }

  stop(): void {
    if (this.#outage) return;
    let end = (): void => undefined;
    const ended = new Promise<void>((resolve) => (end = resolve));
    this.#outage = { ended, end };
  }

  start(): void {
    this.#outage?.end();
    this.#outage = undefined;
  }
}
