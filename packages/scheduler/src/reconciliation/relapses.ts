// A copy gets its verdict once. The servers judge and revert a Compose release only while its deployment runs, so that
// deployment waits until a new copy that has crashed since its verdict has recovered.
import { NS_PER_MS } from "@steppe/shared";
import {
  type Allocation,
  findGroup,
  type Job,
  PresentHealth,
  reportedHealth,
  restartAfterVerdictMs,
  terminalStatus,
} from "@steppe/structs";

/** Counts from the crash, so it includes the next start. The release's rules then ask for 30 healthy seconds. */
const RECOVERY_MS = 45_000;
const POLL_MS = 8192;
/** Counts from the copy's `healthy_deadline`. It limits the wait for a copy that the release does not judge. */
const WAIT_MS_MAX = 300_000;

/** The time at which to look again, if the version's deployment must not succeed yet. */
export function recoveryEndMs(job: Job, allocs: readonly Allocation[], nowMs: number): number | undefined {
  if (!job.ComposeRelease) return undefined;
  const endMs = allocs
    .filter((alloc) => alloc.CreateIndex > job.JobModifyIndex && !terminalStatus(alloc))
    .reduce((latest, alloc) => Math.max(latest, ownEndMs(job, alloc, nowMs)), 0);
  return endMs > nowMs ? endMs : undefined;
}

function ownEndMs(job: Job, alloc: Allocation, nowMs: number): number {
  const restartMs = restartAfterVerdictMs(alloc);
  if (restartMs === undefined) return 0;
  const { MinHealthyTime = 0, HealthyDeadline = 0 } = findGroup(job, alloc.TaskGroup)?.Update ?? {};
  const endMs = Math.ceil(restartMs + RECOVERY_MS + MinHealthyTime / NS_PER_MS);
  const limitMs = Math.ceil((alloc.CreateTime + HealthyDeadline) / NS_PER_MS + WAIT_MS_MAX);
  const isStillDown = endMs <= nowMs && reportedHealth(alloc) !== PresentHealth.healthy;
  // With multiples of the period, all evaluations in it plan the same one.
  const pollMs = (Math.floor(nowMs / POLL_MS) + 1) * POLL_MS;
  return Math.min(isStillDown ? pollMs : endMs, limitMs);
}
