import { DeploymentStatus } from "@steppe/structs";
import { type Deployment, jobKey } from "../../schema/rows.js";
import type { Txn } from "../../txn.js";

/**
 * Whether a deployment that has succeeded can still fail. The command of a Compose release judges the new copies for
 * longer than the deployment does, and marks their version as unstable when it gives that up.
 */
export function canFailAfterSuccess(read: Pick<Txn, "get">, deployment: Deployment): boolean {
  const { Namespace, JobID, JobVersion, JobCreateIndex, Status } = deployment;
  const job = read.get("jobs", jobKey(Namespace, JobID));
  if (Status !== DeploymentStatus.successful || !job?.ComposeRelease || job.Stop || job.Stable) return false;
  return job.Version === JobVersion && job.CreateIndex === JobCreateIndex;
}
