import { copiesOf, findRegrouping, presentGroup, unreleasedField } from "@steppe/scheduler";
import { nowNs } from "@steppe/shared";
import { deploymentOf, jobKey, type ReadView, unlimitedMemoryErrors } from "@steppe/state";
import {
  type Allocation,
  COUNT_MAX,
  decode,
  EvalTrigger,
  findGroup,
  formatErrors,
  type Job,
  type JobScaleRequest,
  JobScaleRequestSchema,
  JobType,
  needsEvaluation,
  type ScalingPolicy,
  type TaskGroup,
  terminalStatus,
} from "@steppe/structs";

import { errors } from "../../errors.js";
import { submitterField } from "./submitter.js";
import { requireNamespace } from "../authorization.js";
import type { Handlers } from "../nomad-context.js";
import { readMeta } from "../response-meta.js";
import { requireRegistrationEnabled } from "./registration.js";
import { jobEvaluation } from "@steppe/leader";

/** Scaling: group counts, scaling policies and scaling events. */
export const scalingHandlers = {
  getJobScale: (view, { params, namespace }) => {
    const key = jobKey(namespace, params.id);
    const job = view.get("jobs", key);
    if (!job) return { missing: "job not found", index: view.rowIndex("jobs", key) };
    const events = view.get("scalingEvents", key);
    const allocs = view.byIndex("allocations", "byJob", key);
    const index = allocs
      .map((alloc) => alloc.ModifyIndex)
      .reduce((most, each) => Math.max(most, each), Math.max(job.ModifyIndex, events?.ModifyIndex ?? 0));
    const groups = job.TaskGroups.map((group) => [
      group.Name,
      { ...groupScale(job, group, allocs), Events: events?.ScalingEvents[group.Name] ?? null },
    ]);
    const data = {
      JobID: job.ID,
      Namespace: job.Namespace,
      JobCreateIndex: job.CreateIndex,
      JobModifyIndex: job.ModifyIndex,
      JobStopped: job.Stop,
      TaskGroups: Object.fromEntries(groups) as unknown,
    };
    return { data, index };
  },

  scaleJob: async (context, request) => {
    requireRegistrationEnabled(context, request);
    const { params, namespace, body } = request;
    const input = decode(JobScaleRequestSchema, body ?? {});
    if (params.id === "") throw errors.jobIDMissing();
    const name = input.Target?.["Group"] ?? "";
    if (name === "") throw errors.scaleGroupMissing();
    if (input.Target?.["Job"] && input.Target["Job"] !== params.id) throw errors.jobIDMismatch();
    const job = context.state.get("jobs", jobKey(namespace, params.id));
    if (!job) throw errors.namedJobNotFound({ jobID: params.id });
    const group = findGroup(job, name);
    if (!group) throw unknownGroup(context.state, job, name);
    checkCount(job, group, input);
    // The job may be older than its namespace's quota, or than the rule.
    const scaled = { ...group, Count: input.Count ?? group.Count };
    const isGrowing = scaled.Count > group.Count;
    const uncounted = isGrowing ? unlimitedMemoryErrors(context.state, { ...job, TaskGroups: [scaled] }) : [];
    if (uncounted.length > 0) throw errors.invalidJob({ text: formatErrors(uncounted) });
    const changes = input.Count !== null;
    const evaluation = changes && needsEvaluation(job) ? jobEvaluation(context, job, EvalTrigger.jobScaling) : null;
    const status = deploymentOf(context.state, job)?.Status;
    const waiting = status === undefined ? "has not begun" : status === "pending" && "waits for another region";
    const timeNs = nowNs(context.clock);
    const { Message, Error, Meta, Count } = input;
    const { index, result } = await context.propose("jobScale", {
      namespace,
      jobID: job.ID,
      group: name,
      count: Count,
      event: { Time: timeNs, Count, Message, Error, Meta, EvalID: evaluation?.ID ?? null },
      evaluation,
      enforceIndex: input.EnforceIndex ? input.JobModifyIndex : null,
      submitTimeNs: timeNs,
      ...(changes && unreleasedField(context.state, job, { endsCopies: Count === 0 })),
      ...submitterField(context, request),
    });
    const reason = result.lacksImages
      ? `Version ${job.Version} did not get its images`
      : `The deployment of version ${job.Version} ${waiting || "has failed"}`;
    const data = {
      EvalID: evaluation?.ID ?? "",
      EvalCreateIndex: evaluation ? index : 0,
      JobModifyIndex: result.jobModifyIndex,
      Warnings:
        result.earlierVersion === undefined
          ? ""
          : `${reason}, so the job returns to version ${result.earlierVersion} with the new count${result.exceptions ?? ""}. To try the ${waiting ? "new" : "failed"} version again, run its job file.`,
      ...readMeta(index),
    };
    return { data, index };
  },

  listScalingPolicies: (view, { namespace, query, identity, endpoint }) => {
    const [job, type] = [query.get("job") ?? "", query.get("type") ?? ""];
    const capabilities = endpoint.capability.split("|");
    const isVisible = (space: string): boolean =>
      namespace === "*" ? capabilities.some((capability) => identity.allows(capability, space)) : space === namespace;
    const rows = [...view.scan("scalingPolicies")].filter(
      ({ Target, Type }) =>
        isVisible(namespaceOf(Target)) &&
        (job === "" || Target?.["Job"] === job) &&
        (type === "" || Type.startsWith(type)),
    );
    return { data: rows.map(policyStub), index: view.tableIndex("scalingPolicies") };
  },

  getScalingPolicy: (view, request) => {
    const row = view.get("scalingPolicies", request.params.id);
    if (!row) return { missing: "policy not found", index: view.rowIndex("scalingPolicies", request.params.id) };
    requireNamespace(request, { Namespace: namespaceOf(row.Target), JobID: row.Target?.["Job"] });
    return { row, index: row.ModifyIndex };
  },
} satisfies Partial<Handlers>;

function unknownGroup(view: ReadView, job: Job, group: string): Error {
  const allocs = copiesOf(view, job);
  const renamed = allocs.find((one) => one.TaskGroup === group && presentGroup(one) !== group && !terminalStatus(one));
  if (renamed) return errors.scaleGroupRenamed({ group, version: renamed.Job.Version });
  const regrouping = findRegrouping(view, job, allocs);
  const version = regrouping?.isPromoted === false ? regrouping.removed.get(group)?.Version : undefined;
  return version === undefined ? errors.scaleGroupUnknown({ group }) : errors.scaleGroupRenamed({ group, version });
}

/** A group's desired count, and the counts of its non-terminal allocations. */
function groupScale(job: Job, group: TaskGroup, allocs: readonly Allocation[]): Record<string, number> {
  const counts = { Desired: group.Count, Placed: 0, Running: 0, Healthy: 0, Unhealthy: 0 };
  for (const alloc of allocs) {
    if (alloc.TaskGroup !== group.Name || terminalStatus(alloc) || alloc.Job.CreateIndex !== job.CreateIndex) continue;
    counts.Placed++;
    if (alloc.ClientStatus === "running") counts.Running++;
    if (alloc.DeploymentStatus?.Healthy === true) counts.Healthy++;
    if (alloc.DeploymentStatus?.Healthy === false) counts.Unhealthy++;
  }
  return counts;
}

/** @throws 400 */
function checkCount(job: Job, group: TaskGroup, { Count: count, Error: error }: JobScaleRequest): void {
  if (count === null) return;
  if (error) throw errors.scaleErrorWithCount();
  if (count < 0) throw errors.scaleNegative();
  if (count > COUNT_MAX) throw errors.scaleOverLimit({ count, max: COUNT_MAX });
  if ((job.Type === JobType.system || job.Type === JobType.sysbatch) && count > 1)
    throw errors.scaleSystem({ type: job.Type });
  const policy = group.Scaling;
  if (policy && count > policy.Max) throw errors.scaleOverMaximum({ count, max: policy.Max });
  if (policy && count < policy.Min) throw errors.scaleUnderMinimum({ count, min: policy.Min });
}

const namespaceOf = (target: ScalingPolicy["Target"]): string => target?.["Namespace"] ?? "";

const policyStub = ({ ID, Enabled, Type, Target, CreateIndex, ModifyIndex }: ScalingPolicy) => ({
  ID,
  Enabled,
  Type,
  Target,
  CreateIndex,
  ModifyIndex,
});
