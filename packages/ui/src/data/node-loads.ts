import { useMemo } from "preact/hooks";

import { useLiveList } from "./live.js";
import type { AllocationRow } from "./rows.js";

const ALLOCATIONS = new URLSearchParams({
  namespace: "*",
  resources: "true",
  task_states: "false",
  filter: 'ClientStatus == "running" or ClientStatus == "pending"',
});

/** The resources that a node's allocations have reserved. */
export interface Load {
  cpu: number;
  memoryMB: number;
  count: number;
  /** The number of allocations of each job. */
  readonly jobs: Map<string, number>;
}

export const noLoad = (): Load => ({ cpu: 0, memoryMB: 0, count: 0, jobs: new Map() });

/** The live loads by node ID. Undefined while loading, and if the token may not list allocations. */
export function useNodeLoads(): ReadonlyMap<string, Load> | undefined {
  const path = `/v1/allocations?${ALLOCATIONS.toString()}`;
  const allocations = useLiveList<AllocationRow>({ path, list: "allocations", topics: ["Allocation"] }).value;
  return useMemo(() => allocations && loadsOf(allocations), [allocations]);
}

function loadsOf(allocations: readonly AllocationRow[]): ReadonlyMap<string, Load> {
  const loads = new Map<string, Load>();
  for (const row of allocations) {
    const load = loads.get(row.NodeID) ?? noLoad();
    load.cpu += row.cpu;
    load.memoryMB += row.memoryMB;
    load.count++;
    load.jobs.set(row.JobID, (load.jobs.get(row.JobID) ?? 0) + 1);
    loads.set(row.NodeID, load);
  }
  return loads;
}
