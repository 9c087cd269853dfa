import { approvedCount, jobKey, type ReadView } from "@steppe/state";
import {
  type Allocation,
  AllocClientStatus,
  type AllocMetric,
  type AwaitedJob,
  type Deployment,
  deploymentActive,
  DeploymentStatus,
  describeAwaited,
  describeAwaitedImages,
  evalTerminal,
  EvalTrigger,
  type Evaluation,
  imageWaitOf,
  isParameterized,
  isPeriodic,
  type Job,
  JobStatus,
  JobType,
  type NodeScore,
  QUEUED,
  type TaskGroup,
  terminalStatus,
} from "@steppe/structs";
import { DisruptionBudget } from "../availability.js";
import { describeDiskWait } from "../reconciliation/disk-wait-terms.js";
import { type SchedulerContext, SchedulerCache } from "../context.js";
import { EvaluationRun } from "../evaluation-run.js";
import { isFullyRunning } from "../pending-tasks.js";
import { allocationName } from "../reconciliation/allocation-row.js";
import { awaitedImagesOf } from "../reconciliation/recorded-image-waits.js";
import { describeQueue } from "../reconciliation/launch-queue.js";
import { presentGroup } from "../reconciliation/renamed-copies.js";
import { unreportedStopNotes } from "../reconciliation/unreported-stops.js";
import { scheduleRun } from "../schedule.js";
import { csiNotes } from "./csi.js";
import { JobOverlay } from "./job-overlay.js";
import { type NodeSurvey, surveyNodes, withoutNodes } from "./nearest-nodes.js";
import { type ChangeIdea, changeIdeas } from "./smallest-change.js";
import { changedJob, type WhatIf } from "./what-if.js";

/**
 * Why a job's allocations were placed where they are, or cannot be placed. Lists are truncated; counts are complete.
 */
export interface Explanation {
  JobID: string;
  Namespace: string;
  JobVersion: number;
  /** The index of the state that was examined. */
  SnapshotIndex: number;
  WhatIf: WhatIf | null;
  /** Reasons other than capacity that hold the job back. */
  Notes: string[];
  Groups: GroupExplanation[];
}

export interface GroupExplanation extends NodeSurvey {
  Name: string;
  Desired: number;
  /** How many allocations have started all their tasks. */
  Running: number;
  /** How many allocations have a node, and a task that is not running. */
  Pending: number;
  /** How many allocations the scheduler would place if it ran now. */
  Placeable: number;
  /** How many allocations cannot be placed, for lack of capacity or of a feasible node. */
  Missing: number;
  /** Unmet dependencies on other jobs. Nothing is placed until they are met, regardless of capacity. */
  Awaits: readonly AwaitedJob[];
  /** The namespace's quota and its exceeded dimensions, if it blocks further placements. */
  Quota: { Name: string; Exhausted: readonly string[] } | null;
  /** A human-readable line. */
  Summary: string;
  SmallestChange: {
    Description: string;
    WhatIf: WhatIf | null;
    NodeID?: string;
    Places: number;
    OfMissing: number;
  } | null;
  Placed: PlacementExplanation[];
}

/** Why an allocation was placed on its node. */
export interface PlacementExplanation {
  AllocID: string;
  Name: string;
  NodeID: string;
  NodeName: string;
  EvalID: string;
  /** The chosen node's score. `Compared` has the scores of the candidates, best first. */
  Score: number | null;
  Compared: NodeScore[];
  NodesEvaluated: number;
  ConstraintFiltered: AllocMetric["ConstraintFiltered"];
  DimensionExhausted: AllocMetric["DimensionExhausted"];
  PreemptedAllocations: string[] | null;
}

export interface ExplanationOptions {
  /** How many near misses and placements are listed, per group. */
  readonly maxNodes: number;
  readonly whatIf?: WhatIf | undefined;
  /** Only placements of this evaluation are listed. */
  readonly evalID?: string | undefined;
  /** False if the caller lacks permission to read nodes: the result then has only counts and reasons. */
  readonly namesNodes?: boolean;
}

/** How many suggested changes are tested before giving up. */
const MAX_IDEAS_TRIED = 4;
const MAX_NOTES = 10;
const NODES_WITHHELD = 'Names and attributes of nodes are left out: the token lacks node { policy = "read" }';

/** Runs the scheduler for the job as a dry run and reports what it found. Pure; yields like `schedule`. */
export function* explain(
  view: ReadView,
  job: Job,
  evaluation: Evaluation,
  context: SchedulerContext,
  { maxNodes, whatIf, evalID, namesNodes = true }: ExplanationOptions,
): Generator<void, Explanation> {
  const wanted = whatIf ? changedJob(job, whatIf) : job;
  const overlay = new JobOverlay(view, wanted);
  const shared = { ...context, cache: context.cache ?? new SchedulerCache() };
  const run = new EvaluationRun(overlay, evaluation, shared);
  const { plan } = yield* scheduleRun(run);
  const added = [...(plan?.placed.values() ?? [])].flat().filter(({ ID }) => !view.get("allocations", ID));
  const placed = Map.groupBy(added, ({ TaskGroup }) => TaskGroup);
  const groups: GroupExplanation[] = [];
  const isOnEveryNode = job.Type === JobType.system || job.Type === JobType.sysbatch;
  if (!wanted.Stop) yield* run.loadNodes();
  for (const group of wanted.Stop ? [] : wanted.TaskGroups) {
    const index = run.failedIndex.get(group.Name) ?? 0;
    const scope = { job: wanted, index, placer: run.placer(wanted, group), usage: run.usage, random: context.random };
    const whole = yield* surveyNodes(view, scope, maxNodes);
    const survey = namesNodes ? whole : withoutNodes(whole);
    const live = run.allocs.filter((alloc) => presentGroup(alloc) === group.Name && !terminalStatus(alloc));
    const running = live.filter(isFullyRunning).length;
    const placeable = placed.get(group.Name) ?? [];
    // An outdated copy and its replacement are on the same node, and count once.
    const nodeIDs = new Set([...live, ...placeable].map(({ NodeID }) => NodeID));
    const missing = run.queued[group.Name] ?? 0;
    const awaits = run.awaitedJobs(wanted, group);
    const quota = run.quotaFailure(group);
    const ideas =
      missing > 0 && awaits.length === 0 && !quota ? changeIdeas(wanted, group, missing, survey.NearestMisses) : [];
    groups.push({
      Name: group.Name,
      Desired: isOnEveryNode ? nodeIDs.size + missing : group.Count,
      Running: running,
      Pending: live.length - running,
      Placeable: placeable.length,
      Missing: missing,
      Awaits: awaits,
      Quota: quota,
      Summary: groupSummary(group, missing, { awaits, quota, survey, keptVersion: run.keptVersion(group.Name) }),
      ...survey,
      SmallestChange: yield* firstThatHelps(view, wanted, evaluation, shared, { group, missing, ideas }),
      Placed: latest(run.allocs, group, evalID, maxNodes)
        .map(explainPlacement)
        .map((placed) => (namesNodes ? placed : { ...placed, Compared: [] })),
    });
  }
  return {
    JobID: job.ID,
    Namespace: job.Namespace,
    JobVersion: job.Version,
    SnapshotIndex: view.index,
    WhatIf: whatIf ?? null,
    Notes: [
      ...[describeQueue(view, wanted) ?? []].flat(),
      ...notes(view, wanted),
      ...endedDependencyNotes(view, groups),
      ...budgetNotes(run, wanted),
      ...diskNotes(run, namesNodes),
      ...unreportedStopNotes(run),
      ...claimNotes(run, wanted, namesNodes),
      ...csiNotes(view, run.allocs, namesNodes),
      ...(!namesNodes && groups.some(({ Missing }) => Missing > 0) ? [NODES_WITHHELD] : []),
    ].slice(0, MAX_NOTES),
    Groups: groups,
  };
}

function summary(group: TaskGroup, missing: number, { Nodes, Filters, NearestMisses }: NodeSurvey): string {
  if (missing === 0) return `group ${group.Name}: all allocations have a place`;
  const head = `group ${group.Name}: ${missing} cannot be placed`;
  const near = NearestMisses[0];
  if (Nodes === 0) return `${head}: there are no nodes`;
  if (Filters.length === 0) return head;
  const removed = Filters.map(({ Reason, Removed }) => `${Removed} by ${Reason}`).join(", ");
  const counted = `${head}; of ${Nodes} ${Nodes === 1 ? "node" : "nodes"}, ruled out: ${removed}`;
  if (!near) return counted;
  return `${counted}; nearest is ${near.NodeName}: ${near.Lacks.map(({ Text }) => Text).join(", ")}`;
}

interface Obstacles {
  readonly awaits: readonly AwaitedJob[];
  readonly quota: GroupExplanation["Quota"];
  readonly survey: NodeSurvey;
  readonly keptVersion: Job | undefined;
}

function groupSummary(group: TaskGroup, missing: number, { awaits, quota, survey, keptVersion }: Obstacles): string {
  if (keptVersion) return keptSummary(group, missing, awaits, keptVersion);
  if (awaits.length > 0) return waitSummary(group, missing, awaits);
  if (quota) return `group ${group.Name}: ${missing} would exceed quota ${quota.Name}: ${quota.Exhausted.join(", ")}`;
  return summary(group, missing, survey);
}

function waitSummary({ Name }: TaskGroup, missing: number, awaits: readonly AwaitedJob[]): string {
  if (awaits[0]?.Condition === QUEUED) return `group ${Name}: waits ${describeAwaited(awaits[0])}`;
  return `group ${Name}: ${missing} ${missing === 1 ? "waits" : "wait"} for ${describeConditions(awaits)}`;
}

function keptSummary({ Name }: TaskGroup, missing: number, awaits: readonly AwaitedJob[], { Version }: Job): string {
  const awaited = awaits.length > 0 ? describeConditions(awaits) : "the dependencies of another group";
  const unplaced = missing > 0 ? `, of which ${missing} cannot be placed` : "";
  return `group ${Name}: the new version waits for ${awaited}; the group stays on version ${Version}${unplaced}`;
}

function describeConditions(awaits: readonly AwaitedJob[]): string {
  const conditions = awaits.map(({ JobID, Group, Condition, Reason }) => {
    return `job ${JobID}${Group === "" ? "" : ` group ${Group}`} to be ${Condition} (${Reason})`;
  });
  return conditions.join(", and for ");
}

interface Missing {
  readonly group: TaskGroup;
  readonly missing: number;
  readonly ideas: readonly ChangeIdea[];
}

/** Dry-runs the ideas in order and returns the first that leaves fewer allocations unplaced. */
function* firstThatHelps(
  view: ReadView,
  job: Job,
  evaluation: Evaluation,
  context: SchedulerContext,
  { group, missing, ideas }: Missing,
): Generator<void, GroupExplanation["SmallestChange"]> {
  for (const { description, whatIf, node } of ideas.slice(0, MAX_IDEAS_TRIED)) {
    const suggestion = { Description: description, WhatIf: whatIf, ...(node ? { NodeID: node } : {}) };
    if (!whatIf) return { ...suggestion, Places: 1, OfMissing: missing };
    const run = new EvaluationRun(new JobOverlay(view, changedJob(job, whatIf)), evaluation, context);
    yield* scheduleRun(run);
    const left = run.queued[group.Name] ?? 0;
    // Compare unplaced allocations, not placed ones: lowering the count helps without placing more.
    if (left < missing) return { ...suggestion, Places: missing - left, OfMissing: missing };
  }
  return null;
}

function latest(
  allocs: readonly Allocation[],
  group: TaskGroup,
  evalID: string | undefined,
  limit: number,
): Allocation[] {
  return allocs
    .filter(
      (alloc) => presentGroup(alloc) === group.Name && (evalID ? alloc.EvalID === evalID : !terminalStatus(alloc)),
    )
    .sort((a, b) => b.CreateIndex - a.CreateIndex || (a.Name < b.Name ? -1 : 1))
    .slice(0, limit);
}

/** Reports the metrics that the scheduler recorded when it placed the allocation. */
function explainPlacement(alloc: Allocation): PlacementExplanation {
  const metrics = alloc.Metrics ?? null;
  const compared = metrics?.ScoreMetaData ?? [];
  return {
    AllocID: alloc.ID,
    Name: alloc.Name,
    NodeID: alloc.NodeID,
    NodeName: alloc.NodeName,
    EvalID: alloc.EvalID,
    Score: compared.find(({ NodeID }) => NodeID === alloc.NodeID)?.NormScore ?? null,
    Compared: compared,
    NodesEvaluated: metrics?.NodesEvaluated ?? 0,
    ConstraintFiltered: metrics?.ConstraintFiltered ?? null,
    DimensionExhausted: metrics?.DimensionExhausted ?? null,
    PreemptedAllocations: alloc.PreemptedAllocations ?? null,
  };
}

/** Notes on a stopped job, waiting or failed deployments, reschedule delays, and disconnected allocations. */
function notes(view: ReadView, job: Job): string[] {
  const key = jobKey(job.Namespace, job.ID);
  const found: string[] = [];
  if (job.Stop) found.push("the job is stopped");
  if (isPeriodic(job) || isParameterized(job))
    found.push("the job itself runs nothing: this is what a run would find now");
  const deployments = view.byIndex("deployments", "byJob", key);
  for (const deployment of deployments) {
    const note = deployment.JobVersion === job.Version ? deploymentNote(deployment) : undefined;
    if (note) found.push(note);
  }
  for (const wait of awaitedImagesOf(view, job)) found.push(describeAwaitedImages(wait));
  for (const evaluation of view.byIndex("evaluations", "byJob", key)) {
    if (!evaluation.WaitUntil || evalTerminal(evaluation)) continue;
    if (evaluation.TriggeredBy === EvalTrigger.stopOrder)
      found.push("the groups that still run will stop when those that need them have exited");
    else found.push(`evaluation ${evaluation.ID} (${evaluation.TriggeredBy}) waits until ${evaluation.WaitUntil}`);
  }
  const unknown = view
    .byIndex("allocations", "byJob", key)
    .filter((alloc) => alloc.ClientStatus === AllocClientStatus.unknown && !terminalStatus(alloc)).length;
  if (unknown > 0) found.push(`${unknown} allocations are on nodes that are disconnected`);
  return found;
}

/** Notes on the awaited jobs that will not go on without an operator. */
function endedDependencyNotes(view: ReadView, groups: readonly GroupExplanation[]): string[] {
  const awaited = groups.flatMap(({ Awaits }) => Awaits ?? []).filter(({ Condition }) => Condition !== QUEUED);
  const jobs = new Set(awaited.flatMap(({ Namespace, JobID }) => view.get("jobs", jobKey(Namespace, JobID)) ?? []));
  return [...jobs]
    .filter(({ Status, Stop }) => Status === JobStatus.dead && !Stop)
    .map(({ ID }) => `job ${ID} has ended without meeting the condition: correct it, and run it again`);
}

function diskNotes({ awaitedDiskNodes }: EvaluationRun, namesNode: boolean): string[] {
  return [...awaitedDiskNodes].map(
    ([group, node]) => `group ${group}: a copy ${describeDiskWait(node, { namesNode })}`,
  );
}

/** Notes on groups whose drain or update waits for unavailable copies, other than a deployment's newest. */
function budgetNotes({ view, allocs, deploymentID }: EvaluationRun, job: Job): string[] {
  const isDeploying = view.get("deployments", deploymentID)?.Status === DeploymentStatus.running;
  return job.TaskGroups.flatMap(({ Name, Update, Migrate }) => {
    const live = allocs.filter((alloc) => presentGroup(alloc) === Name && !terminalStatus(alloc));
    const { unavailable } = new DisruptionBudget(job, Name, allocs, { approvedCount: approvedCount(view, job, Name) });
    const copies = `${unavailable} of its copies ${unavailable === 1 ? "is" : "are"}`;
    const note = (what: string, limit = 0): string[] =>
      limit > 0 && unavailable >= limit
        ? [`group ${Name}: ${what} waits, because ${copies} unavailable, and max_parallel is ${limit}`]
        : [];
    const own = live.filter((alloc) => alloc.DeploymentID === deploymentID);
    const hasUpdate = isDeploying && own.length < live.length && own.every((alloc) => alloc.DeploymentStatus?.Healthy);
    const staying = live.filter((alloc) => job.Type === JobType.service && !alloc.DesiredTransition?.Migrate);
    const hasDrain = staying.some(({ NodeID }) => view.get("nodes", NodeID)?.DrainStrategy);
    return [
      ...(hasUpdate ? note("the update", Update?.MaxParallel) : []),
      ...(hasDrain ? note("a drain", Migrate?.MaxParallel) : []),
    ];
  });
}

/** Notes on allocations that wait for the node of their sticky volume, with the command that ends the wait. */
function claimNotes(run: EvaluationRun, job: Job, namesNodes: boolean): string[] {
  const planned = [...run.builder.plan.placed.values()].flat();
  const remaining = run.allocs.filter((alloc) => !terminalStatus(alloc) && !run.usage.stops(alloc));
  const present = new Set([...remaining, ...planned].map(({ Name }) => Name));
  return job.TaskGroups.filter(({ Name }) => run.failedIndex.has(Name)).flatMap((group) =>
    run.volumes.claimsOf(group).flatMap(({ ID, AllocIndex, NodeID, VolumeName }) => {
      const name = allocationName(job, group.Name, AllocIndex);
      if (AllocIndex >= group.Count || present.has(name)) return [];
      const node = namesNodes ? ` on node ${run.view.get("nodes", NodeID)?.Name ?? NodeID}` : "";
      return (
        `${name} waits for its sticky volume ${VolumeName}${node}. ` +
        `To start it without that data: steppe volume claim delete ${ID}`
      );
    }),
  );
}

function deploymentNote({ ID, Status, StatusDescription, TaskGroups }: Deployment): string | undefined {
  const unpromoted = Object.values(TaskGroups).some((group) => group.DesiredCanaries > 0 && !group.Promoted);
  const imageWait = imageWaitOf({ Status, StatusDescription });
  if (imageWait !== undefined) return `deployment ${ID} waits: ${imageWait}`;
  if (deploymentActive({ Status }) && unpromoted) return `deployment ${ID} waits for its canaries to be promoted`;
  if (Status === DeploymentStatus.failed)
    return `deployment ${ID} has failed (${StatusDescription}): it updates no more copies`;
  if (Status === DeploymentStatus.running && Object.values(TaskGroups).some((group) => group.UnhealthyAllocs > 0))
    return `deployment ${ID} has unhealthy allocations, and fails unless they are replaced: \`steppe deployment fail\` ends it now`;
  if (Status === DeploymentStatus.running) return `deployment ${ID} continues when allocations become healthy`;
  return deploymentActive({ Status }) ? `deployment ${ID} is ${Status}: it places nothing` : undefined;
}
