import { isHeld } from "@steppe/structs";

import type { Invocation } from "../invocation.js";
import type { NamespacedId } from "../request.js";
import { type ClusterApi, newCluster, oldNomad } from "./clusters.js";
import { isMirrorRunning } from "./mirror.js";
import { type JobStub, listJobStubs } from "./nomad-objects.js";

type State = "running" | "held" | "stopped" | "finished" | "absent";

export interface JobPlace extends NamespacedId {
  readonly Nomad: State;
  readonly Steppe: State;
  /** A batch job that is neither periodic nor parameterized. */
  readonly isBatch: boolean;
}

const runsOnce = (job: JobStub): boolean => /batch/.test(job.Type) && !job.Periodic && !job.ParameterizedJob;

function stateOf(job: JobStub | undefined): State {
  if (job === undefined) return "absent";
  if (job.Stop) return isHeld(job) ? "held" : "stopped";
  return runsOnce(job) && job.Status === "dead" ? "finished" : "running";
}

/** The state of each job in both clusters, sorted by namespace and ID. */
export async function listPlaces(here: ClusterApi, there: ClusterApi, namespace: string): Promise<JobPlace[]> {
  const byKey = async (api: ClusterApi): Promise<Map<string, JobStub>> =>
    new Map((await listJobStubs(api, namespace)).map((job) => [`${job.Namespace}\0${job.ID}`, job]));
  const [own, old] = await Promise.all([byKey(here), byKey(there)]);
  return [...new Map([...own, ...old])]
    .sort(([left], [right]) => (left < right ? -1 : 1))
    .map(([key, job]) => ({
      Namespace: job.Namespace,
      ID: job.ID,
      Nomad: stateOf(old.get(key)),
      Steppe: stateOf(own.get(key)),
      isBatch: runsOnce(job),
    }));
}

function runsIn({ Nomad, Steppe }: JobPlace): string {
  if (Nomad === "running") return Steppe === "running" ? "both" : "Nomad";
  return Steppe === "running" ? "Steppe" : "neither";
}

export async function showStatus(invocation: Invocation): Promise<number> {
  const { flags, out } = invocation;
  const { nomad: here, namespace = "*" } = newCluster(flags);
  const jobs = (await listPlaces(here, oldNomad(flags), namespace)).map((place) => {
    const { Namespace, ID, Nomad, Steppe } = place;
    return { Namespace, ID, RunsIn: runsIn(place), Nomad, Steppe };
  });
  if (await invocation.printed(jobs)) return 0;
  if (jobs.length === 0) out.line("No jobs in either cluster");
  else out.table(["Namespace", "Job", "Runs in", "Nomad", "Steppe"], jobs.map(Object.values));
  out.line();
  out.line((await isMirrorRunning(here)) ? "The mirror of services is running." : "No mirror of services is running.");
  return 0;
}
