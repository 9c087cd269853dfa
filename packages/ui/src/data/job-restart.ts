// A rolling restart, in the steps of `steppe job restart`. The servers know nothing of it: the page drives it.
import { pause, systemClock } from "@steppe/shared/clock";
import type { AllocListStub, Allocation } from "@steppe/structs";

import { failureOf, isTransient, RequestError } from "./failure.js";
import { type JobName, jobPath } from "./job-requests.js";
import { request } from "./request.js";

/** A blocking query would hold one of the browser's six connections. */
const POLL_MS = 500;

export interface RestartProgress {
  readonly done: number;
  readonly total: number;
  /** The name of the allocation that is restarting. */
  readonly current: string;
}

const isRunning = ({ ClientStatus, DesiredStatus }: Pick<Allocation, "ClientStatus" | "DesiredStatus">): boolean =>
  ClientStatus === "running" && DesiredStatus === "run";

/** Restarts the running allocations one by one, until the signal aborts. @throws for the first that does not restart */
export async function restartJob(
  job: JobName,
  onProgress: (progress: RestartProgress) => void,
  signal: AbortSignal,
): Promise<void> {
  const running = (await request<AllocListStub[]>(jobPath(job, "/allocations"))).filter(isRunning);
  if (running.length === 0) throw new RequestError(400, "The job has no running allocation");
  for (const [done, { ID, Name }] of running.entries()) {
    if (signal.aborted) return;
    onProgress({ done, total: running.length, current: Name });
    await restartInPlace(ID, signal);
  }
}

async function restartInPlace(id: string, signal: AbortSignal): Promise<void> {
  const read = (): Promise<Allocation> => request(`/v1/allocation/${id}`);
  const before = await read();
  if (!isRunning(before) || signal.aborted) return;
  const tasks = Object.entries(before.TaskStates ?? {}).filter(([, { State }]) => State === "running");
  await request(`/v1/client/allocation/${id}/restart`, { method: "PUT", body: { TaskName: "", AllTasks: false } });
  // A task that waits for a prestart task is pending, although its allocation counts as running.
  const hasRestarted = ({ TaskStates: now }: Allocation): boolean =>
    tasks.every(([name, { StartedAt }]) => now?.[name]?.State !== "pending" && now?.[name]?.StartedAt !== StartedAt);
  while (!signal.aborted) {
    const now = await read().catch(unlessTransient);
    if (now?.ClientStatus === "failed") throw new RequestError(400, `${now.Name} has failed after its restart`);
    if (now !== undefined && (now.DesiredStatus !== "run" || hasRestarted(now))) return;
    await pause(systemClock, POLL_MS, signal);
  }
}

function unlessTransient(error: unknown): undefined {
  if (isTransient(failureOf(error))) return undefined;
  throw error;
}
