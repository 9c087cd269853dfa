// Decides before any task is stopped whether the users of some volumes could follow them to another node.
import type { Random } from "@steppe/shared";
import type { ReadView } from "@steppe/state";
import { groupVolumeUses, type Job, type Node, type TaskGroup } from "@steppe/structs";

import { GroupFeasibility } from "./nodes/feasibility.js";
import { inPoolAndDatacenters, poolsClosedTo } from "./nodes/node-set.js";
import { groupDemand } from "./nodes/resources.js";
import { UsageCache } from "./nodes/usage.js";
import { isNodePin } from "./nodes/volumes.js";

export interface VolumeMove {
  readonly names: readonly string[];
  /** The nodes that have had the volumes. */
  readonly formerNodeIDs: readonly string[];
  /** `index` is that of an allocation which uses the volumes, and `copies` the number that need room. */
  readonly users: readonly { job: Job; group: TaskGroup; index: number; copies: number }[];
}

/** The first reason against the move, as a sentence. */
export function obstacleToMove(
  view: ReadView,
  { names, formerNodeIDs, users }: VolumeMove,
  node: Node,
  random: Random,
): string | undefined {
  const usage = new UsageCache().of(view, node).copy();
  for (const { job, group, index, copies } of users) {
    const sentence = (reason: string): string => `${group.Name} of job ${job.ID} cannot run on ${node.Name}: ${reason}`;
    if (!inPoolAndDatacenters(node, job, poolsClosedTo(view, job.Namespace)))
      return sentence("another pool or datacenter");
    // A volume of the same name on that node would have other data.
    const left = groupVolumeUses(group, index).find(({ name, request }) => !names.includes(name) && !request.ReadOnly);
    if (left) return sentence(`it also writes to the volume ${left.name}`);
    for (const { kind, constraint, wanted, holds, reason } of new GroupFeasibility(view, job, group).filters) {
      const follows = constraint
        ? isNodePin(constraint) && formerNodeIDs.includes(constraint.RTarget)
        : kind === "volume" && names.includes(wanted?.(index) ?? "");
      if (!follows && !holds(node, index)) return sentence(reason);
    }
    const demand = groupDemand(group);
    for (let copy = 0; copy < copies; copy++) {
      const fit = usage.fits(demand, random);
      if (!fit.ok) return sentence(`no room (${fit.dimension})`);
      usage.add({ ...demand, cpuShares: usage.sharesOf(demand), cores: [], devices: [], ports: [] });
    }
  }
  return undefined;
}
