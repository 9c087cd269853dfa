// A rolling restart, in the steps of `steppe job restart`. The page requests one restart after the other,
// and the servers hold each back until its group can spare the copy.
import { pause, systemClock } from "@steppe/shared/clock";
import type { AllocListStub, Allocation, Job } from "@steppe/structs";
import {
  failureReason,
  isServing,
  outdatedRestartReason,
  restartObstacle,
  restartOrder,
  type RestartStage,
  restartStage,
} from "@steppe/structs/outcomes";
import { terminalStatus } from "@steppe/structs/status";

import { failureOf, isTransient, RequestError } from "./failure.js";
import { jobPath } from "./job-requests.js";
import { request } from "./request.js";

/** A blocking query would hold one of the browser's six connections. */
const POLL_MS = 500;

export interface RestartProgress {
  readonly done: number;
  readonly total: number;
  /** What the restart waits for. */
  readonly current: string;
}

const STAGE_TEXTS: Readonly<Partial<Record<RestartStage, string>>> = {
  queued: "waits until its group can spare it",
  starting: "is starting, and is not healthy yet",
  replaced: "is being replaced",
};

/**
 * Restarts the running allocations one by one, until the signal aborts.
 * @throws for the first that is not healthy, and in the end for one that has started with an older image
 */
export async function restartJob(
  job: Job,
  onProgress: (progress: RestartProgress) => void,
  signal: AbortSignal,
): Promise<void> {
  const all = await request<AllocListStub[]>(jobPath({ id: job.ID, namespace: job.Namespace }, "/allocations"));
  const running = restartOrder(job, all);
  if (running.length === 0) throw new RequestError(400, "The job has no running allocation");
  const [broken] = job.Type === "service" ? job.TaskGroups.flatMap((group) => restartObstacle(group, all) ?? []) : [];
  if (broken) throw new RequestError(400, `${broken.Name} has failed. First replace it with "Try again"`);
  let outdated: string | undefined;
  for (const [done, { ID, Name }] of running.entries()) {
    const onStage = (stage: RestartStage): void =>
      onProgress({ done, total: running.length, current: `${Name} ${STAGE_TEXTS[stage] ?? "is stopping"}` });
    const reason = signal.aborted ? undefined : await restartInPlace(ID, onStage, signal);
    if (reason !== undefined) outdated ??= `${Name} has not got its image: ${reason}`;
  }
  if (outdated && !signal.aborted)
    throw new RequestError(400, `The restart is done, but ${outdated}. Repeat it when the registry responds again`);
}

const read = (id: string): Promise<Allocation> => request(`/v1/allocation/${id}`);

/** Resolves with the reason if a task has started with the image that its node had. */
async function restartInPlace(
  id: string,
  onStage: (stage: RestartStage) => void,
  signal: AbortSignal,
): Promise<string | undefined> {
  const before = await read(id);
  if (signal.aborted) return undefined;
  const body = { TaskName: "", AllTasks: false, Rolling: true };
  if (!terminalStatus(before)) await request(`/v1/client/allocation/${id}/restart`, { method: "PUT", body });
  const findServing = async (): Promise<Allocation | undefined> => {
    const now = await read(id);
    const stage = restartStage(before, now);
    onStage(stage);
    if (stage === "failed") throw notHealthy(now);
    if (stage === "replaced") return servingReplacement(now);
    return stage === "done" ? now : undefined;
  };
  for (; !signal.aborted; await pause(systemClock, POLL_MS, signal)) {
    const serving = await findServing().catch(unlessTransient);
    if (serving) return outdatedRestartReason(serving, before);
  }
  return undefined;
}

async function servingReplacement({
  Name,
  NextAllocation,
  DesiredTransition,
}: Allocation): Promise<Allocation | undefined> {
  if (!NextAllocation && !DesiredTransition?.Migrate) throw new RequestError(400, `${Name} was stopped`);
  const next = NextAllocation ? await read(NextAllocation) : undefined;
  if (next && (terminalStatus(next) || next.DeploymentStatus?.Healthy === false)) throw notHealthy(next);
  return next && isServing(next) ? next : undefined;
}

const notHealthy = (alloc: Allocation): RequestError =>
  new RequestError(400, `${alloc.Name} is not healthy after its restart: ${failureReason(alloc)}`);

function unlessTransient(error: unknown): undefined {
  if (isTransient(failureOf(error))) return undefined;
  throw error;
}
