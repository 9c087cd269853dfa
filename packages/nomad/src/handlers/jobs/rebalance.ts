import { planRebalance, reasonToStay, REBALANCE_MOVES_MAX } from "@steppe/scheduler";
import type { ServerContext } from "@steppe/server-context";
import { EventLoopSlices } from "@steppe/shared";
import { jobKey, type ReadView } from "@steppe/state";
import {
  type Allocation,
  decode,
  findGroup,
  type Job,
  JobType,
  RebalanceRequestSchema,
  terminalStatus,
} from "@steppe/structs";

import type { ParsedRequest } from "@steppe/pipeline";
import { errors } from "../../errors.js";
import { requireNamespace } from "../authorization.js";
import type { Handlers } from "../nomad-context.js";

/** Moves allocations to better nodes. The leader has those pull the images, and then proceeds as in a drain. */
export const rebalanceHandlers = {
  planRebalance: async ({ state, clock, random }, request) => {
    const view = state.snapshotView();
    const plan = await new EventLoopSlices(clock).run(planRebalance(view, jobsOf(view, request), random));
    // A caller without `node:read` learns only the IDs of the other nodes.
    if (!request.identity.allows("node:read")) for (const move of plan.Moves) move.NodeName = move.NodeID.slice(0, 8);
    return { data: plan };
  },

  rebalance: async ({ state, propose }, request) => {
    const { Moves } = decode(RebalanceRequestSchema, request.body ?? {});
    if (Moves.length > REBALANCE_MOVES_MAX) throw errors.rebalance({ reason: `at most ${REBALANCE_MOVES_MAX} moves` });
    if (Moves.length === 0) throw errors.rebalance({ reason: "the request has no Moves" });
    const marks = Moves.map(({ AllocID, NodeID }) => {
      const alloc = state.get("allocations", AllocID);
      if (alloc === undefined) throw errors.allocationNotFound();
      requireNamespace(request, alloc);
      const group = findGroup(alloc.Job, alloc.TaskGroup);
      const reason = group && reasonToStay(alloc.Job, group);
      if (reason !== undefined) throw errors.rebalance({ reason: `${alloc.Name} stays: ${reason}` });
      const isOutdated = NodeID !== "" && (NodeID === alloc.NodeID || !state.get("nodes", NodeID));
      if (isOutdated || terminalStatus(alloc) || alloc.DesiredTransition?.Migrate)
        throw errors.rebalanceOutdated({ name: alloc.Name });
      return [AllocID, { MoveTo: NodeID, ...(alloc.DesiredTransition?.MoveFailure && { MoveFailure: "" }) }] as const;
    });
    const { index } = await propose("allocDesiredTransition", { allocs: Object.fromEntries(marks), evaluations: [] });
    return { index };
  },

  cancelRebalance: async (context, request) => {
    const { state } = context;
    const moving = jobsOf(state, request)
      .flatMap(({ Namespace, ID }) => state.byIndex("allocations", "byJob", jobKey(Namespace, ID)))
      .filter((alloc) => alloc.DesiredTransition?.MoveTo && !terminalStatus(alloc));
    const planned = moving.filter((alloc) => !alloc.DesiredTransition?.Migrate);
    await setTargets(context, planned, () => "");
    // The drainer may have begun a move meanwhile. Without its target, that allocation would stop even without room.
    const overtaken = planned.filter(({ ID }) => state.get("allocations", ID)?.DesiredTransition?.Migrate);
    await setTargets(context, overtaken, (alloc) => alloc.DesiredTransition?.MoveTo ?? "");
    const Cancelled = planned.length - overtaken.length;
    return { data: { Cancelled, Begun: moving.length - Cancelled }, index: state.index };
  },
} satisfies Partial<Handlers>;

/** Writes the allocations' `MoveTo` marks, in entries no larger than that of a plan. */
async function setTargets(
  { propose }: Pick<ServerContext, "propose">,
  allocs: readonly Allocation[],
  targetOf: (alloc: Allocation) => string,
): Promise<void> {
  for (let start = 0; start < allocs.length; start += REBALANCE_MOVES_MAX) {
    const batch = allocs.slice(start, start + REBALANCE_MOVES_MAX);
    const marks = Object.fromEntries(batch.map((alloc) => [alloc.ID, { MoveTo: targetOf(alloc) }]));
    await propose("allocDesiredTransition", { allocs: marks, evaluations: [] });
  }
}

/**
 * The job of `?job=`, or the services of `?node_pool=` for which the caller has the endpoint's capability.
 * @throws 400, 403, 404
 */
function jobsOf(view: ReadView, request: ParsedRequest): Job[] {
  const { query, namespace, identity, endpoint } = request;
  const [id, pool] = [query.get("job"), query.get("node_pool")];
  if (!id === !pool) throw errors.rebalance({ reason: "name either a job or a node pool" });
  if (id) {
    requireNamespace(request, { Namespace: namespace });
    const job = view.get("jobs", jobKey(namespace, id));
    if (job === undefined) throw errors.jobNotFound();
    return [job];
  }
  if (!view.get("nodePools", pool ?? "")) throw errors.rebalance({ reason: `there is no node pool "${pool}"` });
  const jobs = view.scan("jobs", namespace === "*" ? {} : { prefix: `${namespace}\0` });
  return [...jobs].filter(
    (job) =>
      job.NodePool === pool &&
      job.Type === JobType.service &&
      !job.Stop &&
      identity.allows(endpoint.capability, job.Namespace),
  );
}
