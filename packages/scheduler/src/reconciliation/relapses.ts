// A copy gets its verdict once. The servers judge and revert a Compose release only while its deployment runs, so that
// deployment waits until a new copy that has crashed since its verdict has recovered.
import { NS_PER_MS, parseTimestampMs } from "@steppe/shared";
import { deploymentOf, type ReadView } from "@steppe/state";
import {
  type Allocation,
  DeploymentStatus,
  findGroup,
  type Job,
  PresentHealth,
  PROJECT_META,
  reportedHealth,
  restartAfterVerdictMs,
  restartsOf,
  terminalStatus,
} from "@steppe/structs";

import { earlierVersions } from "./job-versions.js";
import { needsReplacement } from "./task-changes.js";

/** Counts from the crash, so it includes the next start. The release's rules then ask for 30 healthy seconds. */
const RECOVERY_MS = 45_000;
const POLL_MS = 8192;
/** Counts from the copy's `healthy_deadline`. It limits the wait for a copy that the release does not judge. */
const WAIT_MS_MAX = 300_000;

/** The time from which a copy has to prove that it stays up. Undefined if it need not. */
type ProofStart = (alloc: Allocation) => number | undefined;

/** The time at which to look again, if the version's deployment must not succeed yet. */
export function recoveryEndMs(
  view: ReadView,
  job: Job,
  allocs: readonly Allocation[],
  nowMs: number,
): number | undefined {
  const proofStartMs = job.ComposeRelease ? inRelease(job) : afterFailedRelease(view, job, allocs);
  if (!proofStartMs) return undefined;
  const endMs = allocs
    .filter((alloc) => !terminalStatus(alloc))
    .reduce((latest, alloc) => Math.max(latest, ownEndMs(job, alloc, proofStartMs(alloc), nowMs)), 0);
  return endMs > nowMs ? endMs : undefined;
}

const inRelease =
  (job: Job): ProofStart =>
  (alloc) =>
    alloc.CreateIndex > job.JobModifyIndex ? restartAfterVerdictMs(alloc) : undefined;

/** A service that has crashed in the failed release can keep that version, or get it again. It is still in doubt. */
function afterFailedRelease(view: ReadView, job: Job, allocs: readonly Allocation[]): ProofStart | undefined {
  if (job.Meta?.[PROJECT_META] === undefined) return undefined;
  const release = earlierVersions(view, job).findLast(({ ComposeRelease }) => ComposeRelease);
  if (!release || deploymentOf(view, release)?.Status !== DeploymentStatus.failed) return undefined;
  const hasFailedVersion = (alloc: Allocation): boolean =>
    alloc.CreateIndex > release.JobModifyIndex && !needsReplacement(release, alloc.Job, alloc.TaskGroup);
  // An update in place removes a copy's verdict.
  const hasCrashed = (alloc: Allocation): boolean =>
    alloc.CreateIndex < job.JobModifyIndex && !terminalStatus(alloc)
      ? restartsOf(alloc) > 0
      : restartAfterVerdictMs(alloc) !== undefined;
  const crashed = new Set(allocs.filter((one) => hasCrashed(one) && hasFailedVersion(one)).map((one) => one.TaskGroup));
  return (alloc) => (crashed.has(alloc.TaskGroup) && hasFailedVersion(alloc) ? lastStartMs(alloc) : undefined);
}

const lastStartMs = ({ TaskStates }: Allocation): number =>
  Object.values(TaskStates ?? {})
    .flatMap(({ StartedAt, LastRestart }) => [StartedAt, LastRestart])
    .reduce((latest, time) => Math.max(latest, parseTimestampMs(time ?? "") ?? 0), 0);

function ownEndMs(job: Job, alloc: Allocation, restartMs: number | undefined, nowMs: number): number {
  if (restartMs === undefined) return 0;
  const { MinHealthyTime = 0, HealthyDeadline = 0 } = findGroup(job, alloc.TaskGroup)?.Update ?? {};
  const endMs = Math.ceil(restartMs + RECOVERY_MS + MinHealthyTime / NS_PER_MS);
  const limitMs = Math.ceil((alloc.CreateTime + HealthyDeadline) / NS_PER_MS + WAIT_MS_MAX);
  const isStillDown = endMs <= nowMs && reportedHealth(alloc) !== PresentHealth.healthy;
  // With multiples of the period, all evaluations in it plan the same one.
  const pollMs = (Math.floor(nowMs / POLL_MS) + 1) * POLL_MS;
  return Math.min(isStillDown ? pollMs : endMs, limitMs);
}
