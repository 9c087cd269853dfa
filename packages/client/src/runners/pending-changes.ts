import { BACKGROUND, type Clock, inBackground, type Timer } from "@steppe/shared";

import type { RecordPart, TaskRecord } from "../state/task-records.js";
import { type Deadline, deadlineIn, remainingMs } from "../tasks/deadline.js";
import type { TaskChange } from "../tasks/task-change.js";

type PendingChange = TaskChange & { readonly due: Deadline };

/** What a change is applied to. */
export interface ChangeTarget {
  readonly running: boolean;
  /** Resolves when the change has had its effect, or the journal has the intention. Never rejects. */
  applyChange(change: TaskChange): Promise<void>;
}

const keyOf = ({ mode, signal, script, isUrgent, expiryMs }: TaskChange): string =>
  JSON.stringify([
    mode,
    mode === "signal" && signal,
    mode === "script" && script,
    mode === "restart" && [isUrgent, expiryMs !== undefined],
  ]);

/**
 * The changes that a task has not been notified of. They are part of its record, so the next agent applies what this
 * one could not. A start clears them, because the new process reads everything anew: one cause gives one restart.
 */
export class PendingChanges {
  readonly #record: TaskRecord;
  readonly #part: RecordPart<readonly PendingChange[]>;
  readonly #target: ChangeTarget;
  readonly #clock: Clock;
  #timer: Timer | undefined;
  #applying: PendingChange | undefined;
  #holds = 0;
  /** The task's environment is fixed, but its process does not run yet. */
  #isStarting = false;
  #stopped = false;

  constructor(record: TaskRecord, target: ChangeTarget, clock: Clock) {
    this.#record = record;
    this.#part = record.part("changes");
    this.#target = target;
    this.#clock = clock;
  }

  /** An equal change that is pending keeps its time. */
  add(change: TaskChange): void {
    const isPending = this.#all.some((other) => other !== this.#applying && keyOf(other) === keyOf(change));
    if (isPending || change.mode === "" || change.mode === "noop") return;
    this.#part.set([...this.#all, { ...change, due: deadlineIn(this.#clock, change.delayMs ?? 0) }]);
    this.#schedule();
  }

  /** Applies no change until the work has ended. */
  async holdDuring(work: () => Promise<unknown>): Promise<void> {
    this.#holds++;
    await work().finally(() => {
      this.#holds--;
      this.#schedule();
    });
  }

  /** Call this when the environment for a new process is fixed. */
  onStarting(): void {
    this.#isStarting = true;
    if (this.#all.length > 0) this.#part.set([]);
  }

  onRunning(): void {
    this.#isStarting = false;
    this.#schedule();
  }

  stop(): void {
    this.#stopped = true;
    this.#timer?.clear();
  }

  get #all(): readonly PendingChange[] {
    return this.#part.value ?? [];
  }

  /** The change to apply next. A restart makes signals and scripts unnecessary. */
  #next(): PendingChange | undefined {
    if (this.#stopped || this.#holds > 0 || this.#isStarting) return undefined;
    const restarts = this.#all.some(({ mode }) => mode === "restart");
    const isOpen = ({ mode }: TaskChange): boolean =>
      mode === "rolling" || (this.#target.running && (mode === "restart" || !restarts));
    return this.#all.filter(isOpen).sort((a, b) => a.due.atMs - b.due.atMs)[0];
  }

  #schedule(): void {
    this.#timer?.clear();
    const next = this.#next();
    if (!next) return;
    const apply = (): void =>
      this.#next() === next ? inBackground(this.holdDuring(() => this.#apply(next))) : this.#schedule();
    this.#timer = this.#clock.after(remainingMs(this.#clock, next.due), apply, BACKGROUND);
  }

  /** The change leaves the record only afterwards, so a crash can repeat a signal or a script, but never loses one. */
  async #apply(change: PendingChange): Promise<void> {
    await this.#target.applyChange((this.#applying = change));
    this.#part.set(this.#all.filter((other) => other !== change));
    // The next step of a hook saves the record again, and reports a failure.
    await this.#record.save().catch(() => undefined);
  }
}
