import { NS_PER_MS } from "@steppe/shared";
import { jobKey } from "@steppe/state";
import { type Allocation, EvalStatus, EvalTrigger, evalTerminal, type Evaluation } from "@steppe/structs";
import { delayedEvaluation } from "../evaluation-rows.js";
import type { EvaluationRun } from "../evaluation-run.js";
import { parseTimestampMs } from "../timestamps.js";

/** Follow-ups that are due within this window share one evaluation. */
const DELAY_WINDOW_MS = 5000;
const POLL_MS = { least: 2048, most: 65_536 };

/** Has the job evaluated at this time, unless that is planned already. No allocation refers to the evaluation. */
export function evaluateAt({ evaluation, context, created, view }: EvaluationRun, atMs: number): void {
  const isForTime = ({ ID, Status, WaitUntil }: Evaluation): boolean =>
    ID !== evaluation.ID && Status === EvalStatus.pending && parseTimestampMs(WaitUntil ?? "") === atMs;
  if (created.some(isForTime)) return;
  if (view.byIndex("evaluations", "byJob", jobKey(evaluation.Namespace, evaluation.JobID)).some(isForTime)) return;
  created.push(delayedEvaluation(evaluation, atMs, EvalTrigger.allocReschedule, context.nowMs, context.random));
}

/**
 * Plans the next look at copies that wait for the health of others without an active deployment, whose watcher would
 * report it. The interval grows with the time since the job's last placement.
 */
export function evaluateAgain(run: EvaluationRun, placesNow: boolean): void {
  const { nowMs } = run.context;
  const placedMs = run.allocs.reduce((last, { CreateTime }) => Math.max(last, CreateTime / NS_PER_MS), 0);
  const delayMs = Math.min(Math.max(placesNow ? 0 : (nowMs - placedMs) / 2, POLL_MS.least), POLL_MS.most);
  // With multiples of a power of two, the evaluations of one period all plan the same one.
  const periodMs = 2 ** Math.floor(Math.log2(delayMs));
  evaluateAt(run, (Math.round(nowMs / periodMs) + 1) * periodMs);
}

/** Creates delayed follow-up evaluations, and records each in its allocations' `FollowupEvalID`. */
export class FollowUps {
  readonly #run: EvaluationRun;
  readonly #waiting: { alloc: Allocation; atMs: number; trigger: string }[] = [];
  readonly #wakeUpsMs = new Set<number>();

  constructor(run: EvaluationRun) {
    this.#run = run;
  }

  /** Requests a follow-up evaluation for an allocation, unless one is already pending. */
  request(alloc: Allocation, atMs: number, trigger: string): void {
    const known = alloc.FollowupEvalID ? this.#run.view.get("evaluations", alloc.FollowupEvalID) : undefined;
    const waits = known !== undefined && !evalTerminal(known) && known.ID !== this.#run.evaluation.ID;
    if (!waits || (trigger === EvalTrigger.maxDisconnectTimeout && known.TriggeredBy !== trigger))
      this.#waiting.push({ alloc, atMs, trigger });
  }

  /** Requests an evaluation for a delayed replacement, and leaves `FollowupEvalID` to the disconnect's timeout. */
  wakeAt(atMs: number): void {
    this.#wakeUpsMs.add(atMs);
  }

  /** Creates one evaluation for each trigger and time window. */
  create(): void {
    const { evaluation, context, created, builder } = this.#run;
    const { nowMs, random } = context;
    for (const atMs of this.#wakeUpsMs) evaluateAt(this.#run, atMs);
    const open = new Map<string, { id: string; untilMs: number }>();
    for (const { alloc, atMs, trigger } of this.#waiting.sort((a, b) => a.atMs - b.atMs)) {
      let followUp = open.get(trigger);
      if (!followUp || atMs > followUp.untilMs) {
        const next = delayedEvaluation(evaluation, atMs, trigger, nowMs, random);
        created.push(next);
        followUp = { id: next.ID, untilMs: atMs + DELAY_WINDOW_MS };
        open.set(trigger, followUp);
      }
      builder.change(alloc, { FollowupEvalID: followUp.id });
    }
  }
}
