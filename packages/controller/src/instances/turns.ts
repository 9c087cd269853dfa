import type { ServerContext } from "@steppe/access";
import {
  namespaceOfInstance,
  queuePrefix,
  queuesOf,
  type ReadView,
  waitsForResult,
  type WorkSettlement,
} from "@steppe/state";
import { clientTerminal, type EngineInstance, HostMode, serverTerminal, type WorkItem } from "@steppe/structs";

import { errors } from "../errors.js";
import { modeOf } from "../hosts/host-modes.js";
import type { ControllerParts } from "../parts.js";
import type { InstanceStatus, TaskStatus, WorkRequest } from "../schemas/work.js";
import { workView } from "./work-view.js";

const STATUSES_MAX = 1000;
const ENGINES_MAX = 100;
const DETAIL_MAX_CHARS = 4096;
const OUTPUT_MAX_CHARS = 256 * 1024;

export interface Work {
  readonly action: "process" | "wait" | "terminate";
  readonly workRequestID: string;
  readonly workItem: readonly Record<string, unknown>[];
}

/**
 * One turn of an instance: settles what it reports, and leases it the next item. Nothing is written where there is nothing to settle and
 * nothing to do, so that instances may ask as often as they like.
 */
export async function workFor(
  context: ServerContext,
  parts: ControllerParts,
  instance: EngineInstance,
  asked: WorkRequest,
): Promise<Work> {
  const { state, clock, random } = context;
  const engineIDs = requestedEngines(instance, asked);
  const held = heard(context, parts, instance, asked.taskStatuses);
  const settlements = settlementsOf(state, instance, asked, held);
  await acceptLate(context, instance, asked.taskStatuses);
  const nowMs = clock.nowMs();
  const verdict = verdictOn(state, instance, nowMs);
  const settled = new Set(settlements.flatMap(({ itemID }) => (itemID === "" ? held.map(({ ID }) => ID) : [itemID])));
  const left = held.filter(({ ID }) => !settled.has(ID));
  // An instance that is still at its work gets nothing else.
  const working =
    left.length > 0 && asked.taskStatuses?.some(({ internalTaskID }) => left.some(({ ID }) => ID === internalTaskID));
  // It has not heard of its lease, since the answer was lost: it gets it again.
  if (left.length > 0 && settlements.length === 0 && working !== true && verdict !== "terminate")
    return processing(left);
  const queues = verdict === "process" && working !== true ? ownQueues(state, instance, engineIDs) : [];
  const someWaits = queues.some((id) => hasQueued(state, id));
  const request = someWaits ? { workRequestID: random.uuid(), engineIDs: queues } : null;
  if (settlements.length === 0 && request === null) return idle(verdict);
  const { result } = await context.propose("workTurn", { instanceID: instance.ID, settlements, request, nowMs });
  return result.items.length > 0 ? processing(result.items) : idle(verdict);
}

/** An instance says that it lives and what it does: its work stays its own, and what it has done is settled. */
export async function checkIn(
  context: ServerContext,
  parts: ControllerParts,
  instance: EngineInstance,
  status: InstanceStatus,
): Promise<void> {
  const held = heard(context, parts, instance, status.taskStatuses);
  parts.statuses.set(instance.ID, status);
  const settlements = settlementsOf(context.state, instance, status, held);
  await acceptLate(context, instance, status.taskStatuses);
  if (settlements.length === 0) return;
  const nowMs = context.clock.nowMs();
  await context.propose("workTurn", { instanceID: instance.ID, settlements, request: null, nowMs });
}

/** The instance lives, and so does what it holds. Returns that. @throws 400 */
function heard(
  { state }: ServerContext,
  parts: ControllerParts,
  instance: EngineInstance,
  statuses: readonly TaskStatus[] | null,
): readonly WorkItem[] {
  const count = statuses?.length ?? 0;
  if (count > STATUSES_MAX) throw errors.tooMany({ what: "taskStatuses", count, limit: STATUSES_MAX });
  if (statuses?.some(({ internalTaskID }) => internalTaskID === "") === true)
    throw errors.missing({ what: "taskStatuses.internalTaskID: the item that a status is about" });
  if (instance.Status === "active") parts.instances.beat(instance.ID);
  const held = state.byIndex("workItems", "byInstance", instance.ID);
  for (const { ID } of held) parts.leases.beat(ID);
  return held;
}

/** The engines that work is asked for. @throws `foreignEngine` */
function requestedEngines(instance: EngineInstance, { requestWorkForEngineIds: asked }: WorkRequest): string[] {
  const own = [instance.EngineID, ...instance.AdditionalEngineIDs];
  if (asked === null || asked.length === 0) return own;
  if (asked.length > ENGINES_MAX)
    throw errors.tooMany({ what: "requestWorkForEngineIds", count: asked.length, limit: ENGINES_MAX });
  for (const id of asked) if (!own.includes(id.toLowerCase())) throw errors.foreignEngine({ id });
  return [...new Set(asked.map((id) => id.toLowerCase()))];
}

/**
 * What of a report ends work: each item's own status, or else the status of the work request as a whole. What was settled before is left
 * out: it is said again by those who have not heard the answer.
 */
function settlementsOf(
  view: ReadView,
  instance: EngineInstance,
  { taskStatuses, workRequestID, workRequestStatus, workRequestDetails }: WorkRequest | InstanceStatus,
  held: readonly WorkItem[],
): WorkSettlement[] {
  const found: WorkSettlement[] = [];
  for (const status of taskStatuses ?? []) {
    const outcome = outcomeOf(status.taskStatus);
    const item = view.get("workItems", status.internalTaskID.toLowerCase());
    if (outcome === undefined || item === undefined || item.EndedAtMs > 0) continue;
    if (item.Lease?.InstanceID !== instance.ID) continue;
    found.push({
      itemID: item.ID,
      workRequestID: status.workRequestID,
      outcome,
      reason: outcome === "failed" ? status.failureReason || "unknown" : "",
      detail: status.errorDetails.slice(0, DETAIL_MAX_CHARS),
      output: boundedOutput(status.taskOutput),
    });
  }
  const whole = outcomeOf(workRequestStatus);
  if (found.length > 0 || whole === undefined || workRequestID === "") return found;
  if (!held.some(({ Lease: lease }) => lease?.WorkRequestID === workRequestID)) return found;
  const reason = whole === "failed" ? workRequestStatus : "";
  const detail = workRequestDetails.slice(0, DETAIL_MAX_CHARS);
  return [{ itemID: "", workRequestID, outcome: whole, reason, detail, output: null }];
}

/** Takes what an instance has finished after its silence had made the item fail: nobody else will do it. */
async function acceptLate(
  { state, clock, propose }: ServerContext,
  instance: EngineInstance,
  statuses: readonly TaskStatus[] | null,
): Promise<void> {
  const results = (statuses ?? []).flatMap(({ internalTaskID, taskStatus, taskOutput }) => {
    const item = taskStatus === "complete" ? state.get("workItems", internalTaskID.toLowerCase()) : undefined;
    return item !== undefined && waitsForResult(item, instance.ID)
      ? [{ itemID: item.ID, output: boundedOutput(taskOutput) }]
      : [];
  });
  if (results.length > 0) await propose("workAccept", { instanceID: instance.ID, results, nowMs: clock.nowMs() });
}

function outcomeOf(status: string): WorkSettlement["outcome"] | undefined {
  if (status === "complete" || status === "failed" || status === "aborted") return status;
  return status === "timeout" ? "failed" : undefined;
}

function boundedOutput(output: unknown): unknown {
  if (output === null || output === undefined) return null;
  if (JSON.stringify(output).length > OUTPUT_MAX_CHARS)
    throw errors.invalid({ field: "taskOutput", expected: `at most ${OUTPUT_MAX_CHARS} characters` });
  return output;
}

/** Whether an instance may get work: not where it, its launch or its host is to end, or its host waits. */
function verdictOn(view: ReadView, instance: EngineInstance, nowMs: number): Work["action"] {
  if (instance.Status === "terminated" || nowMs >= instance.ExpiresAtMs) return "terminate";
  if (instance.LaunchID !== "") {
    const alloc = view.get("allocations", instance.LaunchID);
    if (alloc === undefined || serverTerminal(alloc) || clientTerminal(alloc)) return "terminate";
  }
  const host = view.get("controllerHosts", instance.HostID);
  if (host === undefined) return "process";
  const mode = modeOf(host, view.get("nodes", host.ID));
  if (mode === HostMode.terminate) return "terminate";
  return mode === HostMode.continue ? "process" : "wait";
}

/** Who may start an instance in one namespace must not come to the work of another by naming its engines, or by replacing them. */
function ownQueues(view: ReadView, instance: EngineInstance, engineIDs: readonly string[]): string[] {
  const place = namespaceOfInstance(view, instance);
  return queuesOf(view, engineIDs).filter((id) => view.get("engines", id)?.Namespace === place);
}

const hasQueued = (view: ReadView, engineID: string): boolean => {
  for (const _ of view.scanIndex("workItems", "queue", { prefix: queuePrefix(engineID) })) return true;
  return false;
};

const idle = (verdict: Work["action"]): Work => ({
  action: verdict === "terminate" ? "terminate" : "wait",
  workRequestID: "",
  workItem: [],
});

const processing = (items: readonly WorkItem[]): Work => ({
  action: "process",
  workRequestID: items[0]?.Lease?.WorkRequestID ?? "",
  workItem: items.map(workView),
});
