import { NS_PER_MS, parseTimestampMs, timestampNs } from "@steppe/shared";
import { jobKeyOf } from "@steppe/state";
import {
  type Allocation,
  AllocClientStatus,
  clientTerminal,
  EvalStatus,
  EvalTrigger,
  type Evaluation,
  isUnreachableNode,
  serverTerminal,
} from "@steppe/structs";
import { delayedEvaluation } from "../evaluation-rows.js";
import type { EvaluationRun } from "../evaluation-run.js";

/** Follow-ups that are due within this window share one evaluation. */
const DELAY_WINDOW_MS = 5000;
const POLL_MS = { least: 2048, most: 65_536 };

/** Has the job evaluated at this time, unless that is planned already. No allocation refers to the evaluation. */
export function evaluateAt(run: EvaluationRun, atMs: number, trigger: string = EvalTrigger.allocReschedule): void {
  const { evaluation, context, created, view } = run;
  const isForTime = ({ ID, Status, WaitUntil }: Evaluation): boolean =>
    ID !== evaluation.ID && Status === EvalStatus.pending && parseTimestampMs(WaitUntil ?? "") === atMs;
  if (created.some(isForTime)) return;
  if (view.byIndex("evaluations", "byJob", jobKeyOf(evaluation)).some(isForTime)) return;
  created.push(delayedEvaluation(evaluation, atMs, trigger, context.nowMs, context.random));
}

/**
 * Plans the next look at copies that wait for the health of others without an active deployment, whose watcher would
 * report it. The interval grows with the time since the job's last placement.
 */
export function evaluateAgain(run: EvaluationRun, placesNow: boolean): void {
  const { nowMs } = run.context;
  const placedMs = run.allocs.reduce((last, { CreateTime }) => Math.max(last, CreateTime / NS_PER_MS), 0);
  const delayMs = Math.min(Math.max(placesNow ? 0 : (nowMs - placedMs) / 2, POLL_MS.least), POLL_MS.most);
  evaluateAfterAbout(run, delayMs);
}

/** For a delay that grows. With multiples of a power of two, the evaluations of one period all plan the same one. */
export function evaluateAfterAbout(run: EvaluationRun, delayMs: number, trigger?: string): void {
  evaluateInNextPeriod(run, 2 ** Math.floor(Math.log2(delayMs)), trigger);
}

/** Has the job evaluated at a multiple of `periodMs`, between half a period and one and a half from now. */
export function evaluateInNextPeriod(run: EvaluationRun, periodMs: number, trigger?: string): void {
  evaluateAt(run, (Math.round(run.context.nowMs / periodMs) + 1) * periodMs, trigger);
}

/** A timer whose nodes have returned would keep a finished job `pending` until it is due. */
export function cancelOutageTimers({ allocs, view, evaluation, context, created }: EvaluationRun): void {
  const isAway = (alloc: Allocation): boolean => {
    const node = view.get("nodes", alloc.NodeID);
    return !clientTerminal(alloc) && node !== undefined && isUnreachableNode(node);
  };
  const withTimer = allocs.filter(({ FollowupEvalID }) => FollowupEvalID);
  for (const [id, users] of Map.groupBy(withTimer, ({ FollowupEvalID = "" }) => FollowupEvalID)) {
    const timer = view.get("evaluations", id);
    if (timer?.Status !== EvalStatus.pending || id === evaluation.ID) continue;
    if (users.some((alloc) => isAway(alloc) || waitsFor(timer, alloc))) continue;
    const [StatusDescription, ModifyTime] = ["canceled because no allocation waits for it", timestampNs(context.nowMs)];
    created.push({ ...timer, Status: EvalStatus.canceled, StatusDescription, ModifyTime });
  }
}

function waitsFor({ TriggeredBy }: Evaluation, alloc: Allocation): boolean {
  const { unknown, failed, lost } = AllocClientStatus;
  return TriggeredBy === EvalTrigger.maxDisconnectTimeout
    ? alloc.ClientStatus === unknown && !serverTerminal(alloc)
    : alloc.ClientStatus === failed || alloc.ClientStatus === lost;
}

/** Creates delayed follow-up evaluations, and records each in its allocations' `FollowupEvalID`. */
export class FollowUps {
  readonly #run: EvaluationRun;
  readonly #waiting: { alloc: Allocation; atMs: number; trigger: string }[] = [];
  readonly #wakeUpsMs = new Set<number>();

  constructor(run: EvaluationRun) {
    this.#run = run;
  }

  /** Requests a follow-up evaluation for an allocation, unless a pending one comes in time. */
  request(alloc: Allocation, atMs: number, trigger: string): void {
    const { view, evaluation, context } = this.#run;
    const known = view.get("evaluations", alloc.FollowupEvalID ?? "");
    const isPending =
      known?.Status === EvalStatus.pending && known.ID !== evaluation.ID && known.TriggeredBy === trigger;
    const knownMs = parseTimestampMs(known?.WaitUntil ?? "") ?? 0;
    // One that is due may never run: the broker drops it in favour of this evaluation.
    const comesInTime = knownMs > context.nowMs && knownMs <= atMs + DELAY_WINDOW_MS;
    if (!isPending || !comesInTime) this.#waiting.push({ alloc, atMs, trigger });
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
