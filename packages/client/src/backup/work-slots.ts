import { BACKGROUND, type Clock, errorMessage, inBackground, pause, type Timer } from "@steppe/shared";
import type { BackupWork, BackupWorkReport, BackupWorkResult } from "@steppe/structs";

import { errors } from "./errors.js";

/** How long a request waits for the result before it reports the progress. */
const WAIT_MS = 1000;
/** Work that no leader has requested for this long is stopped and forgotten. */
const LEASE_MS = 90_000;

export interface WorkRun {
  readonly signal: AbortSignal;
  readonly report: (progress: string) => void;
}

interface Slot {
  readonly work: BackupWork;
  readonly abort: AbortController;
  readonly state: { Progress: string; Result: BackupWorkResult | null };
  readonly ended: Promise<void>;
  lease?: Timer;
}

/** This node's work for backups. Nothing is stored: after a restart, the next request starts it again. */
export class WorkSlots {
  readonly #slots = new Map<string, Slot>();
  #isStopped = false;

  constructor(
    private readonly clock: Clock,
    private readonly perform: (work: BackupWork, run: WorkRun) => Promise<BackupWorkResult>,
  ) {}

  /** @throws `workInterrupted`, after which the leader repeats its request */
  async serve(work: BackupWork): Promise<BackupWorkReport> {
    const known = this.#slots.get(work.Slot);
    if (this.#isStopped || (known && known.work.Index > work.Index)) throw errors.workInterrupted();
    if (work.Task.Kind === "cancel") {
      known?.abort.abort();
      return { Progress: "", Result: null };
    }
    const isRunning = known?.work.Index === work.Index && !known.abort.signal.aborted;
    const slot = isRunning ? known : this.#begin(work, known);
    known?.lease?.clear();
    slot.lease = this.clock.after(LEASE_MS, () => inBackground(this.#end(slot)), BACKGROUND);
    await pause(this.clock, WAIT_MS, slot.abort.signal, slot.ended);
    if (slot.abort.signal.aborted) throw errors.workInterrupted();
    return slot.state;
  }

  /** Resolves when nothing writes to the volume any more. */
  async stopFilling(volumeID: string): Promise<void> {
    for (const { work, abort, ended } of [...this.#slots.values()]) {
      if (work.Task.Kind !== "fill" || !work.Task.Volumes.some(({ TargetID }) => TargetID === volumeID)) continue;
      abort.abort();
      await ended;
    }
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await Promise.all([...this.#slots.values()].map((slot) => this.#end(slot)));
  }

  #begin(work: BackupWork, previous: Slot | undefined): Slot {
    const abort = new AbortController();
    const state: Slot["state"] = { Progress: "", Result: null };
    const run = async (): Promise<void> => {
      previous?.abort.abort();
      await previous?.ended;
      state.Result = await this.perform(work, {
        signal: abort.signal,
        report: (text) => (state.Progress = text),
      }).catch((error: unknown) => ({ Copies: {}, Errors: [errorMessage(error)] }));
    };
    const slot = { work, abort, state, ended: run() };
    this.#slots.set(work.Slot, slot);
    return slot;
  }

  async #end(slot: Slot): Promise<void> {
    slot.lease?.clear();
    slot.abort.abort();
    await slot.ended;
    if (this.#slots.get(slot.work.Slot) === slot) this.#slots.delete(slot.work.Slot);
  }
}
