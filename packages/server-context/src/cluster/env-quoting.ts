// Older releases and Nomad read `PASSWORD=s3#cret` as `s3`, and a database may have been initialized with that. So
// values are quoted only in a cluster that this release has created, until `limitEnvQuoting`.
import { AUTOPILOT_KEY, clusterOf } from "@steppe/peers";
import { jobKey, type ReadView } from "@steppe/state";
import type { Job } from "@steppe/structs";

import type { ServerContext } from "../server-context.js";

const KEY = "envQuoting";

/** The first release gave a cluster no ID. */
const isNewCluster = (view: ReadView): boolean => clusterOf(view) === "" && !view.get("meta", AUTOPILOT_KEY);

/** True for all jobs, or the keys of those that had quoted values at `limitEnvQuoting`. */
function quotedJobs(view: ReadView): true | readonly string[] {
  const stored = view.get("meta", KEY)?.Value as true | string[] | undefined;
  return stored ?? (isNewCluster(view) || []);
}

export function quotesEnvValues(view: ReadView, { Namespace, ID }: Job): boolean {
  const jobs = quotedJobs(view);
  return jobs === true || jobs.includes(jobKey(Namespace, ID));
}

/** Call this before a new cluster gets its ID. */
export async function startEnvQuoting({ state, propose }: ServerContext): Promise<void> {
  if (isNewCluster(state)) await propose("metaSet", { key: KEY, value: true, onlyIfMissing: true });
}

/** Call this before an import, and when an older node joins, which would shorten values until its upgrade. */
export async function limitEnvQuoting({ state, propose }: ServerContext): Promise<void> {
  if (quotedJobs(state) !== true) return;
  const value: string[] = [];
  for (const { QuotesEnvValues, ParentID, Namespace, ID } of state.scan("jobs"))
    if (QuotesEnvValues && ParentID === "") value.push(jobKey(Namespace, ID));
  await propose("metaSet", { key: KEY, value });
}
