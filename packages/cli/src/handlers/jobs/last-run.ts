import type { ResponseOf } from "@steppe/api";
import { isRunOf } from "@steppe/job-logs/frames";
import { namespaceFlag } from "@steppe/shared";

import { errors } from "../../errors.js";
import type { Invocation } from "../../invocation.js";
import { byId, type NamespacedId } from "../../request.js";

/** How many runs are tried. A run that was stopped while it waited has no allocations. */
const RUNS_MAX = 20;

/** The allocations of the newest run of a periodic or parameterized job that has started. None for another job. */
export async function allocationsOfLastRun(
  invocation: Invocation,
  job: NamespacedId,
): Promise<ResponseOf<"listJobAllocations">> {
  const { api } = invocation;
  const jobs = await api.request("listJobs", { query: { namespace: job.Namespace, prefix: job.ID } });
  const parent = jobs.find(({ ID }) => ID === job.ID);
  if (!parent?.Periodic && !parent?.ParameterizedJob) return [];
  const started = jobs
    .filter(({ ParentID, Status }) => isRunOf(job.ID, ParentID) && Status !== "pending")
    .sort((a, b) => b.CreateIndex - a.CreateIndex);
  for (const run of started.slice(0, RUNS_MAX)) {
    const allocations = await api.request("listJobAllocations", byId(run));
    if (allocations.length === 0) continue;
    invocation.note(`Using the last run, ${run.ID}`);
    return allocations;
  }
  throw errors.noRunAllocation({ id: job.ID, flags: namespaceFlag(job.Namespace) });
}
