import {
  deploymentActive,
  findGroup,
  isHeldUpByRegion,
  isRolloutCoordinated,
  JOB_HISTORY_LOG_VERSION,
  type ScalingEvent,
  withoutRolloutCoordination,
} from "@steppe/structs";
import { errors } from "../../errors.js";
import { deploymentOf } from "../../rules/jobs/approved-versions.js";
import { scalePreparedJob } from "../../rules/jobs/multiregion.js";
import {
  runningSpecification,
  UNRELEASED_GROUPS_LOG_VERSION,
  type UnreleasedGroups,
} from "../../rules/jobs/rejected-versions.js";
import { type Evaluation, type Job, jobKey } from "../../schema/rows.js";
import type { Txn } from "../../txn.js";
import { command } from "../command.js";
import { putEvaluations } from "../evaluations.js";
import { putSubmitter, type Submitted } from "./job-versions.js";
import { checkEnforceIndex, upsertJob } from "./jobs.js";

/** How many events each group keeps. */
const EVENTS_PER_GROUP = 20;

export interface JobScalePayload extends Submitted {
  namespace: string;
  jobID: string;
  group: string;
  /** Null leaves the count as it is: only the event is recorded. */
  count: number | null;
  event: Omit<ScalingEvent, "PreviousCount" | "CreateIndex">;
  evaluation: Evaluation | null;
  enforceIndex?: number | null;
  submitTimeNs: number;
  unreleased?: UnreleasedGroups;
}

export interface JobScaleResult {
  index: number;
  jobModifyIndex: number;
  /** The version that was scaled, if it was not the current one, because that has failed its deployment. */
  earlierVersion?: number;
  /** See `RunningSpecification.exceptions`. */
  exceptions?: string;
  /** See `RunningSpecification.lacksImages`. */
  lacksImages?: true;
}

/** Changes the count of one group, which creates a new job version, and records a scaling event. */
export const jobScale = command<JobScalePayload, JobScaleResult>({
  fieldsSince: { submitter: JOB_HISTORY_LOG_VERSION, unreleased: UNRELEASED_GROUPS_LOG_VERSION },
  apply: (txn, payload) => {
    const { namespace, jobID, group: name, count, event, evaluation, enforceIndex, submitTimeNs } = payload;
    const key = jobKey(namespace, jobID);
    const job = txn.get("jobs", key);
    const group = findGroup(job, name);
    if (!job || !group) throw errors.jobNotFound();
    checkEnforceIndex(job, enforceIndex);
    let written = job;
    let earlierVersion: number | undefined;
    let exceptions: string | undefined;
    let lacksImages: true | undefined;
    if (count !== null) {
      const actsAlone = txn.uses("actAlone");
      const active = txn.byIndex("deployments", "byJob", key).filter(deploymentActive);
      // A rollout that merely waits for its turn is not given up, or an autoscaler would end most of them.
      if (active.some((one) => !(actsAlone && isHeldUpByRegion(one)))) throw errors.scalingBlocked();
      const running = runningSpecification(txn, job, { endsCopies: count === 0, unreleased: payload.unreleased });
      ({ earlierVersion, exceptions, lacksImages } = running);
      if (!findGroup(running.job, name)) throw errors.rejectedGroup({ group: name });
      // The handler has checked the limits of the current version.
      const { Min: min = count, Max: max = count } = findGroup(running.job, name)?.Scaling ?? {};
      if (earlierVersion !== undefined && (count < min || count > max))
        throw errors.earlierScalingLimits({ version: earlierVersion, min, max });
      const TaskGroups = running.job.TaskGroups.map((one) => (one.Name === name ? { ...one, Count: count } : one));
      const isLocal = actsAlone && count !== group.Count && !awaitsDeployment(txn, job);
      const scaled = isLocal ? withoutRolloutCoordination(running.job) : running.job;
      scalePreparedJob(txn, key, name, count);
      // Carry the submitted source text over to the new version: only a count differs.
      written = upsertJob(txn, { ...scaled, TaskGroups, SubmitTime: submitTimeNs }, running.submission);
      putSubmitter(txn, written, payload.submitter);
    }
    putEvent(txn, job, name, { ...event, PreviousCount: group.Count, CreateIndex: txn.index });
    if (evaluation) {
      evaluation.JobModifyIndex = written.JobModifyIndex;
      putEvaluations(txn, [evaluation]);
    }
    return {
      index: txn.index,
      jobModifyIndex: written.JobModifyIndex,
      ...(earlierVersion !== undefined && { earlierVersion }),
      ...(exceptions && { exceptions }),
      ...(lacksImages && { lacksImages }),
    };
  },
});

/** Whether a multiregion version has not reached its deployment yet. A new count must not let it skip its turn. */
function awaitsDeployment(txn: Txn, job: Job): boolean {
  if (!isRolloutCoordinated(job) || job.Stable || deploymentOf(txn, job)) return false;
  return txn
    .byIndex("evaluations", "byJob", jobKey(job.Namespace, job.ID))
    .some(({ Status, JobModifyIndex, AwaitedJobs }) =>
      Status === "pending"
        ? JobModifyIndex === job.JobModifyIndex
        : Status === "blocked" && Boolean(AwaitedJobs?.length),
    );
}

function putEvent(txn: Txn, { Namespace, ID }: Job, group: string, event: ScalingEvent): void {
  const row = txn.get("scalingEvents", jobKey(Namespace, ID));
  const events = [event, ...(row?.ScalingEvents[group] ?? [])].slice(0, EVENTS_PER_GROUP);
  txn.put("scalingEvents", {
    Namespace,
    JobID: ID,
    ScalingEvents: { ...row?.ScalingEvents, [group]: events },
    CreateIndex: 0,
    ModifyIndex: 0,
  });
}
