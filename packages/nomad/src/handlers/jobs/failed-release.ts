// `RetryFailed`. The scheduler updates nothing after a failed deployment, so only a new version tries a release again.
// A client has to ask for that: programs written for Nomad register an unchanged job and expect no change.
import { requiredLogVersion } from "@steppe/peers";
import { deploymentOf, type ReadView } from "@steppe/state";
import { DeploymentStatus, hasFailedByPeer, type Job, RELEASE_RETRY_LOG_VERSION } from "@steppe/structs";

/** Undefined unless the deployment of the job's current version has failed. */
export function failedReleaseOf(view: ReadView, job: Job): { Version: number; IsRetried: boolean } | undefined {
  const deployment = job.Stop ? undefined : deploymentOf(view, job);
  if (deployment?.Status !== DeploymentStatus.failed) return undefined;
  // At every log version, `multiregionFinish` tries a release again that has failed only because of another region.
  const IsRetried = requiredLogVersion(view) >= RELEASE_RETRY_LOG_VERSION || hasFailedByPeer(deployment);
  return { Version: job.Version, IsRetried };
}

/** The part of a registration's payload that tries a failed release again. */
export function retryField(view: ReadView, job: Job | undefined): { retriedIndex?: number } {
  return job && failedReleaseOf(view, job)?.IsRetried ? { retriedIndex: job.JobModifyIndex } : {};
}
