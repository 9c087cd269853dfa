import type { AllocListStub, Evaluation, Job, JobHealth, JobListStub, JobSummary, NodeListStub } from "@steppe/structs";

/** A job as `/v1/jobs/statuses` has it where it is to be brief. */
export type BriefJob = Omit<JobListStub, "Datacenters"> & { readonly Health: JobHealth };

/** A job as the lists show it. */
export interface JobRow extends Pick<
  BriefJob,
  | "ID"
  | "Name"
  | "Namespace"
  | "ParentID"
  | "Type"
  | "Status"
  | "Priority"
  | "NodePool"
  | "Stop"
  | "SubmitTime"
  | "Health"
> {
  readonly periodic: boolean;
  readonly parameterized: boolean;
  /** Its allocations by state, without those that others have taken the place of. */
  readonly counts: Readonly<Record<string, number>>;
  /** Of a periodic or parameterized job: how many of its children are pending, running and dead. */
  readonly children: Readonly<Record<string, number>> | null;
}

/** An allocation as the lists show it. */
export interface AllocationRow extends Pick<
  AllocListStub,
  | "ID"
  | "Name"
  | "Namespace"
  | "JobID"
  | "JobVersion"
  | "TaskGroup"
  | "NodeID"
  | "NodeName"
  | "ClientStatus"
  | "DesiredStatus"
  | "CreateTime"
  | "ModifyTime"
> {
  readonly healthy: boolean | null;
  readonly canary: boolean;
  readonly restarts: number;
  /** Until when it counts as crashing, in nanoseconds. */
  readonly crashingUntil: number | undefined;
  readonly cpu: number;
  readonly memoryMB: number;
}

export type NodeRow = Omit<NodeListStub, "Attributes">;

const same = <Row>(row: Row): Row => row;

/** The lists that are compared row by row, by name: the worker that does it cannot be handed functions. */
export const LIST_KINDS = {
  jobs: {
    identify: (row: BriefJob) => ({
      key: `${row.Namespace}\0${row.ID}`,
      version: `${row.ModifyIndex} ${row.JobSummary?.ModifyIndex ?? 0} ${JSON.stringify(row.Health)}`,
    }),
    project: jobRow,
  },
  allocations: {
    identify: (row: AllocListStub) => ({ key: row.ID, version: String(row.ModifyIndex) }),
    project: allocationRow,
  },
  nodes: {
    identify: (row: NodeListStub) => ({ key: row.ID, version: String(row.ModifyIndex) }),
    project: ({ Attributes: _, ...row }: NodeListStub): NodeRow => row,
  },
  evaluations: {
    identify: (row: Evaluation) => ({ key: row.ID, version: String(row.ModifyIndex) }),
    project: same<Evaluation>,
  },
} as const;

export type ListKindName = keyof typeof LIST_KINDS;

const LIVE = ["Running", "Starting", "Queued", "Unknown"] as const;
const ENDED = ["Complete", "Failed", "Lost"] as const;

/**
 * How many allocations are in which state now. A summary counts whatever is kept, also of earlier versions: of what has ended only so
 * many are of interest as places are empty. How many a system job wants nobody tells: there what has failed stays.
 */
export function currentCounts(
  { Type: type, Stop: stopped }: Pick<JobListStub, "Type" | "Stop">,
  groups: readonly JobSummary["Summary"][string][],
  wanted = Infinity,
): Record<string, number> {
  const sum = (name: keyof JobSummary["Summary"][string]): number =>
    groups.reduce((total, group) => total + group[name], 0);
  const counts: Record<string, number> = Object.fromEntries(LIVE.map((name) => [name, sum(name)]));
  const live = LIVE.reduce((total, name) => total + sum(name), 0);
  let empty = type.startsWith("sys") ? Infinity : Math.max(0, wanted - live);
  // What should go on running has not done its work by ending: there a failure is the nearer reason for an empty place.
  const endless = !stopped && (type === "service" || type === "system");
  for (const name of endless ? [...ENDED].reverse() : ENDED) {
    counts[name] = type === "system" && name === "Complete" && live > 0 ? 0 : Math.min(sum(name), empty);
    empty -= counts[name];
  }
  return counts;
}

/** The same of a job of which everything is known. */
export const countsOf = (job: Job, { Summary: groups }: JobSummary, health?: JobHealth): Record<string, number> =>
  withUnhealthy(
    currentCounts(
      job,
      Object.values(groups),
      (job.TaskGroups ?? []).reduce((sum, group) => sum + group.Count, 0),
    ),
    unhealthyOf(health),
  );

const unhealthyOf = (health: JobHealth | undefined): number =>
  Object.values(health?.Unhealthy ?? {}).reduce((sum, count) => sum + count, 0);

/** What runs, but crashes or fails its checks, is not counted among what runs well. */
export function withUnhealthy(counts: Readonly<Record<string, number>>, unhealthy = 0): Record<string, number> {
  const { Running: running = 0, Starting: starting = 0 } = counts;
  const ofRunning = Math.min(running, unhealthy);
  const ofStarting = Math.min(starting, unhealthy - ofRunning);
  return {
    ...counts,
    Running: running - ofRunning,
    Starting: starting - ofStarting,
    Unhealthy: ofRunning + ofStarting,
  };
}

function jobRow(row: BriefJob): JobRow {
  const counts = withUnhealthy(
    currentCounts(row, Object.values(row.JobSummary?.Summary ?? {}), row.GroupCountSum),
    unhealthyOf(row.Health),
  );
  const { ID, Name, Namespace, ParentID, Type, Status, Priority, NodePool, Stop, SubmitTime, Health } = row;
  const parent = row.Periodic || row.ParameterizedJob;
  return {
    ID,
    Name,
    Namespace,
    ParentID,
    Type,
    Status,
    Priority,
    NodePool,
    Stop,
    SubmitTime,
    Health,
    counts,
    periodic: row.Periodic,
    parameterized: row.ParameterizedJob,
    children: parent ? { ...(row.JobSummary?.Children ?? {}) } : null,
  };
}

function allocationRow(row: AllocListStub): AllocationRow {
  const { ID, Name, Namespace, JobID, JobVersion, TaskGroup, NodeID, NodeName, ClientStatus, DesiredStatus } = row;
  const tasks = Object.values(row.AllocatedResources?.Tasks ?? {});
  const states = Object.values(row.TaskStates ?? {});
  return {
    ID,
    Name,
    Namespace,
    JobID,
    JobVersion,
    TaskGroup,
    NodeID,
    NodeName,
    ClientStatus,
    DesiredStatus,
    CreateTime: row.CreateTime,
    ModifyTime: row.ModifyTime,
    healthy: row.DeploymentStatus?.Healthy ?? null,
    canary: row.DeploymentStatus?.Canary ?? false,
    restarts: states.reduce((sum, state) => sum + (state?.Restarts ?? 0), 0),
    crashingUntil: row.CrashingUntil,
    cpu: tasks.reduce((sum, task) => sum + (task?.Cpu?.CpuShares ?? 0), 0),
    memoryMB: tasks.reduce((sum, task) => sum + (task?.Memory?.MemoryMB ?? 0), 0),
  };
}
