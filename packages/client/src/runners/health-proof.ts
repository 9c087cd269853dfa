import { BACKGROUND, type Clock, inBackground, type Timer } from "@steppe/shared";

const CONFIRM_RETRY_MS = 1000;

/** Asks the drivers whether an allocation's long-running tasks run. One that reports exits at once gives no promise. */
export type ConfirmRunning = () => Promise<boolean>[];

/** Times `min_healthy_time`. An exit can reach a task's state later than that, so the drivers confirm the state. */
export class HealthProof {
  readonly #clock: Clock;
  readonly #confirmRunning: ConfirmRunning;
  readonly #onProof: (starts: string) => void;
  #starts: string | undefined;
  #timer: Timer | undefined;

  constructor(clock: Clock, confirmRunning: ConfirmRunning, onProof: (starts: string) => void) {
    this.#clock = clock;
    this.#confirmRunning = confirmRunning;
    this.#onProof = onProof;
  }

  /** `starts` identifies the processes that are healthy now. The time begins again when they change. */
  count(starts: string, minHealthyMs: number): void {
    if (starts === this.#starts) return;
    this.cancel();
    this.#starts = starts;
    this.#confirmAfter(starts, minHealthyMs);
  }

  cancel(): void {
    this.#timer?.clear();
    this.#timer = this.#starts = undefined;
  }

  #confirmAfter(starts: string, delayMs: number): void {
    const confirm = async (): Promise<void> => {
      const pending = this.#confirmRunning();
      const allRun = pending.length === 0 || (await Promise.all(pending)).every(Boolean);
      if (this.#timer !== timer) return;
      if (allRun) this.#onProof(starts);
      else this.#confirmAfter(starts, CONFIRM_RETRY_MS);
    };
    const timer = (this.#timer = this.#clock.after(delayMs, () => inBackground(confirm()), BACKGROUND));
  }
}
