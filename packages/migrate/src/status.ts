import { isHeld } from "@steppe/structs";

import { type ClusterApi, keyOf, mapConcurrently, type NamespacedId, type Sides } from "./clusters.js";
import { JobHistory } from "./job-history.js";
import { type JobStub, listJobStubs } from "./nomad-objects.js";
import { isUnfinished, type ListedSwitch, listSwitches } from "./switch-record.js";

/** `idle`: it is not stopped, and has no allocation. */
type State = "running" | "idle" | "held" | "stopped" | "finished" | "absent";

export interface JobPlace extends NamespacedId {
  readonly Nomad: State;
  readonly Steppe: State;
  /** A batch job that is neither periodic nor parameterized. Launched and dispatched jobs are such jobs. */
  readonly isBatch: boolean;
  readonly unfinished: ListedSwitch | undefined;
  /** Whether Nomad's job is stopped, and has changed since its switch. */
  readonly isChangedInNomad: boolean;
}

/** Whether the job is meant to run. */
export const isRunning = (state: State): boolean => state === "running" || state === "idle";

const isParent = ({ ParentID, Periodic, ParameterizedJob }: JobStub): boolean =>
  ParentID === "" && (Periodic || ParameterizedJob);

const runsOnce = (job: JobStub): boolean => /batch/.test(job.Type) && !isParent(job);

function stateOf(job: JobStub | undefined): State {
  if (job === undefined) return "absent";
  if (job.Stop) return isHeld(job) ? "held" : "stopped";
  if (runsOnce(job) && job.Status === "dead") return "finished";
  const isPlaced = Object.values(job.JobSummary?.Summary ?? {}).some(({ Running, Starting }) => Running + Starting > 0);
  // The status of a system job says nothing about its allocations.
  return isParent(job) || (job.Type === "system" ? isPlaced : job.Status === "running") ? "running" : "idle";
}

/** The state of each job in both clusters, sorted by namespace and ID. Of children, those that still run in Nomad. */
export async function listPlaces({ Nomad, Steppe }: Sides, namespace: string): Promise<JobPlace[]> {
  const byKey = async (api: ClusterApi): Promise<Map<string, JobStub>> => {
    const isListed = ({ ParentID, Status }: JobStub): boolean =>
      ParentID === "" || (api === Nomad && Status !== "dead");
    return new Map(
      (await listJobStubs(api, namespace)).filter(isListed).map((job) => [`${job.Namespace}\0${job.ID}`, job]),
    );
  };
  const [steppeJobs, nomadJobs, switches] = await Promise.all([byKey(Steppe), byKey(Nomad), listSwitches(Steppe)]);
  const allJobs = [...new Map([...steppeJobs, ...nomadJobs])].sort(([left], [right]) => (left < right ? -1 : 1));
  return mapConcurrently(allJobs, async ([key, job]) => {
    const record = switches.get(keyOf(job));
    const old = record?.Step === "done" && nomadJobs.get(key)?.Stop ? await JobHistory.read(Nomad, job) : undefined;
    return {
      Namespace: job.Namespace,
      ID: job.ID,
      Nomad: stateOf(nomadJobs.get(key)),
      Steppe: stateOf(steppeJobs.get(key)),
      isBatch: runsOnce(job),
      unfinished: isUnfinished(record) ? record : undefined,
      isChangedInNomad:
        old?.latest !== undefined && (old.fingerprint !== record?.Seen.Nomad || record.Ahead === "Nomad"),
    };
  });
}
