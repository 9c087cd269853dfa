import { type Gate, newGate } from "@steppe/shared";

/** A machine's container engine. Like Docker without `live-restore`, it ends its tasks when it stops. */
export class SimulatedEngine {
  #outage: Gate | undefined;

  get isUp(): boolean {
    return this.#outage === undefined;
  }

  /** Resolves at the end of the present outage. */
  get returned(): Promise<void> | undefined {
    return this.#outage?.opened;
  }

  stop(): void {
    this.#outage ??= newGate();
  }

  start(): void {
    this.#outage?.open();
    this.#outage = undefined;
  }
}
