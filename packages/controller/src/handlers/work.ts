import type { HandlersOf, ServerContext } from "@steppe/server-context";
import type { Query, ReadResult } from "@steppe/pipeline";
import {
  checkWorkIDs,
  createKey,
  PRIORITY_MAX,
  queuePrefix,
  queueState,
  type ReadView,
  statusPrefix,
} from "@steppe/state";
import { decode, type Engine, type WorkItem, WorkStatus } from "@steppe/structs";

import type { workEndpoints } from "../endpoints/work.js";
import { errors } from "../errors.js";
import { idOr } from "../ids.js";
import { workState } from "../instances/work-view.js";
import type { ControllerDependencies } from "../dependencies.js";
import { type SubmittedItem, WorkRetrySchema, WorkSubmissionSchema } from "../schemas/work.js";
import { engineOf, enginesPage } from "./engines.js";
import { page } from "./pages.js";

const ITEMS_MAX = 1000;
const ITEM_MAX_CHARS = 256 * 1024;
const ATTEMPTS_MAX = 1000;
const RETRY_DELAY_MAX_SECONDS = 86_400;

/** Work items: the queue from which an engine's instances take their work. */
export function workHandlers(deps: ControllerDependencies): HandlersOf<typeof workEndpoints> {
  return {
    submitWork: async (context, { params, body }) => {
      const engine = engineOf(context.state, params.id);
      const { workItem } = decode(WorkSubmissionSchema, body);
      if (workItem === null || workItem.length === 0) throw errors.missing({ what: "workItem: what is to be done" });
      if (workItem.length > ITEMS_MAX)
        throw errors.tooMany({ what: "work items", count: workItem.length, limit: ITEMS_MAX });
      const items = workItem.map((item, position) => workRow(context, deps, engine, item, position));
      // The command checks again, for submissions that race, but only once all servers are upgraded.
      checkWorkIDs(context.state, items);
      await context.propose("workSubmit", { items, nowMs: context.clock.nowMs() });
      return { status: 201, data: { result: items.map(({ ID }) => ID), success: true } };
    },

    listWork: (view, { params, query }) => listOf(view, engineOf(view, params.id), query),

    listQueues: (view, request) => ({
      ...enginesPage(view, request, (engine) => queueView(view, engine)),
      index: view.tableIndex("engines", "workItems"),
    }),

    countWork: (view, { params }) => {
      const { counts } = queueState(view, engineOf(view, params.id).ID);
      return { data: { result: counts, success: true }, index: view.tableIndex("workItems") };
    },

    getWorkItem: (view, { params }) => {
      const item = itemOf(view, params.id);
      return { data: workState(item), index: item.ModifyIndex };
    },

    abortWork: async (context, { params }) => {
      const { ID: itemID } = itemOf(context.state, params.id);
      const { result } = await context.propose("workAbort", { itemID, nowMs: context.clock.nowMs() });
      if (result.item === undefined) throw errors.workNotFound({ id: params.id });
      return { data: workState(result.item) };
    },

    retryWork: async (context, { params, body }) => {
      const { status } = decode(WorkRetrySchema, body ?? {});
      const count = await changeAll(
        context,
        engineOf(context.state, params.id),
        [status || WorkStatus.failed],
        "queued",
      );
      return { data: { count, success: true } };
    },

    abortAllWork: async (context, { params }) => {
      const open = [WorkStatus.queued, WorkStatus.delayed, WorkStatus.leased];
      const count = await changeAll(context, engineOf(context.state, params.id), open, "aborted");
      return { data: { count, success: true } };
    },

    retryWorkItem: async (context, { params }) => {
      const { ID: id, Status: status } = itemOf(context.state, params.id);
      if (status !== WorkStatus.failed && status !== WorkStatus.aborted) throw errors.workNotOver({ id, status });
      await context.propose("workChange", { itemIDs: [id], to: "queued", nowMs: context.clock.nowMs() });
      return { data: workState(itemOf(context.state, id)) };
    },
  };
}

function queueView(view: ReadView, { ID, Name, State, Namespace, Instances }: Engine): object {
  const { counts, oldestQueuedAtMs } = queueState(view, ID);
  return {
    engineID: ID,
    engineName: Name,
    engineState: State,
    namespace: Namespace,
    instances: Instances,
    ...counts,
    oldestQueuedTimestamp: Math.floor(oldestQueuedAtMs / 1000),
  };
}

function listOf(view: ReadView, engine: Engine, query: Query): ReadResult {
  const status = query.get("status") ?? "";
  if (status !== "" && !(status in WorkStatus))
    throw errors.invalid({ field: "status", expected: Object.keys(WorkStatus).join(", ") });
  const [index, prefix] =
    status === ""
      ? (["byEngine", queuePrefix(engine.ID)] as const)
      : (["byStatus", statusPrefix(engine.ID, status)] as const);
  const statuses = status === "" ? Object.keys(WorkStatus) : [status];
  const found = page(
    {
      rows: ({ from, skip }) => view.scanIndex("workItems", index, { prefix, from: prefix + from, skip }),
      cursorOf: createKey,
      total: statuses.reduce((sum, each) => sum + countOf(view, engine, each), 0),
    },
    query,
  );
  return { data: { ...found, result: found.result.map(workState) }, index: view.tableIndex("workItems") };
}

const countOf = (view: ReadView, { ID }: Engine, status: string): number =>
  view.countOf("workItems", "byStatus", statusPrefix(ID, status));

/**
 * Changes all items with these statuses, in batches so as not to block the log or the event loop. Returns their number.
 */
async function changeAll(
  { state, clock, propose }: ServerContext,
  { ID: engineID }: Engine,
  statuses: readonly string[],
  to: "queued" | "aborted",
): Promise<number> {
  const startMs = clock.nowMs();
  let count = 0;
  for (const status of statuses) {
    const prefix = statusPrefix(engineID, status);
    for (let from = prefix; ;) {
      const itemIDs: string[] = [];
      let seen = 0;
      for (const item of state.scanIndex("workItems", "byStatus", { prefix, from })) {
        if (seen++ === ITEMS_MAX) break;
        from = `${prefix}${createKey(item)}\x01`;
        // Skip items that have ended since this request began. Otherwise an item that keeps failing is retried forever.
        if (item.EndedAtMs <= startMs) itemIDs.push(item.ID);
      }
      if (seen === 0) break;
      const { result } = await propose("workChange", { itemIDs, to, nowMs: clock.nowMs() });
      count += result.count;
    }
  }
  return count;
}

function itemOf(view: Pick<ReadView, "get">, id: string): WorkItem {
  const item = view.get("workItems", id.toLowerCase());
  if (item === undefined) throw errors.workNotFound({ id });
  return item;
}

function workRow(
  { random, clock }: ServerContext,
  { settings }: ControllerDependencies,
  engine: Engine,
  given: SubmittedItem,
  position: number,
): WorkItem {
  const { internalTaskID, priority, maxAttempts, retryDelaySeconds, ...item } = given;
  if (JSON.stringify(item).length > ITEM_MAX_CHARS)
    throw errors.invalid({ field: `workItem[${position}]`, expected: `at most ${ITEM_MAX_CHARS} characters` });
  if (maxAttempts < 0 || maxAttempts > ATTEMPTS_MAX)
    throw errors.invalid({ field: "maxAttempts", expected: `between 1 and ${ATTEMPTS_MAX}` });
  if (retryDelaySeconds < 0 || retryDelaySeconds > RETRY_DELAY_MAX_SECONDS)
    throw errors.invalid({ field: "retryDelaySeconds", expected: `between 0 and ${RETRY_DELAY_MAX_SECONDS}` });
  const adjusted = priority + engine.PriorityAdjustment;
  if (Math.abs(adjusted) > PRIORITY_MAX)
    throw errors.invalid({ field: "priority", expected: `between -${PRIORITY_MAX} and ${PRIORITY_MAX}` });
  return {
    ID: idOr("internalTaskID", internalTaskID, () => random.uuid()),
    EngineID: engine.ID,
    Priority: adjusted,
    Position: position,
    Status: WorkStatus.queued,
    Item: { ...item, taskIOs: item.taskIOs ?? [], engineType: engine.Type },
    Attempts: 0,
    AttemptsMax: maxAttempts || settings.workAttempts,
    RetryDelayMs: retryDelaySeconds * 1000,
    Lease: null,
    SubmittedAtMs: clock.nowMs(),
    DueAtMs: 0,
    EndedAtMs: 0,
    FailureReason: "",
    FailureDetail: "",
    Output: null,
    CreateIndex: 0,
    ModifyIndex: 0,
  };
}
