import type { ResponseOf } from "@steppe/api";
import type { AllocMetric, AwaitedJob, Evaluation } from "@steppe/structs";
import { RESERVED_BY_NODE } from "@steppe/structs/status";

import { idText, nowText } from "../../formatting.js";
import type { Invocation } from "../../invocation.js";
import { readThroughOutage } from "../../outage.js";
import { printDeployment } from "./deployment-output.js";
import { awaitPortClaims, isPortRefusal, StartFailures } from "./start-failures.js";

type Deployment = ResponseOf<"getDeployment">;

/**
 * Monitors an evaluation and then its deployment. The exit code is 2 for placement failures and 1 for other failures.
 * With `checksPorts`, a port that a node refuses is such a failure at once.
 */
export async function monitorEvaluation(invocation: Invocation, id: string, checksPorts = false): Promise<number> {
  const { api, out, verbose } = invocation;
  const progress = (text: string): void => out.line(`    ${nowText()}: ${text}`);
  out.line(`==> ${nowText()}: Monitoring evaluation "${idText(id, verbose)}"`);
  let index = 0;
  let evaluation: Evaluation;
  for (;;) {
    const response = await readThroughOutage(invocation, () => api.block("getEvaluation", { id }, index));
    evaluation = response.data;
    if (index === 0)
      progress(`Evaluation triggered by ${evaluation.TriggeredBy === "" ? "job" : `job "${evaluation.JobID}"`}`);
    index = response.index;
    if (evaluation.Status !== "pending") break;
  }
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
    for (const [group, metric] of failures) describeFailure(invocation, group, metric);
    if (evaluation.BlockedEval)
      out.line(`    Evaluation "${idText(evaluation.BlockedEval, verbose)}" waits for capacity to place the rest`);
  }
  for (const line of waitLines(evaluation.AwaitedJobs)) out.line(`    ${line}`);
  if (evaluation.Status !== "complete") return 1;
  // A deployment would wait without end.
  if (failures.some(([, metric]) => needsReservedPort(metric))) return 2;
  if (checksPorts) {
    const onDelay = (): void => progress("Waiting until the allocations have their ports");
    const { refusals, undecided } = await awaitPortClaims(invocation, evaluation, onDelay);
    for (const refusal of refusals) progress(refusal);
    if (refusals.length > 0) return endForPort(invocation);
    for (const each of undecided)
      progress(`Not started yet. See why with: steppe alloc status ${idText(each, verbose)}`);
    if (undecided.length > 0) return 2;
  }
  if (evaluation.DeploymentID) return monitorDeployment(invocation, evaluation.DeploymentID, checksPorts);
  return failures.length > 0 ? 2 : 0;
}

function endForPort({ out }: Invocation): number {
  out.line(`==> ${nowText()}: A node has refused a port. The job stays registered, and the servers may try it again`);
  return 1;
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

/** Prints a deployment's progress until it finishes or needs a manual promotion. */
export async function monitorDeployment(invocation: Invocation, id: string, checksPorts = false): Promise<number> {
  const { api, out, verbose } = invocation;
  out.line(`==> ${nowText()}: Monitoring deployment "${idText(id, verbose)}"`);
  let index = 0;
  let before = "";
  const startFailures = new StartFailures(invocation);
  for (;;) {
    // Not a stale read: a lagging follower may not have the deployment that this command has just created.
    const response = await readThroughOutage(invocation, () => api.block("getDeployment", { id }, index));
    index = response.index;
    const { data } = response;
    const lines = deploymentLines(data);
    const failures = await startFailures.next(data);
    // On a terminal each update overwrites the previous one. In a file they are appended.
    if (out.live && before !== "") out.stream.write(`\u001B[${before.split("\n").length}A\u001B[J`);
    for (const failure of failures) out.line(`    ${nowText()}: ${failure}`);
    const text = lines.join("\n");
    if (text !== before || (out.live && failures.length > 0)) out.line(text);
    before = text;
    if (data.Status === "running" && waitsForPromotion(data)) {
      out.line(
        `==> ${nowText()}: Canaries are healthy; run \`steppe deployment promote ${idText(id, verbose)}\` to continue`,
      );
      return 0;
    }
    if (!["running", "pending", "initializing", "blocked", "unblocking", "paused"].includes(data.Status)) {
      out.line(`==> ${nowText()}: Deployment "${idText(id, verbose)}" finished with status "${data.Status}"`);
      out.line();
      printDeployment(invocation, data);
      return data.Status === "successful" ? 0 : 1;
    }
    if (checksPorts && failures.some(isPortRefusal)) return endForPort(invocation);
  }
}

/** Whether the canaries are healthy and wait for an operator. Groups with `auto_promote` do not wait. */
function waitsForPromotion({ TaskGroups }: Deployment): boolean {
  const groups = Object.values(TaskGroups);
  return (
    groups.some((group) => group.DesiredCanaries > 0 && !group.Promoted && !group.AutoPromote) &&
    groups.every((group) => group.HealthyAllocs >= group.DesiredCanaries)
  );
}

function deploymentLines({ Status, StatusDescription, TaskGroups }: Deployment): string[] {
  const rows = Object.entries(TaskGroups).map(
    ([name, group]) =>
      `      ${name.padEnd(16)} desired ${group.DesiredTotal}  placed ${group.PlacedAllocs}  healthy ${group.HealthyAllocs}  unhealthy ${group.UnhealthyAllocs}`,
  );
  return [`    Status      = ${Status}`, `    Description = ${StatusDescription}`, ...rows];
}
