import { type Allocation, type AllocListStub, allocListStub, EvalTrigger, serverTerminal } from "@steppe/structs";
import type { ReadView } from "@steppe/state";

import { listSource, type ParsedRequest, type Query, type ReadResult } from "@steppe/pipeline";
import type { Handlers } from "./nomad-context.js";
import { withCrash } from "../crash.js";
import { requireNamespace } from "./access.js";
import { errors } from "./errors.js";
import { checkIDPrefix, wholeID } from "./ids.js";
import { jobEvaluation } from "@steppe/leader";

/** What `resources` and `task_states` ask for. */
export function stubOptions(query: Query): { resources: boolean; taskStates: boolean } {
  return { resources: query.bool("resources") ?? false, taskStates: query.bool("task_states") ?? true };
}

/** An allocation as lists have it. */
export const inList = (alloc: Allocation, options: ReturnType<typeof stubOptions>): AllocListStub =>
  withCrash(allocListStub(alloc, options), alloc);

/** The whole of it. */
export const inFull = (alloc: Allocation): Allocation => withCrash(alloc, alloc);

/** The allocations that an evaluation or a deployment made, in short, for those who may see all of them and `owner`, which may be gone. */
export function allocationsOf(
  view: ReadView,
  request: ParsedRequest,
  index: "byDeployment" | "byEval",
  id: string,
  owner: { readonly Namespace: string } | undefined,
): ReadResult {
  const options = stubOptions(request.query);
  const rows = view.byIndex("allocations", index, id);
  for (const row of owner === undefined ? rows : [owner, ...rows]) requireNamespace(request, row.Namespace);
  return {
    data: rows.map((row) => inList(row, options)),
    index: view.valueIndex("allocations", index, id),
  };
}

const LISTS = new Map(
  [true, false].flatMap((resources) =>
    [true, false].map((taskStates) => {
      const variant = `${resources},${taskStates}`;
      const stub = (alloc: Allocation) => inList(alloc, { resources, taskStates });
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
    const id = wholeID("alloc", request.params.id);
    const row = view.get("allocations", id);
    if (!row) return { missing: "alloc not found", index: view.rowIndex("allocations", id) };
    requireNamespace(request, row.Namespace);
    return { row, render: inFull, index: row.ModifyIndex };
  },

  stopAllocation: async (context, request) => {
    const id = wholeID("alloc", request.params.id);
    const alloc = context.state.get("allocations", id);
    if (!alloc) throw errors.allocationNotFound();
    requireNamespace(request, alloc.Namespace);
    const noDelay = request.query.bool("no_shutdown_delay");
    // As one that failed: on another node, and counted by the group's reschedule policy.
    const reschedule = request.query.bool("reschedule");
    const evaluation = jobEvaluation(context, alloc.Job, EvalTrigger.allocStop, {
      JobModifyIndex: alloc.Job.ModifyIndex,
    });
    const { index } = await context.propose("allocDesiredTransition", {
      allocs: {
        [id]: {
          // One that has been stopped has its successor; what is left to ask is that it be quick.
          ...(serverTerminal(alloc) ? {} : { Migrate: true }),
          ...(noDelay ? { NoShutdownDelay: true } : {}),
          ...(reschedule ? { Reschedule: true } : {}),
        },
      },
      evaluations: [evaluation],
    });
    return { data: { EvalID: evaluation.ID, Index: index }, index };
  },
} satisfies Partial<Handlers>;
