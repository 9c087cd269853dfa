// What the servers must keep, and what they must delete, by the tables of docs/reference/retention.md.
import { NS_PER_MS, NS_PER_SECOND } from "@steppe/shared";
import { type Change, jobKey } from "@steppe/state";
import {
  type Allocation,
  type Deployment,
  deploymentActive,
  type Evaluation,
  type Job,
  type Node,
} from "@steppe/structs";

import { FAST_COLLECTOR } from "../cluster/server-context.js";
import type { Problem } from "../model/observations.js";
import { type CommittedState, describe } from "./committed-state.js";
import { type Entry, hasEnded, runTimeMs } from "./entry.js";
import { userOfImage } from "./images.js";
import { TOLERANCE_MS } from "./retries.js";

const RULE = "what is needed is not collected";
const VERSIONS_KEPT = 7;

/** Whether an object that has last changed at this time is too young for the collector. */
type IsYoung = (changedMs: number, setting: keyof typeof FAST_COLLECTOR) => boolean;

export function wrongDeletion(entry: Entry, change: Change, hasFastCollector: boolean): Problem | undefined {
  if (change.after || !change.before) return undefined;
  const { state, model } = entry;
  // No run is as long as a default age.
  const isYoung: IsYoung = (changedMs, setting) =>
    !model.hasHappened("collection", "", state.earliestDecisionMs) &&
    entry.known.isPrompt &&
    (!hasFastCollector || state.nowMs - changedMs < FAST_COLLECTOR[setting] - TOLERANCE_MS);
  const broken = (what: string, reason: string | undefined, job?: string): Problem | undefined =>
    reason === undefined
      ? undefined
      : { rule: RULE, text: `${what} is deleted, although ${reason}`, ...(job && { job }) };
  if (change.table === "jobs")
    return broken(change.before.ID, keepsJob(entry, change.before, isYoung), change.before.ID);
  if (change.table === "jobVersions")
    return broken(`version ${change.before.Version}`, keepsVersion(entry, change.before), change.before.ID);
  if (change.table === "allocations")
    return broken(describe(change.before), keepsAllocation(entry, change.before, isYoung), change.before.JobID);
  if (change.table === "evaluations")
    return broken("an evaluation", keepsEvaluation(entry, change.before), change.before.JobID);
  if (change.table === "deployments")
    return broken("a deployment", keepsDeployment(entry, change.before), change.before.JobID);
  if (change.table === "nodes") return broken(change.before.Name, keepsNode(entry, change.before, isYoung));
  return undefined;
}

const isOpen = ({ Status }: Evaluation): boolean => Status === "pending" || Status === "blocked";

function keepsJob({ before, view, model, state, known }: Entry, job: Job, isYoung: IsYoung): string | undefined {
  const key = jobKey(job.Namespace, job.ID);
  if (model.hasHappened("purge", job.ID, state.earliestDecisionMs) || !known.isPrompt) return undefined;
  const allocs = before.byIndex("allocations", "byJob", key);
  if (!allocs.every(hasEnded)) return "an allocation has not ended";
  if (before.byIndex("evaluations", "byJob", key).some(isOpen)) return "an evaluation has not ended";
  if (before.withPrefix("jobVersions", `${key}\0`).some(({ VersionTag }) => VersionTag)) return "a version has a tag";
  if (view.byIndex("jobs", "byParent", key).length > 0) return "it has a child";
  const isAwaiting = ({ ID, Namespace, DependsOn, Status }: Job): boolean =>
    Status !== "dead" && DependsOn?.[0]?.Job === job.ID && known.has("jobs", jobKey(Namespace, ID));
  if ([...view.scan("jobs")].some(isAwaiting)) return "an unfinished job depends on it";
  const changedNs = Math.max(job.SubmitTime ?? 0, ...allocs.map(({ ModifyTime }) => ModifyTime));
  return isYoung(runTimeMs(changedNs), "jobMs") ? "it is young" : undefined;
}

function keepsVersion({ view }: Entry, { Namespace, ID, Version, VersionTag, Stable }: Job): string | undefined {
  const job = view.get("jobs", jobKey(Namespace, ID));
  if (!job) return undefined;
  const kept = [job, ...view.withPrefix("jobVersions", `${jobKey(Namespace, ID)}\0`)];
  if (VersionTag) return "it has a tag";
  if (Stable && !kept.some((one) => one.Stable && one.Version > Version)) return "it is the newest stable one";
  return new Set(kept.map((one) => one.Version)).size < VERSIONS_KEPT ? "the job has few versions" : undefined;
}

function keepsAllocation({ view, known }: Entry, alloc: Allocation, isYoung: IsYoung): string | undefined {
  if (!hasEnded(alloc)) return "it has not ended";
  if (isYoung(runTimeMs(alloc.ModifyTime), "evaluationMs")) return "it is young";
  const job = known.jobOf(alloc);
  if (job?.Stop !== false || job.CreateIndex !== alloc.Job.CreateIndex) return undefined;
  if (job.Type === "batch" && known.isCurrent(alloc)) return "its batch job is not stopped";
  const deployment = view.get("deployments", alloc.DeploymentID ?? "");
  if (deployment && deploymentActive(deployment)) return "its deployment is active";
  const awaitsReplacement = alloc.ClientStatus === "failed" && alloc.DesiredStatus === "run" && !alloc.NextAllocation;
  return awaitsReplacement && job.Type === "service" ? "it has failed, and is not replaced" : undefined;
}

function keepsEvaluation({ view }: Entry, evaluation: Evaluation): string | undefined {
  if (isOpen(evaluation)) return `it is ${evaluation.Status}`;
  return view.byIndex("allocations", "byEval", evaluation.ID).length > 0 ? "an allocation refers to it" : undefined;
}

function keepsDeployment({ view, known }: Entry, deployment: Deployment): string | undefined {
  const job = known.jobOf(deployment);
  if (job?.CreateIndex !== deployment.JobCreateIndex) return undefined;
  if (deploymentActive(deployment)) return "it is active";
  if (!view.byIndex("allocations", "byDeployment", deployment.ID).every(hasEnded)) return "an allocation has not ended";
  const others = view.byIndex("deployments", "byJob", jobKey(job.Namespace, job.ID));
  const isNewest = others.every(({ CreateIndex }) => CreateIndex < deployment.CreateIndex);
  return isNewest && !job.Stop && job.Version === deployment.JobVersion
    ? "it is that of the current version"
    : undefined;
}

function keepsNode({ before, model, state, known }: Entry, node: Node, isYoung: IsYoung): string | undefined {
  if (model.hasHappened("purgeNode", node.ID, state.earliestDecisionMs) || !known.isPrompt) return undefined;
  if (node.Status !== "down") return `it is ${node.Status}`;
  if (!before.byIndex("allocations", "byNode", node.ID).every(hasEnded)) return "an allocation has not ended";
  if (before.byIndex("hostVolumes", "byNode", node.ID).length > 0) return "it has a host volume";
  if ([...before.scan("csiClaims")].some(({ NodeID }) => NodeID === node.ID)) return "it has a claim on a volume";
  return isYoung(runTimeMs(node.StatusUpdatedAt * NS_PER_SECOND), "nodeMs") ? "it has just gone down" : undefined;
}

/** What the fast collector has had time to delete, and what no row of the manual's table can apply to. */
export function* garbage({ view, nowMs }: CommittedState): Generator<Problem> {
  const rule = "garbage is collected";
  const isOld = (timeNs: number): boolean =>
    runTimeMs(timeNs) < nowMs - FAST_COLLECTOR.batchEvaluationMs - 2 * FAST_COLLECTOR.intervalMs;
  const mayRun = ({ ClientStatus, NodeID }: Allocation): boolean =>
    ClientStatus === "lost" && ["down", "disconnected"].includes(view.get("nodes", NodeID)?.Status ?? "");
  const allocs = [...view.scan("allocations")];
  const used = new Set(allocs.flatMap(({ EvalID, FollowupEvalID }) => [EvalID, FollowupEvalID]));
  for (const { ID, Status, ModifyTime, JobID: job } of view.scan("evaluations"))
    if (Status === "complete" && isOld(ModifyTime) && !used.has(ID))
      yield { rule, text: `an old evaluation of ${job} is still stored`, job };
  for (const alloc of allocs) {
    const isReplaced = view.get("allocations", alloc.NextAllocation ?? "")?.ClientStatus === "running";
    const isDeployed = view.get("deployments", alloc.DeploymentID ?? "")?.Status === "successful";
    if (alloc.ClientStatus === "complete" && isReplaced && isDeployed && isOld(alloc.ModifyTime))
      yield { rule, text: `${describe(alloc)} is still stored`, job: alloc.JobID };
  }
  for (const { ID: job, Namespace, ParentID, Status, SubmitTime } of view.scan("jobs")) {
    const own = view.byIndex("allocations", "byJob", jobKey(Namespace, job));
    const isDone = own.every((one) => hasEnded(one) && isOld(one.ModifyTime)) && isOld(SubmitTime ?? 0);
    if (ParentID !== "" && Status === "dead" && isDone && !own.some(mayRun))
      yield { rule, text: `${job} is still stored`, job };
  }
  for (const image of view.scan("images"))
    if (isOld(image.PushMs * NS_PER_MS) && !userOfImage(view, image))
      yield { rule, text: "an old image that no job names is still stored" };
}
