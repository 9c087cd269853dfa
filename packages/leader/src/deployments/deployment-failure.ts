import { timestampNs } from "@steppe/shared";
import { type Deployment, DeploymentStatus, type Evaluation } from "@steppe/structs";

import type { LeaderContext } from "../loops/leader-context.js";
import { deploymentEvaluation } from "./deployment-progress.js";
import { rollbackOf } from "./deployment-rollback.js";

/** Fails a deployment, and registers its revert in the same log entry. `groups` are as for `rollbackOf`. */
export async function failDeployment(
  context: LeaderContext,
  deployment: Deployment,
  reason: string,
  groups?: readonly string[],
): Promise<{ index: number; evaluation: Evaluation; version: number | null }> {
  const { state, clock, propose } = context;
  let rollback = rollbackOf(state, deployment, reason, clock.nowMs(), groups);
  if (rollback.proven?.length) {
    const nowNs = timestampNs(clock.nowMs());
    await propose("deploymentPromote", { deploymentID: deployment.ID, groups: rollback.proven, nowNs });
    rollback = rollbackOf(state, deployment, reason, clock.nowMs(), groups);
  }
  const { job, version, description } = rollback;
  const evaluation = deploymentEvaluation(context, deployment);
  const { index } = await propose("deploymentStatusUpdate", {
    update: { DeploymentID: deployment.ID, Status: DeploymentStatus.failed, StatusDescription: description },
    job,
    decidedAt: state.index,
    evaluation,
    nowNs: timestampNs(clock.nowMs()),
  });
  return { index, evaluation, version };
}
