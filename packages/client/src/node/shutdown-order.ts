// Which allocations of a node must have stopped before another one, when the machine shuts down.
import { type Allocation, dependenciesOf, DependencyCondition, findGroup, type Job, JobType } from "@steppe/structs";

/** As in a drain: other tasks need the ingress, log shippers and storage plugins until they have exited. */
const STAGES = { ordinary: 0, system: 1, storage: 2 } as const;

interface Placed {
  readonly allocation: Allocation;
}

export interface StopsAfter<T> {
  /** The allocations whose `depends_on` leads to this one, also through a group on another node. */
  readonly dependents: readonly T[];
  readonly earlierStages: readonly T[];
}

/** The result has no cycle, even if the allocations of two versions of a job depend on each other. */
export function shutdownOrder<T extends Placed>(all: readonly T[]): Map<T, StopsAfter<T>> {
  const jobs = new Map(all.map(({ allocation: { Job: job } }) => [keyOf(job.Namespace, job.ID), job]));
  const needs = new Map(all.map((one) => [one, neededBy(one.allocation, jobs)]));
  const dependsOn = (one: T, { allocation: { Namespace, JobID, TaskGroup } }: T): boolean => {
    const needed = needs.get(one);
    if (!needed?.size) return false;
    return needed.has(keyOf(Namespace, JobID)) || needed.has(keyOf(Namespace, JobID, TaskGroup));
  };
  const rows = all.map((one) => {
    const dependents = all.filter((other) => dependsOn(other, one) && !dependsOn(one, other));
    // A service that a system job needs stops in that job's stage.
    const lastStage = dependents.reduce((last, other) => Math.max(last, stageOf(other)), stageOf(one));
    return { one, dependents, lastStage };
  });
  return new Map(
    rows.map(({ one, dependents }) => {
      const stage = stageOf(one);
      const earlierStages = rows.filter(({ lastStage }) => lastStage < stage).map((row) => row.one);
      return [one, { dependents, earlierStages }];
    }),
  );
}

const keyOf = (namespace: string, job: string, group = ""): string => `${namespace}\0${job}\0${group}`;

/** The keys of the jobs and groups that an allocation needs, directly or through the jobs that this node knows. */
function neededBy({ Job: own, TaskGroup: ownGroup }: Allocation, jobs: ReadonlyMap<string, Job>): Set<string> {
  const needed = new Set<string>();
  const follow = (job: Job, groupName: string): void => {
    for (const { Namespace, Job: id, Group, Condition } of dependenciesOf(job, groupName)) {
      if (Condition === DependencyCondition.complete || needed.has(keyOf(Namespace, id, Group))) continue;
      needed.add(keyOf(Namespace, id, Group));
      const next = Namespace === own.Namespace && id === own.ID ? own : jobs.get(keyOf(Namespace, id));
      if (next) for (const { Name } of next.TaskGroups) if (!Group || Group === Name) follow(next, Name);
    }
  };
  follow(own, ownGroup);
  return needed;
}

function stageOf({ allocation: { Job: job, TaskGroup: name } }: Placed): number {
  if (findGroup(job, name)?.Tasks.some(({ CSIPluginConfig }) => CSIPluginConfig)) return STAGES.storage;
  return job.Type === JobType.system ? STAGES.system : STAGES.ordinary;
}
