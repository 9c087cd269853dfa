import { requiredLogVersion } from "@steppe/peers";
import type { ServerContext } from "@steppe/server-context";
import { errorMessage } from "@steppe/shared";
import type { Change } from "@steppe/state";
import { ALERTS_KEY, type AlertTargets, PROBLEMS_LOG_VERSION } from "@steppe/structs";

import { type LoopQueue, type LoopRun, type Pace, type Reconciler, TICK } from "../loops/leader-loop.js";
import { alertText } from "./alert-message.js";
import { alertTargetsOf, sendAlert, sendHeartbeat } from "./alert-targets.js";
import { afterAlert, awaitsAlert, type RecordChanges } from "./problem-timeline.js";

export const PROBLEM_INTERVAL_MS = 5000;
/** Problems that become due within this time share a message. It is also the pause before a retry. */
export const MESSAGE_INTERVAL_MS = 15_000;
const HEARTBEAT_INTERVAL_MS = 60_000;
const ROWS_PER_COMMAND = 200;

/** Why the last request to each URL has failed. */
export interface AlertFailures {
  webhook?: string | undefined;
  heartbeat?: string | undefined;
}

/** What the loop needs of the list of problems, which is in a package above this one. */
export interface ProblemFinder {
  readonly alertFailures: AlertFailures;
  /** Called at the start and the end of the loop. `observe` gets all changes in between. */
  setLeading(isLeading: boolean): void;
  observe(changes: readonly Change[]): void;
  /** Looks at everything once more, and returns what has to be recorded. */
  review(): Promise<RecordChanges>;
}

type LoopContext = Pick<
  ServerContext,
  "state" | "clock" | "logger" | "propose" | "keyring" | "config" | "sendAlertRequest"
>;

/**
 * Records the problems that last, and sends them to the webhook. An alert is recorded as due before it is sent, and as
 * sent afterwards, so a new leader may repeat a message but loses none.
 */
export class ProblemLoop implements Reconciler {
  readonly name = "problems";
  readonly pace: Pace = { intervalMs: PROBLEM_INTERVAL_MS };
  readonly #context: LoopContext;
  readonly #finder: ProblemFinder;
  /** By the monotonic clock. */
  #nextMessageMs = -Infinity;
  #nextHeartbeatMs = -Infinity;

  constructor(context: LoopContext, finder: ProblemFinder) {
    this.#context = context;
    this.#finder = finder;
  }

  start(queue: LoopQueue): void {
    this.#finder.setLeading(true);
    this.#forgetAttempts();
    queue.enqueue(TICK);
  }

  stop(): void {
    this.#finder.setLeading(false);
    this.#forgetAttempts();
  }

  observe(changes: readonly Change[]): void {
    this.#finder.observe(changes);
    if (changes.some(({ table }) => table === "alerts")) this.#forgetAttempts();
  }

  async reconcile(_keys: readonly string[], { signal }: LoopRun): Promise<void> {
    const changes = await this.#finder.review();
    if (requiredLogVersion(this.#context.state) < PROBLEMS_LOG_VERSION) return;
    await this.#write(changes, signal);
    const targets = signal.aborted ? undefined : this.#targets();
    if (targets) await Promise.all([this.#sendDue(targets, signal), this.#beat(targets, signal)]);
  }

  #forgetAttempts(): void {
    Object.assign(this.#finder.alertFailures, { webhook: undefined, heartbeat: undefined });
    this.#nextMessageMs = this.#nextHeartbeatMs = -Infinity;
  }

  #targets(): AlertTargets | undefined {
    const { state } = this.#context;
    if (!state.get("alerts", ALERTS_KEY)) return undefined;
    try {
      return alertTargetsOf(this.#context);
    } catch {
      this.#noteFailure("webhook", "the root key that encrypts the webhook's URL is lost");
      return undefined;
    }
  }

  async #sendDue(targets: AlertTargets, signal: AbortSignal): Promise<void> {
    const { state, clock, config } = this.#context;
    const due = [...state.scan("problems")].filter(awaitsAlert);
    if (due.length === 0) return this.#noteFailure("webhook", undefined);
    if (clock.monotonicMs() < this.#nextMessageMs) return;
    this.#nextMessageMs = clock.monotonicMs() + MESSAGE_INTERVAL_MS;
    const text = alertText(config, due);
    const failure = await sendAlert(this.#context, targets, text, signal).then(() => undefined, errorMessage);
    if (signal.aborted) return;
    this.#noteFailure("webhook", failure);
    if (failure === undefined) await this.#write(afterAlert(due, clock.nowMs()), signal);
  }

  /** The heartbeat says that alerts work. It stops while the webhook fails, which nothing else could report. */
  async #beat(targets: AlertTargets, signal: AbortSignal): Promise<void> {
    const { clock } = this.#context;
    if (targets.Heartbeat === "" || this.#finder.alertFailures.webhook !== undefined) return;
    if (clock.monotonicMs() < this.#nextHeartbeatMs) return;
    // Half a run's interval earlier, so that timers that are slightly early do not add a whole one.
    const earliestMs = clock.monotonicMs() - PROBLEM_INTERVAL_MS / 2;
    const failure = await sendHeartbeat(this.#context, targets, signal).then(() => undefined, errorMessage);
    if (signal.aborted) return;
    this.#nextHeartbeatMs = earliestMs + (failure === undefined ? HEARTBEAT_INTERVAL_MS : MESSAGE_INTERVAL_MS);
    this.#noteFailure("heartbeat", failure);
  }

  #noteFailure(target: keyof AlertFailures, failure: string | undefined): void {
    const failures = this.#finder.alertFailures;
    if (failure !== undefined && failure !== failures[target]) this.#context.logger.warn(`alerts: ${failure}`);
    failures[target] = failure;
  }

  async #write({ records, removed }: RecordChanges, signal: AbortSignal): Promise<void> {
    for (let at = 0; at < Math.max(records.length, removed.length) && !signal.aborted; at += ROWS_PER_COMMAND) {
      const part = <Row>(rows: Row[]): Row[] => rows.slice(at, at + ROWS_PER_COMMAND);
      await this.#context.propose("problemsUpdate", { records: part(records), removed: part(removed) });
    }
  }
}
