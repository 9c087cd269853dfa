import type { ResponseOf, RowOf } from "@steppe/api";
import { namespaceFlag } from "@steppe/shared";
import type { AllocMetric, AwaitedJob, Evaluation } from "@steppe/structs";
import { failureReason, isServing } from "@steppe/structs/outcomes";
import {
  deploymentActive,
  DeploymentStatusDescription,
  hasEndedInPart,
  isHeldUpByRegion,
  RESERVED_BY_NODE,
  terminalStatus,
  wasReverted,
} from "@steppe/structs/status";

import { idText, nowText } from "../../formatting.js";
import type { Invocation } from "../../invocation.js";
import { readThroughOutage } from "../../outage.js";
import { byId, jobOf } from "../../request.js";
import { awaitImages, judgeImages } from "../../waiting/images.js";
import { awaitCopies, judgeRun, refusedPort, type Release, retryAdvice } from "../../waiting/jobs.js";
import { awaitOldCopies } from "../../waiting/old-copies.js";
import { isPortRefusal, startFailuresOf } from "../../waiting/start-failures.js";
import { commandFor, DONE, EXIT, failed, report, unfinished, type Verdict } from "../../waiting/verdict.js";
import { wait, waitingFor } from "../../waiting/wait.js";
import { printDeployment } from "./deployment-output.js";
import { stoppedEngineLines } from "./stopped-engines.js";

type Deployment = ResponseOf<"getDeployment">;
/** Sees each state of a deployment, and ends the wait by returning a verdict. */
type EarlyEnd = (deployment: Deployment) => Verdict | undefined;

/** A node claims the ports at once, unless an image has to be pulled. The deployment shows a later refusal. */
const PORT_CLAIM_MS = 5000;
/** A deployment shows its own progress, and by default takes ten seconds for each step. */
const DEPLOYMENT_QUIET_MS = 15_000;

/** Prints an evaluation's progress. Resolves with its last state, and the number of allocations that it has placed. */
export async function monitorEvaluation(
  invocation: Invocation,
  id: string,
): Promise<{ evaluation: Evaluation; placed: number }> {
  const { api, out, verbose } = invocation;
  const progress = (text: string): void => out.line(`    ${nowText()}: ${text}`);
  out.line(`==> ${nowText()}: Monitoring evaluation "${idText(id, verbose)}"`);
  const evaluation = await wait(invocation, async (state) => {
    const one = await state.watch("getEvaluation", { id });
    return one.Status === "pending" ? waitingFor("the scheduler") : one;
  });
  progress(`Evaluation triggered by ${evaluation.TriggeredBy === "" ? "job" : `job "${evaluation.JobID}"`}`);
  if (evaluation.DeploymentID) progress(`Evaluation within deployment: "${idText(evaluation.DeploymentID, verbose)}"`);
  const placed = await readThroughOutage(invocation, () => api.request("listEvaluationAllocations", { id }));
  for (const allocation of placed) {
    // An allocation that is older than the evaluation was updated in place.
    const what = allocation.CreateIndex < evaluation.CreateIndex ? "modified" : "created";
    progress(
      `Allocation "${idText(allocation.ID, verbose)}" ${what}: node "${idText(allocation.NodeID, verbose)}", group "${allocation.TaskGroup}"`,
    );
  }
  progress(`Evaluation status changed: "pending" -> "${evaluation.Status}"`);
  out.line(`==> ${nowText()}: Evaluation "${idText(id, verbose)}" finished with status "${evaluation.Status}"`);
  const failures = Object.entries(evaluation.FailedTGAllocs ?? {});
  if (failures.length > 0) {
    out.line(`==> ${nowText()}: ${out.colour("yellow", "Placement failures:")}`);
    for (const [group, metric] of failures) {
      describeFailure(invocation, group, metric);
      for (const line of await stoppedEngineLines(invocation, evaluation, group)) out.line(`      * ${line}`);
    }
    if (evaluation.BlockedEval)
      out.line(`    Evaluation "${idText(evaluation.BlockedEval, verbose)}" waits for capacity to place the rest`);
  }
  for (const line of [...waitLines(evaluation.AwaitedJobs), ...diskWaitLines(evaluation)]) out.line(`    ${line}`);
  for (const { TaskGroup } of evaluation.AwaitedImages ?? [])
    out.line(`    Task Group "${TaskGroup}" keeps its old version until the new images have been pulled`);
  return { evaluation, placed: placed.filter(({ CreateIndex }) => CreateIndex >= evaluation.CreateIndex).length };
}

/** Whether the scheduler has placed everything. Work in the queue of `max_running` counts as accepted. */
export function judgePlacement(evaluation: Evaluation): Verdict {
  const job = jobOf(evaluation);
  const why = `See why with ${commandFor("why", job)}`;
  if (evaluation.Status !== "complete")
    return failed(`The evaluation has not succeeded: ${evaluation.StatusDescription || evaluation.Status}`, why);
  if (isHeldBack(evaluation)) return unfinished(`Job "${job.ID}" is held back by depends_on`, why);
  const isIncomplete = lacksRoom(evaluation) || Boolean(evaluation.AwaitedDisks?.length);
  return isIncomplete ? unfinished(`Not all of job "${job.ID}" is placed yet`, why) : DONE;
}

export const lacksRoom = ({ FailedTGAllocs }: Evaluation): boolean => Object.keys(FailedTGAllocs ?? {}).length > 0;

const isHeldBack = ({ AwaitedJobs, JobID }: Evaluation): boolean =>
  (AwaitedJobs ?? []).some((awaited) => awaited.Condition !== "queued" && awaited.JobID !== JobID);

/** Follows an evaluation and its deployment, and with `copies` waits until these serve. The old ones must exit. */
export async function monitorRelease(
  invocation: Invocation,
  id: string,
  copies?: Pick<Release, "group" | "checksPorts" | "asksForRetry" | "wantsNewestImages">,
  endsEarly?: EarlyEnd,
): Promise<number> {
  const { api } = invocation;
  const { evaluation, placed } = await monitorEvaluation(invocation, id);
  const placement = judgePlacement(evaluation);
  // A deployment waits for room. It would wait without end for a reserved port, or for a job that nobody runs.
  const isHopeless = isHeldBack(evaluation) || Object.values(evaluation.FailedTGAllocs ?? {}).some(needsReservedPort);
  if (placement.code === EXIT.failed || isHopeless || (lacksRoom(evaluation) && !evaluation.DeploymentID))
    return report(invocation, placement);
  if (evaluation.DeploymentID) {
    const verdict = await monitorDeployment(invocation, evaluation.DeploymentID, copies?.checksPorts, endsEarly);
    if (verdict !== DONE) return report(invocation, verdict);
  }
  if (evaluation.AwaitedImages) {
    const verdict = await awaitImages(invocation, evaluation);
    if (verdict !== DONE) return report(invocation, verdict);
  }
  const job = jobOf(evaluation);
  if (copies === undefined)
    return report(invocation, evaluation.DeploymentID ? await awaitOldCopies(invocation, job) : placement);
  const release = { ...copies, job, index: evaluation.CreateIndex };
  if (!evaluation.Type.endsWith("batch")) {
    const needsTrial = (placed > 0 && !evaluation.DeploymentID) || Boolean(evaluation.AwaitedImages);
    const verdict = await awaitCopies(invocation, { ...release, needsTrial });
    // `job scale` waits for the surplus of its group by itself.
    const awaitsOld = verdict === DONE && copies.group === undefined;
    const outcome = awaitsOld ? await awaitOldCopies(invocation, job) : verdict;
    if (outcome.code !== EXIT.done || !copies.wantsNewestImages) return report(invocation, outcome);
    await report(invocation, outcome);
    return report(invocation, await readThroughOutage(invocation, () => judgeImages(invocation, job)));
  }
  // A repeated command places nothing, so the outcome is that of the earlier run.
  const earlier = placed > 0 ? undefined : await readThroughOutage(invocation, () => api.find("getJob", byId(job)));
  if (earlier?.Status === "dead" && !earlier.Stop && earlier.TaskGroups.some(({ Count }) => Count > 0))
    return report(invocation, await readThroughOutage(invocation, () => judgeRun(invocation, earlier)));
  return report(
    invocation,
    copies.checksPorts && placement === DONE ? await awaitCopies(invocation, release) : placement,
  );
}

/** Whether every node that suits the group reserves one of its ports. */
function needsReservedPort({ DimensionExhausted, NodesExhausted }: AllocMetric): boolean {
  const reserving = Object.entries(DimensionExhausted ?? {}).filter(([name]) => name.endsWith(RESERVED_BY_NODE));
  return reserving.length > 0 && reserving.reduce((sum, [, count]) => sum + count, 0) === NodesExhausted;
}

/** Prints why a task group could not be placed. */
export function describeFailure({ out }: Invocation, group: string, metric: AllocMetric): void {
  out.line(`    Task Group "${group}" (failed to place ${metric.CoalescedFailures + 1} allocation(s)):`);
  for (const line of failureLines(metric)) out.line(`      * ${line}`);
}

export function waitLines(awaited: readonly AwaitedJob[] | null | undefined): string[] {
  return (awaited ?? []).map(({ TaskGroup, JobID, Group, Condition, Reason }) => {
    if (Condition === "queued") return `Task Group "${TaskGroup}" waits in the queue of job "${JobID}": ${Reason}`;
    const group = Group === "" ? "" : ` group "${Group}"`;
    return `Task Group "${TaskGroup}" waits for job "${JobID}"${group} to be ${Condition}: ${Reason}`;
  });
}

export const diskWaitLines = ({ AwaitedDisks }: Evaluation): string[] =>
  (AwaitedDisks ?? []).map(({ TaskGroup, Reason }) => `A copy of Task Group "${TaskGroup}" ${Reason}`);

export function failureLines(metric: AllocMetric): string[] {
  const lines: string[] = [];
  if (metric.NodesEvaluated === 0) lines.push("No nodes were eligible for evaluation");
  for (const [datacenter, count] of Object.entries(metric.NodesAvailable ?? {}))
    if (count === 0) lines.push(`No nodes are available in datacenter "${datacenter}"`);
  const counted: [Record<string, number> | null, (name: string, count: number) => string][] = [
    [metric.ClassFiltered, (name, count) => `Class "${name}": ${count} nodes excluded by filter`],
    [metric.ConstraintFiltered, (name, count) => `Constraint "${name}": ${count} nodes excluded by filter`],
    [metric.ClassExhausted, (name, count) => `Class "${name}" exhausted on ${count} nodes`],
    [metric.DimensionExhausted, (name, count) => `Dimension "${name}" exhausted on ${count} nodes`],
  ];
  if (metric.NodesExhausted > 0) lines.push(`Resources exhausted on ${metric.NodesExhausted} nodes`);
  for (const [counts, describe] of counted)
    for (const [name, count] of Object.entries(counts ?? {})) lines.push(describe(name, count));
  for (const dimension of metric.QuotaExhausted ?? []) lines.push(`Quota limit hit "${dimension}"`);
  return lines;
}

/** Follows a deployment, and after its success waits until the old copies have exited. */
export async function followDeployment(invocation: Invocation, id: string): Promise<Verdict> {
  const verdict = await monitorDeployment(invocation, id);
  if (verdict !== DONE) return verdict;
  const deployment = await readThroughOutage(invocation, () => invocation.api.request("getDeployment", { id }));
  return awaitOldCopies(invocation, jobOf(deployment));
}

/**
 * Prints a deployment's progress until it finishes or needs a manual promotion. Only a successful one gives `DONE`.
 * With `checksPorts`, a port that a node refuses is a failure at once.
 */
function monitorDeployment(
  invocation: Invocation,
  id: string,
  checksPorts = false,
  endsEarly?: EarlyEnd,
): Promise<Verdict> {
  const { api, out, verbose } = invocation;
  const name = `deployment "${idText(id, verbose)}"`;
  out.line(`==> ${nowText()}: Monitoring ${name}`);
  const shown = { text: "", announcements: 0, unhealthy: 0, failures: new Set<string>() };
  // The deployment's outcome does not depend on this request.
  const readAllocations = () => api.request("listDeploymentAllocations", { id }).catch(() => []);
  return wait(invocation, async (state) => {
    // Not a stale read: a lagging follower may not have the deployment that this command has just created.
    const deployment = await state.watch("getDeployment", { id });
    const unhealthy = Object.values(deployment.TaskGroups).reduce((sum, group) => sum + group.UnhealthyAllocs, 0);
    const mayHaveNews = unhealthy !== shown.unhealthy || (checksPorts && !state.hasLasted(PORT_CLAIM_MS));
    const failures = startFailuresOf(mayHaveNews ? await readAllocations() : []).filter(
      (one) => !shown.failures.has(one),
    );
    const refusal = checksPorts ? failures.find(isPortRefusal) : undefined;
    if (refusal !== undefined) return refusedPort(jobOf(deployment), refusal);
    const text = deploymentLines(deployment).join("\n");
    const isNew = text !== shown.text;
    // On a terminal each update overwrites the previous one. In a file they are appended.
    if (out.live && (isNew || failures.length > 0) && shown.text !== "" && shown.announcements === state.announcements)
      out.stream.write(`\u001B[${shown.text.split("\n").length}A\u001B[J`);
    for (const failure of failures) {
      out.line(`    ${nowText()}: ${failure}`);
      shown.failures.add(failure);
    }
    if (isNew || (out.live && failures.length > 0)) {
      out.line(text);
      shown.announcements = state.announcements;
    }
    Object.assign(shown, { text, unhealthy });
    const early = endsEarly?.(deployment);
    if (early) return early;
    // The reason can be one that this command has just removed.
    if (isHeldUpByRegion(deployment) && state.hasLasted(DEPLOYMENT_QUIET_MS))
      return unfinished(deployment.StatusDescription, `${commandFor("status", jobOf(deployment))} shows all regions`);
    const mayPromote = deployment.Status === "running" && waitsForPromotion(deployment);
    if (mayPromote && !hasLostCanary(deployment, await readAllocations())) {
      const region = deployment.IsMultiregion && api.region ? ` -region ${api.region}` : "";
      const promote = `\`steppe deployment promote${region}${namespaceFlag(deployment.Namespace)} ${idText(id, verbose)}\``;
      return { code: EXIT.done, text: `Canaries are healthy; run ${promote} to continue` };
    }
    if (deploymentActive(deployment))
      return state.hasLasted(DEPLOYMENT_QUIET_MS) ? waitingFor(name, jobOf(deployment)) : waitingFor();
    out.line(`==> ${nowText()}: Deployment "${idText(id, verbose)}" finished with status "${deployment.Status}"`);
    out.line();
    printDeployment(invocation, deployment);
    if (deployment.Status === "successful" || hasEndedInPart(deployment)) return DONE;
    out.line();
    const all = await api.request("listJobAllocations", byId(jobOf(deployment))).catch(() => []);
    const counts = wasReverted(deployment) ? await revertedCountsText(invocation, deployment) : "";
    return explainFailure(deployment, deployment.Status === "failed" ? await readAllocations() : [], all, counts);
  });
}

/** A revert also takes back a scaling, which can leave a group without a copy. The verdict does not depend on this. */
async function revertedCountsText({ api }: Invocation, deployment: Deployment): Promise<string> {
  const history = await api.request("listJobVersions", byId(jobOf(deployment))).catch(() => undefined);
  const groupsOf = (number: number) => history?.Versions?.find(({ Version }) => Version === number)?.TaskGroups ?? [];
  const counts = groupsOf(deployment.JobVersion + 1)
    .filter(({ Name, Count }) =>
      groupsOf(deployment.JobVersion).some((one) => one.Name === Name && one.Count !== Count),
    )
    .map(({ Name, Count }) => `${Count} for ${Name}`);
  return counts.length > 0 ? `, with a count of ${counts.join(", ")}` : "";
}

function explainFailure(
  deployment: Deployment,
  allocations: readonly RowOf<"listDeploymentAllocations">[],
  ofJob: readonly RowOf<"listJobAllocations">[],
  revertedCounts: string,
): Verdict {
  const { JobVersion, Status, StatusDescription } = deployment;
  const job = jobOf(deployment);
  const version = `Version ${JobVersion} of job "${job.ID}"`;
  if (Status !== "failed")
    return failed(`${version} was not released: ${StatusDescription}`, `${commandFor("timeline", job)} shows how`);
  // After a failed pull, a copy of another group may still be starting.
  const suspects = StatusDescription.startsWith(DeploymentStatusDescription.failedPull) ? [] : allocations;
  const unproven = suspects.filter((one) => one.DeploymentStatus?.Healthy !== true && !isServing(one));
  const culprit = unproven.find((one) => one.DeploymentStatus?.Healthy === false) ?? unproven[0];
  const cause = culprit ? `${culprit.Name}: ${failureReason(culprit)}` : StatusDescription;
  const next = wasReverted(deployment)
    ? `The version before it returns${revertedCounts}: ${commandFor("status", job)} shows how far that is`
    : retryAdvice(job, JobVersion, ofJob, true, culprit);
  return failed(`${version} has failed: ${cause}`, next, culprit);
}

/** Whether the canaries are healthy and wait for an operator. Groups with `auto_promote` do not wait. */
function waitsForPromotion({ TaskGroups }: Deployment): boolean {
  const groups = Object.values(TaskGroups);
  return (
    groups.some((group) => group.DesiredCanaries > 0 && !group.Promoted && !group.AutoPromote) &&
    groups.every((group) => group.HealthyAllocs >= group.DesiredCanaries)
  );
}

/** A deployment goes on counting a healthy canary that a drain has stopped, but a promotion does not. */
function hasLostCanary({ TaskGroups }: Deployment, rows: readonly RowOf<"listDeploymentAllocations">[]): boolean {
  const healthy = rows.filter((row) => row.DeploymentStatus?.Healthy && !terminalStatus(row));
  const lacksOne = ([name, { DesiredCanaries, Promoted }]: [string, Deployment["TaskGroups"][string]]): boolean =>
    !Promoted && healthy.filter(({ TaskGroup }) => TaskGroup === name).length < DesiredCanaries;
  return rows.length > 0 && Object.entries(TaskGroups).some(lacksOne);
}

function deploymentLines({ Status, StatusDescription, TaskGroups }: Deployment): string[] {
  const rows = Object.entries(TaskGroups).map(
    ([name, group]) =>
      `      ${name.padEnd(16)} desired ${group.DesiredTotal}  placed ${group.PlacedAllocs}  healthy ${group.HealthyAllocs}  unhealthy ${group.UnhealthyAllocs}`,
  );
  return [`    Status      = ${Status}`, `    Description = ${StatusDescription}`, ...rows];
}
