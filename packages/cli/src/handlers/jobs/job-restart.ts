import type { RowOf } from "@steppe/api";
import { errorMessage, NS_PER_MS, parseDuration, sleep, StatusError, systemClock } from "@steppe/shared";
import type { Allocation, Job } from "@steppe/structs";
import {
  type AllocationFacts,
  failureReason,
  restartObstacle,
  restartOrder,
  restartStage,
} from "@steppe/structs/outcomes";
import { AllocClientStatus, serverTerminal } from "@steppe/structs/status";

import { errors } from "../../errors.js";
import { idText } from "../../formatting.js";
import type { Invocation } from "../../invocation.js";
import { prompt, askForConfirmation } from "../../objects/confirmation.js";
import { targetJob } from "../../objects/target.js";
import { isOutage, readThroughOutage } from "../../outage.js";
import { byId } from "../../request.js";
import { judgeRestartedImages } from "../../waiting/images.js";
import { awaitReplacement } from "../../waiting/replacement.js";
import { judgeUnreachable } from "../../waiting/unreachable.js";
import {
  commandFor,
  DONE,
  EXIT,
  failed,
  PATIENCE_MS,
  report,
  unfinished,
  type Verdict,
  worseCode,
} from "../../waiting/verdict.js";
import { wait, waitingFor } from "../../waiting/wait.js";
import { statusOf } from "./copy-status.js";

type AllocationRow = RowOf<"listJobAllocations">;

/** How long a node may take to show a request whose response was lost. */
const REQUEST_SEEN_MS = 60_000;
const CRASHES_MAX = 3;
/** A task may crash for a while because a service that it needs is restarting too. */
const CRASH_PATIENCE_MS = 45_000;

export const restartJob = async (invocation: Invocation): Promise<number> => (await restartCopies(invocation)).code;

interface RestartOutcome {
  readonly code: number;
  /** All copies have restarted and serve. The code is still 1 if one of them has not got its image. */
  readonly isComplete?: boolean;
}

/**
 * Restarts the job's allocations in batches, in place or by rescheduling. A batch must be healthy again before the next
 * one starts. The servers hold back each restart until the group can spare the copy, unless the operator has chosen
 * batches above `max_parallel`.
 */
export async function restartCopies(invocation: Invocation): Promise<RestartOutcome> {
  const { api, out, verbose, flags } = invocation;
  const onError = flags.text("on-error") ?? "ask";
  if (!["ask", "fail"].includes(onError))
    throw errors.flagValue({ flag: "on-error", expected: "ask or fail", value: onError });
  const pause = pauseOf(invocation);
  const name = await targetJob(invocation, invocation.arg(0));
  const job = await api.request("getJob", byId(name));
  if (flags.switch("reschedule") && job.Type === "sysbatch")
    throw errors.invalid({ reason: "a sysbatch allocation that stops is not replaced: leave out -reschedule" });
  const isChosen = choiceOf(invocation, job);
  const all = await api.request("listJobAllocations", byId(name));
  const running = restartOrder(job, all.filter(isChosen));
  if (running.length === 0)
    return { code: await report(invocation, nothingToRestart(invocation, job, all.filter(isChosen))) };
  const size = batchSize(flags.text("batch-size") ?? "1", running.length);
  const refusal = refusalOf(job, all, running, size);
  if (refusal) return { code: await report(invocation, refusal) };
  if (!(await askForConfirmation(invocation, `Restart ${running.length} allocation(s) of the job "${name.ID}"?`)))
    return { code: EXIT.failed };
  const canPrompt = onError === "ask" && !flags.switch("yes") && process.stdin.isTTY === true;
  let [code, restarted]: [number, number] = [EXIT.done, 0];
  for (let at = 0; at < running.length; at += size) {
    const batch = running.slice(at, at + size);
    out.line(`==> Restarting ${batch.map((one) => idText(one.ID, verbose)).join(", ")}`);
    const verdicts = await Promise.all(batch.map((one) => restartOne(invocation, job, one, batch)));
    for (const verdict of verdicts) code = worseCode(code, await report(invocation, verdict));
    const done = verdicts.filter((verdict) => verdict === DONE || verdict.isServing).length;
    restarted += done;
    if (at + size >= running.length) break;
    if (done < batch.length && !(canPrompt && (await prompt("Continue with the others?")))) break;
    if (!(await pause())) break;
  }
  if (restarted === running.length) {
    out.line(`==> ${restarted} allocation(s) of "${name.ID}" restarted`);
    const unknown = await report(invocation, judgeUnknown(all.filter(isChosen)));
    return { code: worseCode(code, unknown), isComplete: unknown === EXIT.done };
  }
  const rest = `${running.length - restarted} of ${running.length} allocation(s)`;
  invocation.note(`${rest} of "${name.ID}" were not restarted, or are not healthy`);
  return { code: code || EXIT.failed };
}

/** A copy on a disconnected node was left out, and can return as it is. */
function judgeUnknown(chosen: readonly AllocationRow[]): Verdict {
  const unknown = chosen.filter((one) => one.ClientStatus === AllocClientStatus.unknown && !serverTerminal(one));
  return judgeUnreachable(unknown, `${unknown.length} allocation(s) were not restarted`) ?? DONE;
}

/** Selects the allocations that `-group` and `-task` mean. */
function choiceOf({ flags }: Invocation, job: Job): (alloc: AllocationRow) => boolean {
  const [groups, task] = [flags.list("group"), flags.text("task")];
  const unknown = groups.find((group) => !job.TaskGroups.some(({ Name }) => Name === group));
  if (unknown !== undefined) throw errors.invalid({ reason: `the job "${job.ID}" has no group "${unknown}"` });
  const isNamed = (group: string): boolean => groups.length === 0 || groups.includes(group);
  if (!task) return ({ TaskGroup }) => isNamed(TaskGroup);
  const having = job.TaskGroups.filter(({ Name, Tasks }) => isNamed(Name) && Tasks.some((one) => one.Name === task));
  const where = groups.length > 0 ? " in these groups" : "";
  if (having.length === 0) throw errors.invalid({ reason: `the job "${job.ID}" has no task "${task}"${where}` });
  return ({ TaskGroup }) => having.some(({ Name }) => Name === TaskGroup);
}

function nothingToRestart({ flags }: Invocation, job: Job, chosen: readonly AllocationRow[]): Verdict {
  const task = flags.text("task");
  const names = task ? [task] : flags.list("group");
  const text = `Job "${job.ID}" has no running allocation${names.length > 0 ? ` of ${names.join(", ")}` : ""} to restart`;
  if (job.Stop) return failed(text, `To start it, run ${commandFor("start", job)}`);
  const current = chosen.filter((one) => !serverTerminal(one) && !one.NextAllocation);
  if (current.some(({ ClientStatus }) => ClientStatus === "failed"))
    return failed(text, `To start it, run ${commandFor("eval -force-reschedule", job)}`);
  const crashed = current.flatMap(crashedTasksOf).find((name) => !task || name === task);
  if (crashed !== undefined) {
    const logs = commandFor(`logs -task ${crashed}`, job);
    return failed(text, `${crashed} has crashed, and its node starts it again by itself. See why with ${logs}`);
  }
  const [group] = job.TaskGroups.filter(({ Name, Tasks }) =>
    task ? Tasks.some((one) => one.Name === task) : names.includes(Name),
  );
  if (group?.Count === 0) return failed(text, `To start it, run ${commandFor("scale", job, group.Name, "1")}`);
  return failed(text, `See why with ${commandFor("why", job)}`);
}

/** The allocation's tasks that wait for a restart after an exit with an error. */
const crashedTasksOf = (row: AllocationRow): string[] =>
  Object.keys(row.TaskStates ?? {}).filter((task) => {
    const { State, ExitCode } = statusOf(row, task);
    return State === "restarting" && ExitCode !== 0;
  });

function refusalOf(
  job: Job,
  all: readonly AllocationRow[],
  running: readonly AllocationRow[],
  size: number,
): Verdict | undefined {
  const limited = job.TaskGroups.filter(
    ({ Name, Update }) => size <= (Update?.MaxParallel || 1) && running.some(({ TaskGroup }) => TaskGroup === Name),
  );
  const [broken] = job.Type === "service" ? limited.flatMap((group) => restartObstacle(group, all) ?? []) : [];
  if (!broken) return undefined;
  const text = `Nothing was restarted, because ${broken.Name} has failed: ${failureReason(broken)}`;
  return failed(text, `First replace it with ${commandFor("eval -force-reschedule", job)}`, broken);
}

/** Parses a count or a percentage such as `25%`. */
function batchSize(text: string, total: number): number {
  const match = /^(\d+)(%?)$/.exec(text);
  const number = Number(match?.[1]);
  if (match === null || number < 1 || (match[2] === "%" && number > 100))
    throw errors.flagValue({ flag: "batch-size", expected: "a number or a percentage such as 25%", value: text });
  return match[2] === "%" ? Math.max(1, Math.floor((total * number) / 100)) : number;
}

/** Returns the step between two batches: a wait or a prompt. The step returns false to cancel the restart. */
function pauseOf({ flags }: Invocation): () => Promise<boolean> {
  if (flags.text("batch-wait") === "ask") return () => prompt("Continue with the next batch?");
  const text = flags.text("batch-wait") ?? "0s";
  const waitNs = parseDuration(text);
  if (waitNs === undefined)
    throw errors.flagValue({ flag: "batch-wait", expected: "a duration such as 30s, or ask", value: text });
  const waitMs = waitNs / NS_PER_MS;
  return async () => {
    if (waitMs > 0) await sleep(systemClock, waitMs);
    return true;
  };
}

interface Restart {
  readonly job: Job;
  readonly before: Allocation;
  /** The servers decide when the group can spare the copy. */
  readonly isRolling: boolean;
  readonly healthyWithinMs: number;
}

async function restartOne(
  invocation: Invocation,
  job: Job,
  { ID: id, Name, TaskGroup }: AllocationFacts,
  batch: readonly AllocationFacts[],
): Promise<Verdict> {
  const update = job.TaskGroups.find((group) => group.Name === TaskGroup)?.Update;
  const isRolling = batch.filter((one) => one.TaskGroup === TaskGroup).length <= (update?.MaxParallel || 1);
  const healthyWithinMs = (update?.HealthyDeadline ?? 0) / NS_PER_MS || PATIENCE_MS;
  try {
    const before = await readThroughOutage(invocation, () => invocation.api.request("getAllocation", { id }));
    const restart = { job, before, isRolling, healthyWithinMs };
    if (before.DesiredStatus !== "run") return await awaitNewCopy(invocation, restart);
    return await (invocation.flags.switch("reschedule") ? replace : restartInPlace)(invocation, restart);
  } catch (error) {
    if (!(error instanceof StatusError)) throw error;
    return failed(`${Name} was not restarted: ${errorMessage(error)}`, `See ${commandFor("status", job)}`);
  }
}

const awaitNewCopy = (invocation: Invocation, { job, before, healthyWithinMs }: Restart): Promise<Verdict> =>
  awaitReplacement(invocation, job, before.ID, healthyWithinMs, (next) => judgeRestartedImages(job, next));

const budgetText = ({ Name }: Allocation): string => `the group to have enough healthy copies to spare ${Name}`;

/** How long a restarted allocation may take to be healthy. One that keeps crashing does not get its whole deadline. */
export function healthPatienceMs(before: Allocation, now: Allocation, healthyWithinMs: number): number {
  // One of a task's restarts is the requested one.
  const keepsCrashing = Object.entries(now.TaskStates ?? {}).some(
    ([task, { Restarts }]) => Restarts - (before.TaskStates?.[task]?.Restarts ?? 0) > CRASHES_MAX,
  );
  return keepsCrashing ? Math.min(CRASH_PATIENCE_MS, healthyWithinMs) : healthyWithinMs;
}

async function restartInPlace(invocation: Invocation, restart: Restart): Promise<Verdict> {
  const { api, flags } = invocation;
  const { job, before, isRolling, healthyWithinMs } = restart;
  const { ID: id, Name } = before;
  const task = flags.text("task");
  const body = { TaskName: task ?? "", AllTasks: flags.switch("all-tasks"), Rolling: isRolling };
  const why = `See why with ${commandFor("why", job)}`;
  // The job's health may describe another group, which says nothing about this restart.
  const cause = job.TaskGroups.length === 1 ? job : undefined;
  await sendOnce(invocation, () => api.request("restartAllocation", { id, body }));
  const verdict = await wait(invocation, async (state) => {
    const now = await state.watch("getAllocation", { id });
    if (now.ClientStatus === AllocClientStatus.unknown && !serverTerminal(now))
      return judgeUnreachable([now], "It is unknown whether it was restarted");
    const unhealthy = (): Verdict =>
      failed(`${Name} is not healthy after its restart: ${failureReason(now)}`, why, now);
    const within = (ms: number, what: string, otherwise: () => Verdict) =>
      state.hasWaitedFor(what, ms) ? otherwise() : waitingFor(what, cause);
    switch (restartStage(before, now, task)) {
      case "unseen":
        return within(REQUEST_SEEN_MS, `node ${now.NodeName} to report the restart of ${Name}`, () =>
          failed(`It is unknown whether ${Name} was restarted`, `See \`steppe alloc status ${idText(id, false)}\``),
        );
      case "queued":
        return within(PATIENCE_MS, budgetText(now), () =>
          unfinished(`${Name} restarts when its group can spare it. Too many copies are unavailable now`, why),
        );
      case "stopping":
        return waitingFor(`${Name} to stop`);
      case "starting":
        return within(healthPatienceMs(before, now, healthyWithinMs), `${Name} to be healthy`, unhealthy);
      case "failed":
        return unhealthy();
      case "done":
        return judgeRestartedImages(job, now, before);
      case "replaced":
        return undefined;
    }
  });
  return verdict ?? awaitNewCopy(invocation, restart);
}

/** A restart must not happen twice. So the write is repeated only after a refused connection, which sends nothing. */
async function sendOnce(invocation: Invocation, write: () => Promise<unknown>): Promise<void> {
  const refusal = await readThroughOutage(invocation, async () => {
    try {
      await write();
    } catch (error) {
      if (error instanceof StatusError) return error;
      // After any other outage, the allocation has to show whether the request has arrived.
      if (!isOutage(error) || (error as { cause?: { code?: string } }).cause?.code === "ECONNREFUSED") throw error;
    }
    return undefined;
  });
  if (refusal) throw refusal;
}

async function replace(invocation: Invocation, restart: Restart): Promise<Verdict> {
  const { api, flags } = invocation;
  const { job, before, isRolling } = restart;
  const query = { no_shutdown_delay: flags.switch("no-shutdown-delay") || undefined, rolling: isRolling || undefined };
  // To stop an allocation twice does no harm.
  const isStopped = await wait(invocation, (state) =>
    api.request("stopAllocation", { id: before.ID, query }).then(
      () => true,
      (error: unknown) => {
        if (!(error instanceof StatusError) || error.statusCode !== 409) throw error;
        return state.hasLasted(PATIENCE_MS) ? false : waitingFor(budgetText(before), job);
      },
    ),
  );
  if (isStopped) return awaitNewCopy(invocation, restart);
  return failed(`${before.Name} was not stopped: its group cannot spare it`, `See why with ${commandFor("why", job)}`);
}
