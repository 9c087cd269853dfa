import type { ReadView } from "@steppe/state";
import {
  type Allocation,
  findGroup,
  isSilentNode,
  nameIndex,
  type Node,
  NodeStatus,
  terminalStatus,
  volumeUses,
} from "@steppe/structs";
import { GroupFeasibility } from "../nodes/feasibility.js";
import { heldResources, NodeUsage } from "../nodes/resources.js";
import type { UsageCache } from "../nodes/usage.js";
import { volumeContention, volumeUnfit } from "../nodes/volumes.js";

export type PlanFit = { readonly ok: true } | { readonly ok: false; readonly reason: string };

const FITS: PlanFit = { ok: true };

/** Changes to a node from plans that have been accepted but are not in the view yet. */
export interface InFlight {
  readonly placed: readonly Allocation[];
  /** IDs of allocations that stop. */
  readonly stopped: ReadonlySet<string>;
  /** The state on which the plan was made; a node that has changed since is checked for feasibility again. */
  readonly snapshotIndex?: number;
  /** Incrementally updated node usage. Without it, usage is computed from the view. */
  readonly usages?: UsageCache | undefined;
}

/**
 * Whether the proposed allocations fit on a node, by the same rules that the scheduler used to choose it. `proposed`
 * holds new allocations and in-place updates; `inFlight.stopped` includes the stops of the same plan.
 */
export function planFits(
  view: ReadView,
  node: Node | undefined,
  proposed: readonly Allocation[],
  inFlight: InFlight,
): PlanFit {
  if (!node) return { ok: false, reason: "node does not exist" };
  const added = proposed.filter((alloc) => view.get("allocations", alloc.ID) === undefined);
  const fresh = added.length > 0;
  if (fresh && (node.Status !== NodeStatus.ready || isSilentNode(node)))
    return { ok: false, reason: "node is not ready for placements" };
  if (fresh && (node.SchedulingEligibility !== "eligible" || node.DrainStrategy))
    return { ok: false, reason: "node is not eligible" };
  if (fresh && node.ModifyIndex > (inFlight.snapshotIndex ?? Infinity)) {
    const reason = infeasible(view, node, added);
    if (reason !== null) return { ok: false, reason };
  }
  const unavailable = volumeUnavailable(view, node, added, inFlight);
  if (unavailable !== null) return { ok: false, reason: unavailable };
  const usage = usageWithout(view, node, proposed, inFlight);
  for (const alloc of proposed) {
    const held = heldResources(alloc);
    const dimension = usage.exhaustedBy(held);
    if (dimension !== undefined) return { ok: false, reason: dimension };
    usage.add(held);
  }
  return FITS;
}

/** The node's usage without the proposed allocations. One that is both in the view and in flight counts once. */
function usageWithout(
  view: ReadView,
  node: Node,
  proposed: readonly Allocation[],
  { placed, stopped, usages }: InFlight,
): NodeUsage {
  const newest = new Set(proposed.map(({ ID }) => ID));
  const pending = placed.filter(({ ID }) => !newest.has(ID));
  const inView = ({ ID }: Allocation): boolean => view.get("allocations", ID) !== undefined;
  let usage: NodeUsage;
  if (usages && stopped.size === 0 && !proposed.some(inView) && !pending.some(inView)) {
    // The common case: all allocations are new, so they are added to the cached usage.
    usage = usages.of(view, node).copy();
  } else {
    for (const { ID } of pending) newest.add(ID);
    usage = new NodeUsage(node);
    for (const alloc of view.byIndex("allocations", "byNode", node.ID))
      if (!terminalStatus(alloc) && !stopped.has(alloc.ID) && !newest.has(alloc.ID)) usage.add(heldResources(alloc));
  }
  for (const alloc of pending) if (!stopped.has(alloc.ID)) usage.add(heldResources(alloc));
  return usage;
}

/** Why new allocations cannot use their volumes: a volume has changed, or another plan has taken it. */
function volumeUnavailable(
  view: ReadView,
  node: Node,
  added: readonly Allocation[],
  inFlight: InFlight,
): string | null {
  let holders: Allocation[] | undefined;
  for (const alloc of added) {
    const uses = volumeUses(alloc);
    if (uses.length === 0) continue;
    for (const use of uses) {
      const unfit = volumeUnfit(view, node, alloc.Namespace, use);
      if (unfit !== null) return `host volume ${use.name}: ${unfit}`;
    }
    holders ??= [...view.byIndex("allocations", "byNode", node.ID), ...inFlight.placed].filter(
      (other) => !terminalStatus(other) && !inFlight.stopped.has(other.ID),
    );
    const contention = volumeContention(node, uses, holders);
    if (contention) return contention.reason;
    holders.push(alloc);
  }
  return null;
}

function infeasible(view: ReadView, node: Node, allocs: readonly Allocation[]): string | null {
  for (const alloc of allocs) {
    const group = findGroup(alloc.Job, alloc.TaskGroup);
    const reason =
      group && new GroupFeasibility(view, alloc.Job, group).infeasible(node, Math.max(nameIndex(alloc), 0));
    if (reason) return reason;
  }
  return null;
}
