import type { ServerContext } from "@steppe/server-context";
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
import type { ControllerDependencies } from "../dependencies.js";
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
 * Handles an instance's poll for work: settles the items that it reports as finished, and leases it the next one. It
 * writes nothing if there is nothing to settle or lease, so instances may poll as often as they like.
 */
export async function pollWork(
  context: ServerContext,
  deps: ControllerDependencies,
  instance: EngineInstance,
  poll: WorkRequest,
): Promise<Work> {
  const { state, clock, random } = context;
  const engineIDs = requestedEngines(instance, poll);
  const leased = renewLeases(context, deps, instance, poll.taskStatuses);
  const settlements = settlementsOf(state, instance, poll, leased);
  await acceptLateResults(context, instance, poll.taskStatuses);
  const nowMs = clock.nowMs();
  const action = nextAction(state, instance, nowMs);
  const settled = new Set(settlements.flatMap(({ itemID }) => (itemID === "" ? leased.map(({ ID }) => ID) : [itemID])));
  const remaining = leased.filter(({ ID }) => !settled.has(ID));
  // An instance that is still working on an item gets no other.
  const working =
    remaining.length > 0 &&
    poll.taskStatuses?.some(({ internalTaskID }) => remaining.some(({ ID }) => ID === internalTaskID));
  // The instance does not know of its lease, because the response was lost. Send the items again.
  if (remaining.length > 0 && settlements.length === 0 && working !== true && action !== "terminate")
    return processing(remaining);
  const queues = action === "process" && working !== true ? ownQueues(state, instance, engineIDs) : [];
  const hasWork = queues.some((id) => hasQueued(state, id));
  const request = hasWork ? { workRequestID: random.uuid(), engineIDs: queues } : null;
  if (settlements.length === 0 && request === null) return idle(action);
  const { result } = await context.propose("workTurn", { instanceID: instance.ID, settlements, request, nowMs });
  return result.items.length > 0 ? processing(result.items) : idle(action);
}

/** Handles an instance's check-in: renews its leases, and settles the items that it has finished. */
export async function checkIn(
  context: ServerContext,
  deps: ControllerDependencies,
  instance: EngineInstance,
  status: InstanceStatus,
): Promise<void> {
  const leased = renewLeases(context, deps, instance, status.taskStatuses);
  deps.statuses.set(instance.ID, status);
  const settlements = settlementsOf(context.state, instance, status, leased);
  await acceptLateResults(context, instance, status.taskStatuses);
  if (settlements.length === 0) return;
  const nowMs = context.clock.nowMs();
  await context.propose("workTurn", { instanceID: instance.ID, settlements, request: null, nowMs });
}

/** Validates the statuses, and renews the instance's deadline and leases. Returns the leased items. @throws 400 */
function renewLeases(
  { state }: ServerContext,
  deps: ControllerDependencies,
  instance: EngineInstance,
  statuses: readonly TaskStatus[] | null,
): readonly WorkItem[] {
  const count = statuses?.length ?? 0;
  if (count > STATUSES_MAX) throw errors.tooMany({ what: "taskStatuses", count, limit: STATUSES_MAX });
  if (statuses?.some(({ internalTaskID }) => internalTaskID === "") === true)
    throw errors.missing({ what: "taskStatuses.internalTaskID: the item that a status is about" });
  if (instance.Status === "active") deps.instances.renew(instance.ID);
  const leased = state.byIndex("workItems", "byInstance", instance.ID);
  for (const { ID } of leased) deps.leases.renew(ID);
  return leased;
}

/** The engines whose work the instance requests. @throws `foreignEngine` */
function requestedEngines(instance: EngineInstance, { requestWorkForEngineIds: requested }: WorkRequest): string[] {
  const own = [instance.EngineID, ...instance.AdditionalEngineIDs];
  if (requested === null || requested.length === 0) return own;
  if (requested.length > ENGINES_MAX)
    throw errors.tooMany({ what: "requestWorkForEngineIds", count: requested.length, limit: ENGINES_MAX });
  for (const id of requested) if (!own.includes(id.toLowerCase())) throw errors.foreignEngine({ id });
  return [...new Set(requested.map((id) => id.toLowerCase()))];
}

/**
 * The outcomes in a report: each item's own status, or else the status of the whole work request. Items that are
 * already settled are skipped, because an instance repeats them after a lost response.
 */
function settlementsOf(
  view: ReadView,
  instance: EngineInstance,
  { taskStatuses, workRequestID, workRequestStatus, workRequestDetails }: WorkRequest | InstanceStatus,
  leased: readonly WorkItem[],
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
  if (!leased.some(({ Lease: lease }) => lease?.WorkRequestID === workRequestID)) return found;
  const reason = whole === "failed" ? workRequestStatus : "";
  const detail = workRequestDetails.slice(0, DETAIL_MAX_CHARS);
  return [{ itemID: "", workRequestID, outcome: whole, reason, detail, output: null }];
}

/**
 * Accepts results for items that failed because this instance's lease expired, since no other instance will run them.
 */
async function acceptLateResults(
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

/** `terminate` if the instance, its launch or its host should stop, `wait` if its host is paused or draining. */
function nextAction(view: ReadView, instance: EngineInstance, nowMs: number): Work["action"] {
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

/** An instance may lease work only from its own namespace, whichever engines it names and whatever replaces them. */
function ownQueues(view: ReadView, instance: EngineInstance, engineIDs: readonly string[]): string[] {
  const namespace = namespaceOfInstance(view, instance);
  return queuesOf(view, engineIDs).filter((id) => view.get("engines", id)?.Namespace === namespace);
}

const hasQueued = (view: ReadView, engineID: string): boolean => {
  for (const _ of view.scanIndex("workItems", "queue", { prefix: queuePrefix(engineID) })) return true;
  return false;
};

const idle = (action: Work["action"]): Work => ({
  action: action === "terminate" ? "terminate" : "wait",
  workRequestID: "",
  workItem: [],
});

const processing = (items: readonly WorkItem[]): Work => ({
  action: "process",
  workRequestID: items[0]?.Lease?.WorkRequestID ?? "",
  workItem: items.map(workView),
});
