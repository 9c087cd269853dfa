import { timestampNs } from "@steppe/shared";
import { jobKey, type ReadView } from "@steppe/state";
import { type Deployment, DeploymentStatus, DeploymentStatusDescription, PROJECT_META } from "@steppe/structs";

import type { LeaderContext } from "../loops/leader-context.js";
import { deploymentEvaluation } from "./deployment-progress.js";

/** Whether the `ReleaseWatcher` promotes the deployment's canaries, after it has observed them. */
export function isPromotedAsRelease(view: ReadView, { Namespace, JobID }: Deployment): boolean {
  const job = view.get("jobs", jobKey(Namespace, JobID));
  return Boolean(job?.ComposeRelease) && job?.Meta?.[PROJECT_META] !== undefined;
}

/** Promotes the canaries of all groups. */
export function promoteDeployment(context: LeaderContext, deployment: Deployment): Promise<unknown> {
  return context.propose("deploymentPromote", {
    deploymentID: deployment.ID,
    groups: null,
    update: {
      DeploymentID: deployment.ID,
      Status: DeploymentStatus.running,
      StatusDescription: DeploymentStatusDescription.running,
    },
    evaluation: deploymentEvaluation(context, deployment),
    nowNs: timestampNs(context.clock.nowMs()),
  });
}
