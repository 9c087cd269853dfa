// What one cluster's versions of a job say: which is the latest, and whether it was approved.
import { type Deployment, isHeld, type Job } from "@steppe/structs";

import { type ClusterApi, jobPath, type NamespacedId } from "./clusters.js";
import { deploymentOf, isLive, listAllocations, placesNothing } from "./job-runs.js";
import { readVersions } from "./nomad-objects.js";
import { hashRevision } from "./originals.js";

/** The fields that a cluster sets by itself, and that say nothing about what runs. */
const OWN_FIELDS = {
  job: "Stop Status StatusDescription Stable Version SubmitTime VersionTag CreateIndex ModifyIndex JobModifyIndex NomadTokenID",
  scaling: "ID CreateIndex ModifyIndex",
};

const without = (value: object, names: string): object => ({
  ...value,
  ...Object.fromEntries(names.split(" ").map((name) => [name, null])),
});

/** The value with sorted keys and without empty fields, which come and go with a cluster's version. */
function canonical(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(canonical);
  if (typeof value !== "object" || value === null) return value;
  return Object.entries(value)
    .filter(([, field]) => field !== null && field !== undefined)
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([name, field]) => [name, canonical(field)]);
}

/**
 * Identifies a version by its content, as `SPECIFICATION.COUNTS`. Version numbers will not do: a stop takes one, and
 * they start again after a purge. Each cluster completes a job in its own way, so it compares only versions of one
 * cluster.
 */
export function fingerprintOf(job: Job | undefined): string {
  if (job === undefined) return "";
  const TaskGroups = job.TaskGroups.map((group) => ({
    ...group,
    Count: null,
    Scaling: group.Scaling && without(group.Scaling, OWN_FIELDS.scaling),
  }));
  const specification = canonical({ ...without(job, OWN_FIELDS.job), TaskGroups });
  return `${hashRevision(specification)}.${hashRevision(job.TaskGroups.map(({ Count }) => Count))}`;
}

/** Whether two fingerprints differ at most in their counts. */
export const hasSameSpecification = (a: string, b: string): boolean => a.split(".")[0] === b.split(".")[0];

const hasRun = (job: Job): boolean => !job.Stop || isHeld(job);

/** Why the latest version must not go to all instances of the other side. */
export interface Objection {
  readonly text: string;
  /** Whether a deployment is under way that needs nobody's decision. */
  readonly mayPass: boolean;
}

export class JobHistory {
  /** What would run if the job were started. A stopped job can still be scaled. */
  readonly latest: Job | undefined;
  readonly fingerprint: string;

  constructor(
    readonly api: ClusterApi,
    /** Newest first. */
    readonly versions: readonly Job[],
  ) {
    const [current] = versions;
    const lastRun = versions.find(hasRun) ?? current;
    // A stop turns the scaling policies off, so the stopped version itself will not do.
    this.latest = lastRun && {
      ...lastRun,
      TaskGroups: lastRun.TaskGroups.map((group) => ({
        ...group,
        Count: current?.TaskGroups.find(({ Name }) => Name === group.Name)?.Count ?? group.Count,
      })),
    };
    this.fingerprint = fingerprintOf(this.latest);
  }

  static async read(api: ClusterApi, name: NamespacedId): Promise<JobHistory> {
    return new JobHistory(api, await readVersions(api, name));
  }

  get current(): Job | undefined {
    return this.versions[0];
  }

  get runs(): boolean {
    return this.current?.Stop === false;
  }

  /** The versions that were meant to run, newest first. */
  get candidates(): Job[] {
    return this.latest ? [this.latest, ...this.versions.filter(hasRun).slice(1)] : [];
  }

  find(fingerprint: string): Job | undefined {
    return this.candidates.find((job) => fingerprintOf(job) === fingerprint);
  }

  /** The newest version whose deployment has succeeded. For a job without deployments, the oldest one that runs. */
  async stable(): Promise<Job | undefined> {
    const deployed = this.candidates.find(({ Stable }) => Stable);
    if (deployed || !this.latest) return deployed;
    const running = new Set((await listAllocations(this.api, this.latest)).filter(isLive).map((one) => one.JobVersion));
    return this.candidates.findLast(({ Version }) => running.has(Version));
  }

  /** Undefined if the latest version is the one that runs, or ran last. */
  async objection(): Promise<Objection | undefined> {
    const { api, latest: job } = this;
    if (job === undefined || job.Stable || placesNothing(job)) return undefined;
    const stable = this.candidates.find(({ Stable }) => Stable);
    const isLatest = (other: Job | undefined): boolean => hasSameSpecification(fingerprintOf(other), this.fingerprint);
    // A new count needs no approval.
    if (isLatest(stable)) return undefined;
    const subject = `version ${job.Version} in ${api.name}`;
    // One plan creates the deployment and ends the evaluation, so the evaluations are read first.
    const evaluations = await api.list<{ Status: string; Wait?: number; WaitUntil?: string }>(
      jobPath(job, "/evaluations"),
    );
    const deployment = await deploymentOf(api, job);
    if (deployment) return objectionOf(deployment, subject);
    // A deployment that has failed is collected after a while, and leaves only the allocations as evidence.
    if (!this.runs) {
      const needsDeployment = stable !== undefined && job.TaskGroups.some(({ Update }) => Update?.MaxParallel);
      return needsDeployment ? { text: `${subject} was never deployed successfully`, mayPass: false } : undefined;
    }
    const mayPass = evaluations.some(
      ({ Status, WaitUntil }) => Status === "pending" && !(Date.parse(WaitUntil ?? "") > 0),
    );
    const older = (await listAllocations(api, job))
      .filter((one) => isLive(one) && one.JobVersion < job.Version)
      .find(({ JobVersion }) => !isLatest(this.versions.find(({ Version }) => Version === JobVersion)));
    if (older) return { text: `${subject} is not deployed: ${older.Name} runs version ${older.JobVersion}`, mayPass };
    return mayPass && stable ? { text: `${subject} is not deployed yet`, mayPass } : undefined;
  }
}

function objectionOf(
  { ID, Status, StatusDescription, TaskGroups }: Deployment,
  subject: string,
): Objection | undefined {
  if (Status === "successful") return undefined;
  const needsPromotion = Object.values(TaskGroups ?? {}).some(
    ({ DesiredCanaries, Promoted, AutoPromote }) => DesiredCanaries > 0 && !Promoted && !AutoPromote,
  );
  return {
    text: `the deployment ${ID.slice(0, 8)} of ${subject} is ${Status} (${StatusDescription})`,
    mayPass: !needsPromotion && !["failed", "cancelled", "paused"].includes(Status),
  };
}
