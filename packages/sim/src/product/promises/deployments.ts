// What a deployment may do, and what its verdicts need, by docs/running-jobs/deployments.md.
import { jobKey, versionsOf } from "@steppe/state";
import { type Allocation, type Deployment, deploymentActive } from "@steppe/structs";

import { isMistyped, versionOf } from "../model/job-file.js";
import type { Problem } from "../model/observations.js";
import { describe, isLive } from "./committed-state.js";
import { type ChangeOf, durationMs, type Entry, groupOf, runTimeMs } from "./entry.js";
import { imageOf } from "./images.js";
import { TOLERANCE_MS } from "./retries.js";

const VERDICT = "a verdict has its reason";
const UPDATE = "a release replaces what it changes";

const releaseOf = ({ Job, TaskGroup }: Allocation): string => versionOf(Job, TaskGroup).release;

const reportsHealth = ({ TaskStates }: Allocation): boolean => TaskStates?.["app"]?.Health === "healthy";

const isJudgedByHand = ({ model, state }: Entry, job: string): boolean =>
  model.hasHappened("verdictByHand", job, state.earliestDecisionMs);

/** Whether the deployment of the copy's version has failed without having found the copy healthy. */
const isUnproven = ({ before }: Entry, { Namespace, JobID, Job, DeploymentStatus }: Allocation): boolean =>
  DeploymentStatus?.Healthy !== true &&
  before
    .byIndex("deployments", "byJob", jobKey(Namespace, JobID))
    .some((one) => one.Status === "failed" && one.JobVersion === Job.Version && one.JobCreateIndex === Job.CreateIndex);

export function wrongUpdate(entry: Entry, { before, after }: ChangeOf<"allocations">): Problem | undefined {
  if (!before || !after || after.Job.Type.endsWith("batch")) return undefined;
  const broken = (rule: string, text: string): Problem => ({
    rule,
    text: `${describe(after)} ${text}`,
    job: after.JobID,
  });
  if (isLive(after) && before.Job !== after.Job && releaseOf(before) !== releaseOf(after))
    return broken(UPDATE, `goes from release ${releaseOf(before)} to ${releaseOf(after)} in place`);
  if (after.Job.Type === "service" && reportsHealth(after) && !reportsHealth(before) && !wasHealthy(entry, after))
    if (!entry.model.hasHappened("verdictByHand", after.JobID, 0))
      return broken(VERDICT, "is reported as healthy before its min_healthy_time");
  const verdict = after.DeploymentStatus?.Healthy;
  if (typeof verdict === "boolean" && verdict !== before.DeploymentStatus?.Healthy) {
    if (verdict && !wasHealthy(entry, after)) return broken(VERDICT, "is healthy before its min_healthy_time");
    if (!verdict && !mayBeUnhealthy(entry, after)) return broken(VERDICT, "is unhealthy before its healthy_deadline");
  }
  const job = entry.known.jobOf(after);
  const isUpdated = isLive(before) && !isLive(after) && after.DesiredDescription?.includes("is being updated");
  const successor = entry.view.get("allocations", after.NextAllocation ?? "");
  const couldStay = before.ClientStatus === "running" && !before.DeploymentStatus?.Canary;
  // The job of that name may have been purged and run again, before the scheduler could stop its copies.
  const isSameJob = successor?.Job.CreateIndex === after.Job.CreateIndex;
  if (isUpdated && couldStay && isSameJob && releaseOf(successor) === releaseOf(after) && !isUnproven(entry, before))
    return broken(UPDATE, "is replaced, although its tasks stay the same");
  if (!isUpdated || !job || job.Type !== "service") return undefined;
  const halted = entry.view
    .byIndex("deployments", "byJob", jobKey(job.Namespace, job.ID))
    .filter(({ JobVersion, JobCreateIndex }) => JobVersion === job.Version && JobCreateIndex === job.CreateIndex)
    .find(({ ID, Status }) => ["failed", "paused"].includes(Status) && entry.known.has("deployments", ID));
  return halted && broken("only the approved version runs", `is updated, although the deployment is ${halted.Status}`);
}

/** A version that has replaced the stable one, and has crashed in every copy, gets no further attempt. */
export function missedRevert(entry: Entry, { before, after }: ChangeOf<"allocations">): Problem | undefined {
  const deployment = after && !before ? entry.before.get("deployments", after.DeploymentID ?? "") : undefined;
  if (!after || deployment?.Status !== "running" || !entry.known.has("deployments", deployment.ID)) return undefined;
  if (!groupOf(after)?.Update?.AutoRevert || !entry.known.isCurrent(after)) return undefined;
  const key = jobKey(after.Namespace, after.JobID);
  const stable = versionsOf(entry.before, key).find(({ Stable }) => Stable);
  const allocs = entry.before.byIndex("allocations", "byJob", key);
  const tried = allocs.filter(({ DeploymentID }) => DeploymentID === deployment.ID);
  const hasServed = (one: Allocation): boolean =>
    one.Job.Version === stable?.Version &&
    releaseOf(one) !== releaseOf(after) &&
    one.ClientStatus === "complete" &&
    one.TaskStates?.["app"]?.Health !== "unhealthy";
  const isDue =
    tried.length > 0 &&
    tried.every((one) => one.ClientStatus === "failed" && one.DeploymentStatus?.Healthy === false) &&
    allocs.every((one) => !isLive(one) && !entry.state.isRecent(runTimeMs(one.ModifyTime))) &&
    allocs.some(hasServed);
  const text = `${describe(after)} is placed, although version ${stable?.Version} would serve`;
  return isDue ? { rule: "auto_revert ends an outage at once", text, job: after.JobID } : undefined;
}

/** An allocation that moves is judged by its `migrate` block. */
function shortestMs(alloc: Allocation, setting: "MinHealthyTime" | "HealthyDeadline"): number {
  const { Update, Migrate } = groupOf(alloc) ?? {};
  return durationMs(Math.min(Update?.[setting] ?? Infinity, Migrate?.[setting] ?? Infinity));
}

const wasHealthy = ({ nodes, state }: Entry, alloc: Allocation): boolean =>
  nodes.startsOf(alloc.ID).some((start) => {
    const servedMs = (start.endedMs ?? state.nowMs) - start.startedMs - start.milliseconds("WARM_UP_MS");
    return start.env["BUG"] !== "unhealthy" && servedMs >= shortestMs(alloc, "MinHealthyTime");
  });

function mayBeUnhealthy(entry: Entry, alloc: Allocation): boolean {
  const hasFailed = Object.values(alloc.TaskStates ?? {}).some(({ Failed }) => Failed);
  const hasExited = entry.nodes.startsOf(alloc.ID).some(({ isRunning }) => !isRunning);
  const isLate = entry.state.nowMs - runTimeMs(alloc.CreateTime) >= shortestMs(alloc, "HealthyDeadline") - TOLERANCE_MS;
  return hasFailed || hasExited || isLate || !isLive(alloc) || isJudgedByHand(entry, alloc.JobID);
}

export class DeploymentPromises {
  /** When each deployment has begun, or was last resumed. */
  readonly #startedMs = new Map<string, number>();
  readonly #pausedMs = new Map<string, number>();

  onDeployment(entry: Entry, { before, after }: ChangeOf<"deployments">): Problem | undefined {
    if (after?.Status === "running" && before?.Status !== "running") this.#startedMs.set(after.ID, entry.state.nowMs);
    if (after?.Status === "paused" && before?.Status !== "paused") this.#pausedMs.set(after.ID, entry.state.nowMs);
    const job = after && entry.before.get("jobs", jobKey(after.Namespace, after.JobID));
    const isUnproven = Object.values(after?.TaskGroups ?? {}).some((one) => one.PlacedAllocs > 0 && !one.HealthyAllocs);
    if (job?.Type === "system" && after?.Status === "successful" && before?.Status !== "successful" && isUnproven)
      return { rule: VERDICT, text: `version ${after.JobVersion} succeeds without a healthy copy`, job: job.ID };
    if (!before || !after || job?.Type !== "service" || job.Version !== after.JobVersion) return undefined;
    if (job.CreateIndex !== after.JobCreateIndex) return undefined;
    const broken = (text: string): Problem => ({ rule: VERDICT, text: `version ${job.Version} ${text}`, job: job.ID });
    const allocs = entry.before.byIndex("allocations", "byDeployment", after.ID);
    const becomes = (status: string): boolean => after.Status === status && before.Status !== status;
    for (const { Name, Count, Update } of job.TaskGroups) {
      const { Promoted, DesiredCanaries = 0, DesiredTotal = 0 } = after.TaskGroups[Name] ?? {};
      const healthy = allocs.filter((one) => one.TaskGroup === Name && one.DeploymentStatus?.Healthy === true);
      const canaries = healthy.filter((one) => one.DeploymentStatus?.Canary && isLive(one)).length;
      const isPromoted = DesiredCanaries > 0 && Promoted && !before.TaskGroups[Name]?.Promoted;
      if (isPromoted && canaries < Math.min(Update?.Canary ?? 0, Count))
        return broken(`is promoted with ${canaries} healthy canaries of ${Name}`);
      if (becomes("successful") && healthy.length < DesiredTotal)
        return broken(`succeeds with ${healthy.length} healthy copies of ${Name}`);
    }
    const lacksImage = isMistyped(imageOf(job)) || after.StatusDescription.includes("connection refused");
    return becomes("failed") && !lacksImage && !this.#mayFail(entry, before, allocs)
      ? broken("fails before its deadline")
      : undefined;
  }

  #mayFail(entry: Entry, { ID, JobID, Status, TaskGroups }: Deployment, allocs: readonly Allocation[]): boolean {
    const { state } = entry;
    if (isJudgedByHand(entry, JobID) || !entry.known.isPrompt) return true;
    if (allocs.some((one) => one.DeploymentStatus?.Healthy === false || one.ClientStatus === "failed")) return true;
    const startedMs = this.#startedMs.get(ID) ?? -Infinity;
    if (Status === "paused") return state.isRecent(this.#pausedMs.get(ID));
    return Object.entries(TaskGroups).some(([name, { ProgressDeadline, DesiredCanaries, DesiredTotal, Promoted }]) => {
      const healthy = allocs
        .filter((one) => one.TaskGroup === name && one.DeploymentStatus?.Healthy)
        .filter(({ ModifyTime }) => !state.isRecent(runTimeMs(ModifyTime)));
      const serving = healthy.filter((one) => isLive(one) && entry.nodes.startsOf(one.ID).at(-1)?.isServing);
      // A group that is done, or waits for its promotion, has no progress to make.
      if (serving.length >= (DesiredCanaries > 0 && !Promoted ? DesiredCanaries : DesiredTotal)) return false;
      const healthyMs = healthy.map(({ DeploymentStatus }) => runTimeMs(DeploymentStatus?.Timestamp ?? 0));
      const progressMs = Math.max(startedMs, ...healthyMs);
      return state.nowMs - progressMs >= durationMs(ProgressDeadline) - TOLERANCE_MS;
    });
  }
}

/** Only `job scale` adds a scaling event with a count. */
export function wrongScaling({ changes, before, known }: Entry): Problem | undefined {
  for (const change of changes.some(({ table }) => table === "scalingEvents") ? changes : []) {
    if (change.table !== "jobs" || !change.before || !change.after || change.before.Version === change.after.Version)
      continue;
    const { ID, Version } = change.before;
    const isBlocking = (one: Deployment): boolean =>
      one.JobVersion === Version && deploymentActive(one) && known.has("deployments", one.ID);
    if (!change.before.Stop && before.byIndex("deployments", "byJob", change.key).some(isBlocking))
      return { rule: "a deployment refuses a new count", text: `${ID} is scaled`, job: ID };
  }
  return undefined;
}
