// Which allocations of a node must have stopped before another one, when the machine shuts down.
import { type Allocation, findGroup, JobType, stopsBefore } from "@steppe/structs";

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
  const comesFirst = stopsBefore(all.map(({ allocation }) => allocation));
  const rows = all.map((one) => {
    const dependents = all.filter((other) => comesFirst(other.allocation, one.allocation));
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

function stageOf({ allocation: { Job: job, TaskGroup: name } }: Placed): number {
  if (findGroup(job, name)?.Tasks.some(({ CSIPluginConfig }) => CSIPluginConfig)) return STAGES.storage;
  return job.Type === JobType.system ? STAGES.system : STAGES.ordinary;
}
