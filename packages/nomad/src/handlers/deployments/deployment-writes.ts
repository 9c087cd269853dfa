import { escapeControls, nowNs } from "@steppe/shared";
import { canFailAfterSuccess } from "@steppe/state";
import {
  decode,
  type Deployment,
  deploymentActive,
  type DeploymentRequest,
  DeploymentRequestSchema,
  DeploymentStatus,
  DeploymentStatusDescription,
  type Evaluation,
  runningDescription,
} from "@steppe/structs";

import type { ServerContext } from "@steppe/server-context";
import type { ParsedRequest, WriteResult } from "@steppe/pipeline";
import type { Handlers } from "../nomad-context.js";
import {
  awaitsPromotion,
  deploymentEvaluation,
  failDeployment,
  healthyCanaries,
  rollbackOf,
  shortened,
} from "@steppe/leader";
import { errors } from "../../errors.js";
import { requireNamespace } from "../authorization.js";
import { parseID } from "../ids.js";
import { writeResult } from "../response-meta.js";

/** Operator actions on a deployment. */
export const deploymentWriteHandlers = {
  failDeployment: async (context, request) => {
    const deployment = activeDeployment(context, request, "fail");
    const { Reason } = decode(DeploymentRequestSchema, request.body ?? {});
    const reason = `${DeploymentStatusDescription.failedByUser}${Reason ? `: ${shortened(escapeControls(Reason))}` : ""}`;
    const { index, evaluation, version } = await failDeployment(context, deployment, reason);
    return deploymentResponse(index, evaluation, version);
  },

  pauseDeployment: async (context, request) => {
    const { Pause } = bodyOf(request);
    const deployment = activeDeployment(context, request, Pause ? "pause" : "resume");
    const Status = Pause ? DeploymentStatus.paused : DeploymentStatus.running;
    const waiting = Object.values(deployment.TaskGroups).filter(awaitsPromotion);
    const StatusDescription = Pause
      ? DeploymentStatusDescription.paused
      : runningDescription(waiting.map((group) => group.AutoPromote));
    // Resuming needs an evaluation, to place the allocations that the pause held back.
    const evaluation = Pause ? null : deploymentEvaluation(context, deployment);
    const { index } = await context.propose("deploymentStatusUpdate", {
      update: { DeploymentID: deployment.ID, Status, StatusDescription },
      evaluation,
      nowNs: nowNs(context.clock),
    });
    return deploymentResponse(index, evaluation);
  },

  promoteDeployment: async (context, request) => {
    const { All, Groups } = bodyOf(request);
    const deployment = activeDeployment(context, request, "promote");
    if (!All && (Groups ?? []).length === 0) throw errors.promoteNothing();
    const names = All ? null : (Groups ?? []);
    const promoted = checkPromotion(context, deployment, names);
    const left = Object.entries(deployment.TaskGroups).some(
      ([name, group]) => awaitsPromotion(group) && !promoted.includes(name),
    );
    const StatusDescription = left ? deployment.StatusDescription : DeploymentStatusDescription.running;
    const evaluation = deploymentEvaluation(context, deployment);
    const { index } = await context.propose("deploymentPromote", {
      deploymentID: deployment.ID,
      groups: names,
      // A paused deployment stays paused until it is resumed.
      update:
        deployment.Status === DeploymentStatus.paused
          ? null
          : { DeploymentID: deployment.ID, Status: DeploymentStatus.running, StatusDescription },
      evaluation,
      nowNs: nowNs(context.clock),
    });
    return deploymentResponse(index, evaluation);
  },

  setDeploymentHealth: async (context, request) => {
    const body = bodyOf(request);
    const healthy = body.HealthyAllocationIDs ?? [];
    const unhealthy = body.UnhealthyAllocationIDs ?? [];
    const deployment = activeDeployment(context, request, "set health of allocations for");
    if (healthy.length + unhealthy.length === 0) throw errors.healthNothing();
    checkAllocations(context, deployment, healthy, unhealthy);
    // Marking any allocation as unhealthy by hand fails the whole deployment.
    const fails = unhealthy.length > 0;
    const reason = DeploymentStatusDescription.failedAllocations;
    const groups = unhealthy.map((id) => context.state.get("allocations", id)?.TaskGroup ?? "");
    const rollback = fails ? rollbackOf(context.state, deployment, reason, context.clock.nowMs(), groups) : undefined;
    const evaluation = deploymentEvaluation(context, deployment);
    const { index } = await context.propose("deploymentAllocHealth", {
      deploymentID: deployment.ID,
      decidedAt: context.state.index,
      healthyAllocIDs: healthy,
      unhealthyAllocIDs: unhealthy,
      nowNs: nowNs(context.clock),
      update: rollback
        ? {
            DeploymentID: deployment.ID,
            Status: DeploymentStatus.failed,
            StatusDescription: rollback.description,
          }
        : null,
      job: rollback?.job ?? null,
      evaluation,
    });
    return deploymentResponse(index, evaluation, rollback?.version ?? null);
  },

  unblockDeployment: async (context, request) => {
    const { DeploymentID } = decode(DeploymentRequestSchema, request.body ?? {});
    if (DeploymentID !== "" && DeploymentID !== request.params.id) throw errors.deploymentIDMismatch();
    const deployment = activeDeployment(context, request, "unblock");
    if (deployment.Status !== DeploymentStatus.blocked) throw errors.deploymentNotBlocked();
    const evaluation = deploymentEvaluation(context, deployment);
    const { index } = await context.propose("deploymentStatusUpdate", {
      update: {
        DeploymentID: deployment.ID,
        Status: DeploymentStatus.successful,
        StatusDescription: DeploymentStatusDescription.successful,
      },
      evaluation,
      nowNs: nowNs(context.clock),
    });
    return deploymentResponse(index, evaluation);
  },
} satisfies Partial<Handlers>;

/** Decodes the body, whose DeploymentID must equal the path's. @throws 400 */
function bodyOf(request: ParsedRequest<"id">): DeploymentRequest {
  const body = decode(DeploymentRequestSchema, request.body ?? {});
  if (body.DeploymentID !== request.params.id) throw errors.deploymentIDMismatch();
  return body;
}

/** @throws 404, 403, or 400 if the deployment is terminal */
function activeDeployment({ state }: ServerContext, request: ParsedRequest<"id">, action: string): Deployment {
  const deployment = state.get("deployments", parseID("deployment", request.params.id));
  if (!deployment) throw errors.deploymentNotFound();
  requireNamespace(request, deployment);
  const failsLate = action === "fail" && canFailAfterSuccess(state, deployment);
  if (!deploymentActive(deployment) && !failsLate) throw errors.deploymentOver({ action });
  return deployment;
}

/** Returns the groups to promote. @throws 400 unless all their canaries are healthy */
function checkPromotion({ state }: ServerContext, deployment: Deployment, names: readonly string[] | null): string[] {
  for (const name of names ?? []) if (!deployment.TaskGroups[name]) throw errors.promoteUnknownGroup({ group: name });
  const groups = Object.entries(deployment.TaskGroups).filter(
    ([name, group]) => awaitsPromotion(group) && (names === null || names.includes(name)),
  );
  if (groups.length === 0) throw errors.noCanaries();
  for (const [name, group] of groups) {
    const healthy = healthyCanaries(state, group);
    if (healthy < group.DesiredCanaries)
      throw errors.canariesUnhealthy({ group: name, healthy, desired: group.DesiredCanaries });
  }
  return groups.map(([name]) => name);
}

/** @throws 400 */
function checkAllocations(
  { state }: ServerContext,
  deployment: Deployment,
  healthy: readonly string[],
  unhealthy: readonly string[],
): void {
  for (const id of [...healthy, ...unhealthy]) {
    const alloc = state.get("allocations", id);
    if (!alloc) throw errors.healthUnknown({ id });
    if (alloc.DeploymentID !== deployment.ID) throw errors.healthForeign({ id, deployment: deployment.ID });
    if (healthy.includes(id) && unhealthy.includes(id)) throw errors.healthBoth({ id });
  }
}

const deploymentResponse = (
  index: number,
  evaluation: Evaluation | null,
  revertedVersion: number | null = null,
): WriteResult =>
  writeResult(index, {
    EvalID: evaluation?.ID ?? "",
    EvalCreateIndex: evaluation ? index : 0,
    DeploymentModifyIndex: index,
    RevertedJobVersion: revertedVersion,
  });
