// The runs of a batch job are remembered after the job was collected. Lists do not have such a job, so only its whole
// ID finds it.
import { StatusError } from "@steppe/shared";
import type { JobRunsResponse } from "@steppe/structs";

import type { Connection } from "../connection.js";
import { byId, type NamespacedId } from "../request.js";
import { emptyIfDenied, resolveJob } from "./resolve.js";

/** Undefined for an unknown job, on an older server, and for a token that cannot read the job. */
export function readRuns(api: Connection, job: NamespacedId): Promise<JobRunsResponse | undefined> {
  return api.request("listJobRuns", byId(job)).catch((error: unknown) => {
    if (error instanceof StatusError && [403, 404].includes(error.statusCode)) return undefined;
    throw error;
  });
}

/** The job with exactly this ID, if only its runs are left. */
export async function findCollectedJob(api: Connection, ID: string): Promise<NamespacedId | undefined> {
  if (ID === "" || api.namespace === "*") return undefined;
  const job = { ID, Namespace: api.namespace || "default" };
  const [run] = (await readRuns(api, job))?.Finished ?? [];
  if (!run?.IsCollected) return undefined;
  const existing = await api.request("listJobs", { query: { prefix: ID } }).catch(emptyIfDenied);
  return existing.some((row) => row.ID === ID) ? undefined : job;
}

/** Like `resolveJob`. The whole ID of a collected job comes before a prefix of another one. */
export const resolveJobOrCollected = async (api: Connection, given: string): Promise<NamespacedId> =>
  (await findCollectedJob(api, given)) ?? resolveJob(api, given);
