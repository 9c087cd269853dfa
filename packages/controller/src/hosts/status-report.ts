import { jobEvaluation, moveAllocations, nodeEvaluations } from "@steppe/leader";
import type { ServerContext } from "@steppe/access";
import { nowNs } from "@steppe/shared";
import { jobKey } from "@steppe/state";
import {
  AllocClientStatus,
  AllocDesiredStatus,
  type AllocClientUpdate,
  type ControllerHost,
  type Evaluation,
  EvalTrigger,
  HostMode,
  NodeStatus,
} from "@steppe/structs";

import { errors } from "../errors.js";
import type { ControllerParts } from "../parts.js";
import type { HostAction, HostStatus } from "../schemas/hosts.js";
import { type Difference, difference } from "./difference.js";
import { isGuarded } from "./registration-proof.js";

const CONTAINERS_MAX = 4096;
const LOG_TAIL_MAX_CHARS = 64 * 1024;

const NUMBERS = [
  ...(["CPUUtilized", "diskAvailableOptAiware", "diskAvailableRoot", "memoryAvailable", "memoryUsed"] as const),
  ...(["numCPU", "numContainers", "numEngineInstances", "numGPU", "vCPUAvailable"] as const),
];

/** A host's node has a row for each of its graphics processors, and shares for each processor: nobody may make up a million of them. */
const MOST: Partial<Record<keyof HostStatus, number>> = { numCPU: 65_536, numGPU: 1024 };

/** What a host reports, within bounds. @throws 400 */
export function checkStatus(status: HostStatus): void {
  const containers = status.containerStatus ?? [];
  if (containers.length > CONTAINERS_MAX)
    throw errors.tooMany({ what: "containers", count: containers.length, limit: CONTAINERS_MAX });
  for (const { logTail, dockerContainerId, launchID } of containers) {
    if (logTail.length > LOG_TAIL_MAX_CHARS)
      throw errors.invalid({ field: "logTail", expected: `at most ${LOG_TAIL_MAX_CHARS} characters` });
    if (dockerContainerId === "") throw errors.missing({ what: `dockerContainerId of launch ${launchID || "(none)"}` });
  }
  for (const field of NUMBERS) {
    const [value, most] = [status[field], MOST[field] ?? Number.MAX_SAFE_INTEGER];
    if (value < 0 || value > most) throw errors.invalid({ field, expected: `between 0 and ${most}` });
  }
}

/**
 * Takes a host's report and answers with what it is to do. Nothing is written unless the report changes the state of an allocation: a fleet
 * that just goes on costs memory and time of this server only.
 */
export async function reportStatus(
  context: ServerContext,
  parts: ControllerParts,
  host: ControllerHost,
  status: HostStatus,
): Promise<HostAction> {
  checkStatus(status);
  const { state, clock } = context;
  const { reports, settings } = parts;
  for (const launchID of reports.record(host.ID, status, clock.nowMs()))
    context.logger.warn(
      `controller: host ${host.ID} reports changing containers for launch ${launchID}: do two machines have its identity?`,
    );
  parts.hosts.beat(host.ID);
  // One that was told to end, and is wanted again, has missed nothing.
  const wasToEnd = reports.mayHaveEnded(host.ID);
  const wasLate = (await takeBack(context, host)) && !wasToEnd;
  const compare = (): Difference =>
    difference({
      view: state,
      host: state.get("controllerHosts", host.ID) ?? host,
      node: state.get("nodes", host.ID),
      containers: status.containerStatus ?? [],
      missing: (allocID) => reports.missing(host.ID, allocID),
      missingReports: settings.missingReports,
      orderedAtMs: (allocID) => reports.orderedAtMs(host.ID, allocID),
      launchTimeoutMs: settings.launchTimeoutMs,
      graceMs: settings.instanceGraceMs,
      launchesProve: isGuarded(context, parts),
      nowMs: clock.nowMs(),
    });
  const answer = ({ action }: Difference): HostAction => {
    reports.ordered(host.ID, action, clock.nowMs());
    return wasLate && action.mode === HostMode.continue ? { ...action, ...LATE } : action;
  };
  const found = compare();
  const { updates, moves } = found;
  if (updates.length === 0 && moves.length === 0) return answer(found);
  if (moves.length > 0) await moveAllocations(context, moves, EvalTrigger.allocStop);
  if (updates.length > 0) await reportAllocations(context, updates);
  reports.forget(
    host.ID,
    updates.map(({ ID }) => ID),
  );
  // The write may have taken long. An order from before it could arrive after those that a later report was answered with, and undo them.
  return answer(compare());
}

const LATE = {
  reason: "late",
  detail: "The host missed its reports, and goes on. What was placed elsewhere meanwhile is to be terminated.",
};

/** A host that was missed and reports again is one as before. Returns whether it was missed. */
async function takeBack(context: ServerContext, host: ControllerHost): Promise<boolean> {
  const { state, clock, propose } = context;
  const node = state.get("nodes", host.ID);
  if (node?.Status !== NodeStatus.down || state.get("controllerHosts", host.ID)?.Mode === HostMode.terminate)
    return false;
  const nowMs = clock.nowMs();
  const evaluations = nodeEvaluations(context, node);
  const message = "Host reports again";
  await propose("nodeStatusUpdate", { nodeID: host.ID, status: NodeStatus.ready, nowMs, message, evaluations });
  return true;
}

/** Writes what has become of allocations, with the evaluations of the jobs that have lost one. */
export async function reportAllocations(
  context: Pick<ServerContext, "state" | "clock" | "random" | "propose">,
  updates: readonly AllocClientUpdate[],
): Promise<void> {
  const evaluations = lossEvaluations(context, updates);
  await context.propose("allocClientUpdate", { allocs: [...updates], evaluations, nowNs: nowNs(context.clock) });
}

/** One evaluation for each job that wants an allocation back which has ended. */
export function lossEvaluations(
  context: Pick<ServerContext, "state" | "clock" | "random">,
  updates: readonly AllocClientUpdate[],
): Evaluation[] {
  const { state } = context;
  const byJob = new Map<string, Evaluation>();
  for (const { ID, ClientStatus: status } of updates) {
    if (status !== AllocClientStatus.failed && status !== AllocClientStatus.complete) continue;
    const alloc = state.get("allocations", ID);
    if (alloc?.DesiredStatus !== AllocDesiredStatus.run) continue;
    const key = jobKey(alloc.Namespace, alloc.JobID);
    const job = state.get("jobs", key);
    if (job === undefined || job.Stop || byJob.has(key)) continue;
    const trigger = status === AllocClientStatus.failed ? EvalTrigger.retryFailedAlloc : EvalTrigger.allocStop;
    byJob.set(key, jobEvaluation(context, job, trigger, { JobModifyIndex: job.ModifyIndex }));
  }
  return [...byJob.values()];
}
