import { CSIUsage } from "@steppe/scheduler";
import type { ReadView } from "@steppe/state";
import { type Allocation, csiUses, type Plan } from "@steppe/structs";

interface OtherPlans {
  withCSIVolumes(): Iterable<Allocation>;
  isStopping(alloc: Allocation): boolean;
}

/**
 * The nodes on which a plan's new allocations cannot have their CSI volumes any more. A volume spans nodes, so the
 * check of each node cannot see this.
 */
export function csiConflicts(
  view: ReadView,
  plan: Plan,
  rejected: ReadonlySet<string>,
  inFlight: OtherPlans,
): string[] {
  const isNew = ({ ID }: Allocation): boolean => view.get("allocations", ID) === undefined;
  const conflicts: string[] = [];
  let usage: CSIUsage | undefined;
  const stops = (alloc: Allocation): boolean =>
    inFlight.isStopping(alloc) ||
    (!rejected.has(alloc.NodeID) &&
      (plan.changed.get(alloc.NodeID) ?? []).some(({ ID, DesiredStatus }) => ID === alloc.ID && DesiredStatus));
  for (const [nodeID, proposed] of plan.placed) {
    for (const alloc of rejected.has(nodeID) ? [] : proposed) {
      const uses = csiUses(alloc);
      if (uses.length === 0 || !isNew(alloc)) continue;
      if (!usage) {
        usage = new CSIUsage(view, stops);
        for (const other of inFlight.withCSIVolumes()) if (isNew(other)) usage.place(other);
      }
      const node = view.get("nodes", nodeID);
      if (node && !usage.obstacle(node, alloc, uses)) usage.place(alloc);
      else conflicts.push(nodeID);
    }
  }
  return conflicts;
}
