import { jobEvaluation, moveAllocations, nodeEvaluations } from "@steppe/leader";
import type { ServerContext } from "@steppe/server-context";
import { nowNs } from "@steppe/shared";
import { jobKeyOf } from "@steppe/state";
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
import type { ControllerDependencies } from "../dependencies.js";
import type { HostAction, HostStatus } from "../schemas/hosts.js";
import { type Reconciliation, reconcile } from "./reconcile.js";
import { requiresRegistrationAuth } from "./registration-auth.js";

const CONTAINERS_MAX = 4096;
const LOG_TAIL_MAX_CHARS = 64 * 1024;

const NUMBERS = [
  ...(["CPUUtilized", "diskAvailableOptAiware", "diskAvailableRoot", "memoryAvailable", "memoryUsed"] as const),
  ...(["numCPU", "numContainers", "numEngineInstances", "numGPU", "vCPUAvailable"] as const),
];

/** Upper bounds on reported counts. The node gets one device entry per GPU, so a huge number would exhaust memory. */
const MAXIMA: Partial<Record<keyof HostStatus, number>> = { numCPU: 65_536, numGPU: 1024 };

/** Validates the sizes and numbers of a report. @throws 400 */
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
    const [value, max] = [status[field], MAXIMA[field] ?? Number.MAX_SAFE_INTEGER];
    if (value < 0 || value > max) throw errors.invalid({ field, expected: `between 0 and ${max}` });
  }
}

/**
 * Processes a host's report and returns its orders. It writes to the log only if the status of an allocation or the
 * node changes, so a fleet in steady state costs only this server's memory and CPU.
 */
export async function reportStatus(
  context: ServerContext,
  deps: ControllerDependencies,
  host: ControllerHost,
  status: HostStatus,
): Promise<HostAction> {
  checkStatus(status);
  const { state, clock } = context;
  const { reports, settings } = deps;
  for (const launchID of reports.record(host.ID, status, clock.nowMs()))
    context.logger.warn(
      `controller: host ${host.ID} reports changing containers for launch ${launchID}: do two machines have its identity?`,
    );
  deps.hosts.renew(host.ID);
  // A host that was ordered to terminate and then resumed is not late.
  const wasTerminating = reports.mayHaveExited(host.ID);
  const wasLate = (await markReadyIfDown(context, host)) && !wasTerminating;
  const compare = (): Reconciliation =>
    reconcile({
      view: state,
      host: state.get("controllerHosts", host.ID) ?? host,
      node: state.get("nodes", host.ID),
      containers: status.containerStatus ?? [],
      missing: (allocID) => reports.missing(host.ID, allocID),
      missingReports: settings.missingReports,
      orderedAtMs: (allocID) => reports.orderedAtMs(host.ID, allocID),
      launchTimeoutMs: settings.launchTimeoutMs,
      graceMs: settings.instanceGraceMs,
      useLaunchSecrets: requiresRegistrationAuth(context, deps),
      nowMs: clock.nowMs(),
    });
  const respond = ({ action }: Reconciliation): HostAction => {
    reports.recordResponse(host.ID, action, clock.nowMs());
    return wasLate && action.mode === HostMode.continue ? { ...action, ...LATE } : action;
  };
  const found = compare();
  const { updates, moves } = found;
  if (updates.length === 0 && moves.length === 0) return respond(found);
  if (moves.length > 0) await moveAllocations(context, moves, EvalTrigger.allocStop);
  if (updates.length > 0) await reportAllocations(context, updates);
  reports.forget(
    host.ID,
    updates.map(({ ID }) => ID),
  );
  // Reconcile again, because the write may have been slow. Orders computed before it could arrive after the response to
  // a later report, and undo that.
  return respond(compare());
}

const LATE = {
  reason: "late",
  detail: "The host is back after missing its reports. Launches that were replaced in the meantime must be terminated.",
};

/** Marks the node of a late host as ready again. Returns whether the host was late. */
async function markReadyIfDown(context: ServerContext, host: ControllerHost): Promise<boolean> {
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

/** Proposes allocation updates, with evaluations for the jobs that have lost an allocation. */
export async function reportAllocations(
  context: Pick<ServerContext, "state" | "clock" | "random" | "propose">,
  updates: readonly AllocClientUpdate[],
): Promise<void> {
  const evaluations = lossEvaluations(context, updates);
  await context.propose("allocClientUpdate", { allocs: [...updates], evaluations, nowNs: nowNs(context.clock) });
}

/** One evaluation for each job with an allocation that has finished but should be running. */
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
    const key = jobKeyOf(alloc);
    const job = state.get("jobs", key);
    if (job === undefined || job.Stop || byJob.has(key)) continue;
    const trigger = status === AllocClientStatus.failed ? EvalTrigger.retryFailedAlloc : EvalTrigger.allocStop;
    byJob.set(key, jobEvaluation(context, job, trigger, { JobModifyIndex: job.ModifyIndex }));
  }
  return [...byJob.values()];
}
