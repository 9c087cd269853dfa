import { compileFilter, filterRowSchemas } from "@steppe/api";
import { awaitedDisksOf } from "@steppe/leader";
import { awaitedImagesOf } from "@steppe/scheduler";
import { approvedCount, jobKey, modifyKey, newestRunFirst, type ReadView, rememberedRuns } from "@steppe/state";
import {
  type Allocation,
  clientTerminal,
  decode,
  type Deployment,
  DeploymentStatus,
  isParameterized,
  isSilentNode,
  type Job,
  type JobHealth,
  JobHealthState,
  JobStatusesRequestSchema,
  needsEvaluation,
  RunStatus,
} from "@steppe/structs";
import { hasProblem } from "@steppe/structs/job-problems";

import {
  type ChangingList,
  customList,
  type CustomList,
  type ParsedRequest,
  type Query,
  type ReadResult,
} from "@steppe/pipeline";
import type { ProblemFacts } from "../allocations/allocation-problems.js";
import type { Handlers } from "../nomad-context.js";
import { nextTokenHeader } from "../pages.js";
import { healthOf, type JobFacts } from "./job-health.js";
import { describeStrandedVolumes } from "./stranded-volumes.js";

/** Jobs with their status for the web interface, most recently changed first. */
export const jobStatusHandlers = {
  listJobStatuses: (view, request, { clock }) => statuses(view, request, clock.nowMs()),
  queryJobStatuses: (view, request, { clock }) => statuses(view, request, clock.nowMs()),
} satisfies Partial<Handlers>;

interface JobSelection {
  readonly keys: ReadonlySet<string>;
  readonly includeChildren: boolean;
}

/** The tables that contribute to a job's status, in addition to its own row. */
const RELATED_TABLES = ["allocations", "deployments", "evaluations", "serviceRegistrations"] as const;

/** The key of the job that a row belongs to. A child job also affects its parent's status. */
const keyOfJob = ({ Namespace, JobID }: { Namespace: string; JobID: string }): string[] => [jobKey(Namespace, JobID)];
const keyOfParent = ({ Namespace, ParentID }: Job): string[] => (ParentID === "" ? [] : [jobKey(Namespace, ParentID)]);
const DEPENDS_ON = {
  jobs: keyOfParent,
  jobSummaries: keyOfJob,
  allocations: (alloc: Allocation) => [...keyOfJob(alloc), ...keyOfParent(alloc.Job)],
  deployments: keyOfJob,
  evaluations: keyOfJob,
  serviceRegistrations: keyOfJob,
} satisfies ChangingList["dependsOn"];

function statuses(view: ReadView, request: ParsedRequest, nowMs: number): ReadResult | CustomList {
  const { query, namespace, identity, endpoint } = request;
  const wanted = parseSelection(request);
  const text = query.get("filter");
  const filter = text ? compileFilter(text, filterRowSchemas["jobs"]) : undefined;
  const brief = query.bool("brief") ?? false;
  const includes = (job: Job): boolean => {
    if (namespace !== "*" && job.Namespace !== namespace) return false;
    if (wanted.keys.size > 0 && !wanted.keys.has(jobKey(job.Namespace, job.ID))) return false;
    if (wanted.keys.size === 0 && job.ParentID !== "" && !wanted.includeChildren) return false;
    if (filter !== undefined && !filter.matches(job)) return false;
    return identity.allows(endpoint.capability, job.Namespace);
  };
  const render = (job: Job): object => (brief ? briefStatusOf(view, job, nowMs) : statusOf(view, job, nowMs));
  if (query.bool("problems")) {
    // Any job can enter this list without a change of its own row, so `?changes` gets the whole list too.
    const page = pageOfStatuses(view, query, (job) => includes(job) && hasProblem(healthIn(view, job, nowMs)), render);
    return { ...page, index: view.tableIndex("jobs", ...RELATED_TABLES) };
  }
  const whole = (): ReadResult => pageOfStatuses(view, query, includes, render);
  return customList({ table: "jobs", dependsOn: DEPENDS_ON, includes, render, whole });
}

function pageOfStatuses(
  view: ReadView,
  query: Query,
  includes: (job: Job) => boolean,
  render: (job: Job) => object,
): ReadResult {
  // As in all lists, `reverse` inverts the default order, which here is newest first.
  const reverse = query.get("reverse") !== "true";
  const pageSize = query.pageSize();
  const rows: object[] = [];
  let index = view.tableIndex("jobs");
  let nextToken = "";
  for (const job of view.scanIndex("jobs", "byModify", { from: startKey(query.get("next_token"), reverse), reverse })) {
    if (!includes(job)) continue;
    if (rows.length >= pageSize) {
      nextToken = String(job.ModifyIndex);
      // Jobs that one log entry changed share an index, so a page must not end between them.
      if (rows.length === 0 || nextToken !== lastIndex(rows)) break;
    }
    const key = jobKey(job.Namespace, job.ID);
    rows.push(render(job));
    for (const table of RELATED_TABLES) index = Math.max(index, view.valueIndex(table, "byJob", key));
    nextToken = "";
  }
  return { data: rows, index, ...nextTokenHeader(nextToken) };
}

const lastIndex = (rows: readonly object[]): string => String((rows.at(-1) as { ModifyIndex: number }).ModifyIndex);

/** The scan key for a page token (a ModifyIndex), placed so that the scan includes all jobs with that index. */
function startKey(token: string | undefined, reverse: boolean): string | undefined {
  if (token === undefined || token === "" || !/^\d{1,15}$/.test(token)) return undefined;
  return modifyKey({ ModifyIndex: Number(token), Namespace: reverse ? "\uffff" : "", ID: "" });
}

function parseSelection({ body, query, namespace }: ParsedRequest): JobSelection {
  const given = decode(JobStatusesRequestSchema, body ?? {});
  const keys = (given.Jobs ?? []).map(({ ID, Namespace }) => jobKey(Namespace || namespace, ID));
  return {
    keys: new Set(keys),
    includeChildren: given.IncludeChildren || (query.bool("include_children") ?? false),
  };
}

export function healthIn(view: ReadView, job: Job, nowMs: number): JobHealth {
  const key = jobKey(job.Namespace, job.ID);
  const lastRun = newest(view.byIndex("jobs", "byParent", key).filter(({ Status }) => Status === "dead"));
  const evaluations = view.byIndex("evaluations", "byJob", key);
  return healthOf({
    ...problemFacts(view, job, nowMs),
    evaluations,
    awaitedDisks: awaitedDisksOf(view, job, evaluations),
    awaitedImages: awaitedImagesOf(view, job),
    approvedCountOf: (group) => approvedCount(view, job, group),
    strandedVolumesOf: (group) => describeStrandedVolumes(view, job, group),
    lastRun: lastRun ? healthIn(view, lastRun, nowMs) : collectedFailure(view, job),
  });
}

/** The failure of a parent's last run, after that run was collected. */
function collectedFailure(view: ReadView, job: Job): JobFacts["lastRun"] {
  if (needsEvaluation(job)) return undefined;
  const [last] = rememberedRuns(view, jobKey(job.Namespace, job.ID)).toSorted(newestRunFirst);
  return last?.Status === RunStatus.failed ? { State: JobHealthState.failed, Description: last.Reason } : undefined;
}

export function problemFacts(view: ReadView, job: Job, nowMs: number): ProblemFacts {
  const key = jobKey(job.Namespace, job.ID);
  return {
    job,
    allocations: view.byIndex("allocations", "byJob", key),
    deployment: newest(view.byIndex("deployments", "byJob", key)),
    services: view.byIndex("serviceRegistrations", "byJob", key),
    isSilent: (nodeID) => isSilentNode(view.get("nodes", nodeID)),
    nowMs,
  };
}

export function newest<Row extends { readonly CreateIndex: number }>(rows: readonly Row[]): Row | undefined {
  let found: Row | undefined;
  for (const row of rows) if (found === undefined || row.CreateIndex > found.CreateIndex) found = row;
  return found;
}

function statusOf(view: ReadView, job: Job, nowMs: number): object {
  const key = jobKey(job.Namespace, job.ID);
  const children = view.byIndex("jobs", "byParent", key);
  const groups = job.TaskGroups ?? [];
  return {
    ID: job.ID,
    Namespace: job.Namespace,
    Name: job.Name,
    Type: job.Type,
    NodePool: job.NodePool,
    Datacenters: job.Datacenters,
    Priority: job.Priority,
    Version: job.Version,
    SubmitTime: job.SubmitTime,
    ModifyIndex: job.ModifyIndex,
    Allocs: view.byIndex("allocations", "byJob", key).map(allocStatus),
    GroupCountSum: groups.reduce((sum, group) => sum + group.Count, 0),
    ChildStatuses: children.length > 0 || !needsEvaluation(job) ? children.map((child) => child.Status) : null,
    ParentID: job.ParentID,
    LatestDeployment: latestDeployment(view.byIndex("deployments", "byJob", key)),
    Stop: job.Stop,
    IsPack: Object.keys(job.Meta ?? {}).some((name) => name.startsWith("pack.")),
    Status: job.Status,
    Health: healthIn(view, job, nowMs),
  };
}

/** A compact status for lists of thousands of jobs: allocation counts by state, instead of each allocation. */
function briefStatusOf(view: ReadView, job: Job, nowMs: number): object {
  const { ID, Namespace, Name, Type, NodePool, Priority, SubmitTime, ModifyIndex, ParentID, Stop, Status } = job;
  const summary = view.get("jobSummaries", jobKey(Namespace, ID));
  return {
    ID,
    Namespace,
    Name,
    Type,
    NodePool,
    Priority,
    SubmitTime,
    ModifyIndex,
    ParentID,
    Stop,
    Status,
    GroupCountSum: (job.TaskGroups ?? []).reduce((sum, group) => sum + group.Count, 0),
    Periodic: job.Periodic !== null,
    ParameterizedJob: isParameterized(job),
    JobSummary: summary ?? null,
    Health: healthIn(view, job, nowMs),
  };
}

function allocStatus(alloc: Allocation): object {
  const states = Object.values(alloc.TaskStates ?? {});
  return {
    ID: alloc.ID,
    Group: alloc.TaskGroup,
    ClientStatus: alloc.ClientStatus,
    NodeID: alloc.NodeID,
    DeploymentStatus: {
      Canary: alloc.DeploymentStatus?.Canary ?? false,
      Healthy: alloc.DeploymentStatus?.Healthy ?? null,
    },
    JobVersion: alloc.Job.Version,
    FollowupEvalID: alloc.FollowupEvalID ?? "",
    HasPausedTask: !clientTerminal(alloc) && states.some((state) => (state?.Paused ?? "") !== ""),
  };
}

const TERMINAL_STATUSES: ReadonlySet<string> = new Set([
  DeploymentStatus.successful,
  DeploymentStatus.failed,
  DeploymentStatus.cancelled,
]);

function latestDeployment(deployments: readonly Deployment[]): object | null {
  const latest = newest(deployments);
  if (latest === undefined) return null;
  const groups = Object.values(latest.TaskGroups);
  const active = !TERMINAL_STATUSES.has(latest.Status);
  return {
    ID: latest.ID,
    IsActive: active,
    JobVersion: latest.JobVersion,
    Status: latest.Status,
    StatusDescription: latest.StatusDescription,
    AllAutoPromote: groups.every((group) => group.AutoPromote),
    RequiresPromotion: active && groups.some((group) => group.DesiredCanaries > 0 && !group.Promoted),
  };
}
