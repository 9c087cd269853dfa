import type { Job, TaskGroup } from "@steppe/structs";
import { LOW_DISK_REASON } from "../placement/low-disk.js";
import { distanceOf, type Obstacle } from "./node-examination.js";
import type { NearMiss } from "./nearest-nodes.js";
import type { WhatIf } from "./what-if.js";

/** A suggested change that might let the unplaced allocations fit. */
export interface ChangeIdea {
  readonly description: string;
  /** The change in the form of the `what_if` parameter; null if the node has to change instead of the job. */
  readonly whatIf: WhatIf | null;
  /** How much the job gives up: a fraction for reduced resources or count, 1 for each dropped constraint. */
  readonly cost: number;
  /** The ID of the node that would then fit. */
  readonly node: string | undefined;
}

const MIN_MHZ_OR_CORES = 1;
const MIN_MB = 10;
const TASK_RESOURCES: ReadonlyMap<string, "CPU" | "MemoryMB" | "Cores"> = new Map([
  ["cpu", "CPU"],
  ["memory", "MemoryMB"],
  ["cores", "Cores"],
]);

/** Suggestions for a group with `missing` unplaced allocations, cheapest first. The caller has to verify them. */
export function changeIdeas(job: Job, group: TaskGroup, missing: number, misses: readonly NearMiss[]): ChangeIdea[] {
  const ideas = misses.map((miss) => ideaFor(job, group, miss)).filter((idea) => idea !== undefined);
  if (group.Count > missing)
    ideas.push({
      description: `lower the count of group ${group.Name} from ${group.Count} to ${group.Count - missing}`,
      whatIf: { Group: group.Name, Count: group.Count - missing },
      cost: missing / group.Count,
      node: undefined,
    });
  return ideas.sort((a, b) => a.cost - b.cost);
}

/** The change that would make one node fit, or undefined if no change of the job or the node can do it. */
function ideaFor(job: Job, group: TaskGroup, miss: NearMiss): ChangeIdea | undefined {
  const parts: string[] = [];
  const draft: Draft = { Group: group.Name };
  let changesNode = false;
  for (const obstacle of miss.Lacks) {
    const nodePart = nodePartFor(miss, obstacle);
    if (nodePart !== undefined) {
      parts.push(nodePart);
      changesNode = true;
      continue;
    }
    const part = partFor(job, group, miss, obstacle, draft);
    if (part === undefined) return undefined;
    parts.push(part);
  }
  // Suggest changing either the node or the job. Changing both is not a small change.
  if (parts.length === 0 || (changesNode && parts.length > 1)) return undefined;
  return {
    description: parts.join(", and "),
    whatIf: changesNode ? null : draft,
    cost: distanceOf(miss.Lacks),
    node: miss.NodeID,
  };
}

/** The change of the node that removes the obstacle, if there is one. */
function nodePartFor({ NodeName }: NearMiss, { Stage, Reason, Actual }: Obstacle): string | undefined {
  if (Stage === "eligibility") return `make node ${NodeName} eligible`;
  return Reason === LOW_DISK_REASON ? `free space in ${Actual ?? ""} on node ${NodeName}` : undefined;
}

type Draft = { -readonly [K in keyof WhatIf]: WhatIf[K] };

/** Writes the edit that removes the obstacle into `draft`, and returns its description. Undefined if there is none. */
function partFor(job: Job, group: TaskGroup, miss: NearMiss, obstacle: Obstacle, draft: Draft): string | undefined {
  switch (obstacle.Stage) {
    case "resources":
      return resourcePart(group, obstacle, draft);
    case "constraint":
      if (!obstacle.Constraint) return undefined;
      draft.RemoveConstraints = [...(draft.RemoveConstraints ?? []), obstacle.Constraint];
      return `drop the constraint ${obstacle.Reason}`;
    case "datacenter":
      draft.Datacenters = [...(job.Datacenters ?? []), miss.Datacenter];
      return `add the datacenter ${miss.Datacenter}`;
    case "pool":
      draft.NodePool = miss.NodePool;
      return `choose the node pool ${miss.NodePool}`;
    case "device":
    case "distinct":
    case "driver":
    case "eligibility":
    case "network":
    case "status":
    case "volume":
      return undefined;
  }
}

/** Reduces the largest task's request by the amount that the node lacks. */
function resourcePart(group: TaskGroup, { Reason, Lacking, Unit }: Obstacle, draft: Draft): string | undefined {
  if (Lacking === undefined) return undefined;
  if (Reason === "disk") {
    const to = group.EphemeralDisk.SizeMB - Lacking;
    if (to < MIN_MB) return undefined;
    draft.Resources = { ...draft.Resources, DiskMB: to };
    return `lower the ephemeral disk of group ${group.Name} from ${group.EphemeralDisk.SizeMB} to ${to} MB`;
  }
  const key = TASK_RESOURCES.get(Reason);
  if (!key) return undefined;
  const task = group.Tasks.reduce((most, each) => (each.Resources[key] > most.Resources[key] ? each : most));
  // A `WhatIf` can change only one task.
  if (draft.Task !== undefined && draft.Task !== task.Name) return undefined;
  const from = task.Resources[key];
  const to = from - Lacking;
  if (to < (key === "MemoryMB" ? MIN_MB : MIN_MHZ_OR_CORES)) return undefined;
  draft.Task = task.Name;
  draft.Resources = { ...draft.Resources, [key]: to };
  return `lower the ${Reason} of task ${task.Name} from ${from} to ${to} ${Unit ?? ""}`.trimEnd();
}
