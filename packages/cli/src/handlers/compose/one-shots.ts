// The services that run once for each change, such as migrations. Their finished batch jobs are the record of that.
import { type OneShot, REVISION_META } from "@steppe/compose";
import { errorMessage, StatusError, systemClock } from "@steppe/shared";
import { hasSucceeded, type Job, runOutcome } from "@steppe/structs";

import { nowText } from "../../formatting.js";
import type { Invocation } from "../../invocation.js";
import { jobCommand } from "../../objects/project-jobs.js";
import { readThroughOutage } from "../../outage.js";
import { printLastOutput } from "../../waiting/verdict.js";
import { wait, waitingFor } from "../../waiting/wait.js";
import { type AllocationRow, PLACEMENT_PATIENCE_MS, Progress } from "./progress.js";

/** The key in `meta` that makes a new version of a job that has failed. */
const ATTEMPT_META = "compose_attempt";
/** The servers never collect a job with a tagged version, nor the allocations that show its outcome. */
const TAG = "compose";
/** A service that nothing awaits may be meant to run for long. */
const UNAWAITED_PATIENCE_MS = 30_000;
const START_PATIENCE_MS = 600_000;

export interface LastRun {
  /** `due`: it has to be registered, because it is new, has changed, has failed or was stopped. */
  readonly status: "complete" | "running" | "due";
  readonly job: Job | undefined;
  readonly allocations: readonly AllocationRow[];
}

export async function lastRunOf(invocation: Invocation, { job: wanted }: OneShot): Promise<LastRun> {
  const { api } = invocation;
  const id = wanted.ID;
  const job = await readThroughOutage(invocation, () => api.find("getJob", { id }));
  if (job === undefined) return { status: "due", job, allocations: [] };
  const all = await readThroughOutage(invocation, () => api.request("listJobAllocations", { id }));
  const allocations = all
    .filter(({ JobVersion }) => JobVersion === job.Version)
    .sort((a, b) => a.CreateIndex - b.CreateIndex);
  if (job.Stop || job.Meta?.[REVISION_META] !== wanted.Meta[REVISION_META]) return { status: "due", job, allocations };
  if (runOutcome(job, allocations).status === "complete") return { status: "complete", job, allocations };
  return { status: job.Status === "dead" ? "due" : "running", job, allocations };
}

/** The job to register after `last`. An unchanged one would not run again. */
export function nextAttempt({ job }: OneShot, last: LastRun): OneShot["job"] {
  if (last.job?.Meta?.[REVISION_META] !== job.Meta[REVISION_META]) return job;
  const attempt = Number(last.job?.Meta?.[ATTEMPT_META] ?? 1) + (last.status === "due" ? 1 : 0);
  return attempt === 1 ? job : { ...job, Meta: { ...job.Meta, [ATTEMPT_META]: String(attempt) } };
}

/** A new version, or a new version of its database, would stop a migration in the middle. */
export async function awaitEarlierRun(invocation: Invocation, oneShot: OneShot): Promise<void> {
  const progress = new Progress(invocation);
  const { ID } = oneShot.job;
  if (!oneShot.mustComplete) return;
  await wait(invocation, async () => {
    const { status, job, allocations } = await lastRunOf(invocation, oneShot);
    if (status !== "due" || job?.Stop || !allocations.some(({ ClientStatus }) => ClientStatus === "running"))
      return undefined;
    progress.show(
      ID,
      `Waiting for the earlier run of ${oneShot.service}. ${jobCommand(invocation.api, "stop", ID)} ends it`,
    );
    return waitingFor();
  });
}

/** Moves the tag to the job's current version. */
export async function keepFromCollection(invocation: Invocation, id: string): Promise<void> {
  const { api } = invocation;
  const [current, ...earlier] = (await api.request("listJobVersions", { id })).Versions ?? [];
  if (!current || current.VersionTag) return;
  try {
    if (earlier.some(({ VersionTag }) => VersionTag?.Name === TAG))
      await api.request("untagJobVersion", { id, name: TAG });
    const Description = "Keeps the record that this has run";
    await api.request("tagJobVersion", { id, name: TAG, body: { Version: current.Version, Description } });
  } catch (error) {
    if (!(error instanceof StatusError) || error.statusCode !== 403) throw error;
    invocation.note(`Warning: "${id}" will run again once it has been garbage-collected: ${errorMessage(error)}`);
  }
}

/** Resolves with the exit code: 1 for a failure, and 2 if it finds no node. */
export function followRun(invocation: Invocation, oneShot: OneShot): Promise<number> {
  const { out, flags } = invocation;
  const { service, mustComplete, isBeforeRelease } = oneShot;
  const { ID } = oneShot.job;
  const progress = new Progress(invocation);
  const end = (code: number, text: string): number => {
    out.line(`==> ${nowText()}: ${service} ${text}`);
    return code;
  };
  const beganMs = systemClock.monotonicMs();
  let [placedMs, pendingMs] = [beganMs, beganMs];
  return wait(invocation, async () => {
    const { status, allocations } = await lastRunOf(invocation, oneShot);
    if (status === "complete") return end(0, "is complete");
    if (allocations.some(({ ClientStatus }) => ClientStatus === "running")) progress.show(ID, `${service}: running`);
    for (const allocation of allocations) progress.showEvents(allocation);
    if (status === "due") {
      for (const allocation of allocations.filter((each) => !hasSucceeded(each)).slice(0, 1))
        await printLastOutput(invocation, allocation);
      const outcome = isBeforeRelease ? ", so what waits for it was not released" : "";
      return end(
        1,
        `has failed or was stopped${outcome}. Correct the file or the cause, and run the same command again`,
      );
    }
    const nowMs = systemClock.monotonicMs();
    if (allocations.every(({ ClientStatus }) => ClientStatus !== "running")) pendingMs = nowMs;
    if (!mustComplete && !flags.switch("wait") && nowMs - pendingMs > UNAWAITED_PATIENCE_MS)
      return end(0, `still runs. ${jobCommand(invocation.api, "logs", ID)} shows its output`);
    if (!(await progress.showObstacles(ID))) placedMs = nowMs;
    if (nowMs - placedMs > PLACEMENT_PATIENCE_MS || (allocations.length === 0 && nowMs - beganMs > START_PATIENCE_MS))
      return end(2, `cannot start yet. See ${jobCommand(invocation.api, "why", ID)}, and run the same command again`);
    return waitingFor();
  });
}
