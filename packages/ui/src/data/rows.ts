import type { AllocListStub, Evaluation, Job, JobHealth, JobListStub, JobSummary, NodeListStub } from "@steppe/structs";

/** A job as `/v1/jobs/statuses?brief=true` returns it. */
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
  /** The number of allocations in each state, without those that have been replaced. */
  readonly counts: Readonly<Record<string, number>>;
  /** The number of allocations that the job should have. */
  readonly wanted: number;
  /** For a periodic or parameterized job: the number of pending, running and dead children. */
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
  /** The time until which the allocation counts as crashing, in nanoseconds. */
  readonly crashingUntil: number | undefined;
  readonly cpu: number;
  readonly memoryMB: number;
}

export type NodeRow = Omit<NodeListStub, "Attributes">;

const same = <Row>(row: Row): Row => row;

/** The lists that are compared row by row. A query names its kind, because functions cannot be posted to a worker. */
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
const TERMINAL = ["Complete", "Failed", "Lost"] as const;

/**
 * The number of allocations in each state. A job summary also counts the finished allocations of earlier versions, so
 * finished ones are counted only up to the number of missing instances. A system job has no desired count, so all its
 * failed allocations are counted.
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
  let missing = type.startsWith("sys") ? Infinity : Math.max(0, wanted - live);
  // For a service or system job, a failure explains a missing instance better than a completion does.
  const isLongRunning = !stopped && (type === "service" || type === "system");
  for (const name of isLongRunning ? [...TERMINAL].reverse() : TERMINAL) {
    counts[name] = type === "system" && name === "Complete" && live > 0 ? 0 : Math.min(sum(name), missing);
    missing -= counts[name];
  }
  return counts;
}

/** `currentCounts` for a whole job with its summary and health. */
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

/** Moves allocations that crash or fail their checks from Running and Starting to Unhealthy. */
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
  // A system job has no count: it wants the allocations that the scheduler has placed or queued.
  const finished = Type === "sysbatch" ? TERMINAL : [];
  const onEveryNode = [...LIVE, "Unhealthy", ...finished].reduce((sum, name) => sum + (counts[name] ?? 0), 0);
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
    wanted: Stop ? 0 : Type.startsWith("sys") ? onEveryNode : (row.GroupCountSum ?? 0),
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
