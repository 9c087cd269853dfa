import {
  type Allocation,
  type AllocListStub,
  allocListStub,
  AllocClientStatus,
  EvalTrigger,
  serverTerminal,
} from "@steppe/structs";
import { jobKeyOf, type ReadView } from "@steppe/state";

import { listSource, type ParsedRequest, type Query, type ReadResult } from "@steppe/pipeline";
import { errors } from "../../errors.js";
import { requireNamespace } from "../authorization.js";
import { checkIDPrefix, parseID } from "../ids.js";
import type { Handlers } from "../nomad-context.js";
import { withCrashingUntil } from "./crash.js";
import { canBeSpared, jobEvaluation, withoutDelay } from "@steppe/leader";

/** Parses `?resources=` and `?task_states=`. */
export function stubOptions(query: Query): { resources: boolean; taskStates: boolean } {
  return { resources: query.bool("resources") ?? false, taskStates: query.bool("task_states") ?? true };
}

/** An allocation as it appears in lists. */
export const allocStubView = (alloc: Allocation, options: ReturnType<typeof stubOptions>): AllocListStub =>
  withCrashingUntil(allocListStub(alloc, options), alloc);

/** An allocation with all its fields. */
export const allocView = (alloc: Allocation): Allocation => withCrashingUntil(alloc, alloc);

/**
 * Lists the allocations of an evaluation or a deployment. The caller must be allowed to read all of them, and `owner`
 * if that still exists.
 */
export function allocationsOf(
  view: ReadView,
  request: ParsedRequest,
  index: "byDeployment" | "byEval",
  id: string,
  owner: { readonly Namespace: string } | undefined,
): ReadResult {
  const options = stubOptions(request.query);
  const rows = view.byIndex("allocations", index, id);
  for (const row of owner === undefined ? rows : [owner, ...rows]) requireNamespace(request, row);
  return {
    data: rows.map((row) => allocStubView(row, options)),
    index: view.valueIndex("allocations", index, id),
  };
}

const LISTS = new Map(
  [true, false].flatMap((resources) =>
    [true, false].map((taskStates) => {
      const variant = `${resources},${taskStates}`;
      const stub = (alloc: Allocation) => allocStubView(alloc, { resources, taskStates });
      return [variant, listSource({ table: "allocations", order: "created", stub, variant })];
    }),
  ),
);

/** Allocations: listing, reading and stopping them. */
export const allocationHandlers = {
  listAllocations: (_view, { query }) => {
    checkIDPrefix("alloc", query.get("prefix"));
    const { resources, taskStates } = stubOptions(query);
    return LISTS.get(`${resources},${taskStates}`) as NonNullable<ReturnType<typeof LISTS.get>>;
  },

  getAllocation: (view, request) => {
    const id = parseID("alloc", request.params.id);
    const row = view.get("allocations", id);
    if (!row) return { missing: "alloc not found", index: view.rowIndex("allocations", id) };
    requireNamespace(request, row);
    if (!request.query.bool("node_status") || row.ClientStatus !== AllocClientStatus.lost)
      return { row, render: allocView, index: row.ModifyIndex };
    // Whether a lost copy may still run is a fact about the caller's job, so it needs no permission to read nodes.
    const NodeStatus = view.get("nodes", row.NodeID)?.Status ?? "removed";
    const index = Math.max(row.ModifyIndex, view.rowIndex("nodes", row.NodeID));
    return { data: { ...allocView(row), NodeStatus }, index };
  },

  stopAllocation: async (context, request) => {
    const id = parseID("alloc", request.params.id);
    const alloc = context.state.get("allocations", id);
    if (!alloc) throw errors.allocationNotFound();
    requireNamespace(request, alloc);
    const key = jobKeyOf(alloc);
    const turns = request.query.bool("rolling") ? context.duties.disruptionTurns() : undefined;
    if (turns && (turns.isTaken(key) || !canBeSpared(context.state, alloc))) throw errors.cannotBeSpared();
    const noDelay = request.query.bool("no_shutdown_delay");
    // Treat it like a failed allocation: replace it on another node, and count that against the reschedule policy.
    const reschedule = request.query.bool("reschedule");
    const evaluation = jobEvaluation(context, alloc.Job, EvalTrigger.allocStop, {
      JobModifyIndex: alloc.Job.ModifyIndex,
    });
    const proposal = context.propose("allocDesiredTransition", {
      allocs: {
        [id]: {
          // An allocation that is already stopped has its replacement, so only the other flags still apply.
          ...(serverTerminal(alloc) ? {} : { Migrate: true, ...withoutDelay(alloc) }),
          // A returning node would keep a lost one.
          ...(alloc.ClientStatus === AllocClientStatus.lost ? { Migrate: true } : {}),
          ...(noDelay ? { NoShutdownDelay: true } : {}),
          ...(reschedule ? { Reschedule: true } : {}),
        },
      },
      evaluations: [evaluation],
    });
    const { index } = await (turns?.hold([key], proposal) ?? proposal);
    return { data: { EvalID: evaluation.ID, Index: index }, index };
  },
} satisfies Partial<Handlers>;
