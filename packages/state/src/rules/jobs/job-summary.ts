import type { JobSummary, TaskGroupSummary } from "@steppe/structs";
import { type Job, jobKey } from "../../schema/rows.js";
import type { ReadView } from "../../schema/read-view.js";
import type { Txn } from "../../txn.js";
import type { GroupDelta, JobDelta } from "./job-delta.js";

export const emptyGroup = (): TaskGroupSummary => ({
  Queued: 0,
  Complete: 0,
  Failed: 0,
  Running: 0,
  Starting: 0,
  Lost: 0,
  Unknown: 0,
});

/** Applies a delta to a job's summary. Writes nothing if nothing changed. */
export function updateSummary(txn: Txn, key: string, delta: JobDelta): void {
  if (delta.removed) {
    txn.delete("jobSummaries", key);
    return;
  }
  const row = txn.get("jobSummaries", key) ?? newSummary(txn, key, delta);
  if (!row) return;
  const isNew = row.ModifyIndex === 0;
  const groups = changedGroups(row, delta);
  // A new summary has counted its children already.
  const children =
    delta.children && !isNew && nonZero(delta.children) ? addChildren(row.Children, delta.children) : row.Children;
  if (groups !== row.Summary || children !== row.Children || isNew)
    txn.put("jobSummaries", { ...row, Summary: groups, Children: children });
  // Clear what was applied: the job is processed again if a child's status changes.
  delta.groups = undefined;
  delta.queued = undefined;
  delta.groupNames = undefined;
  delta.children = undefined;
}

/** The first summary of a job; undefined unless this transaction wrote the job. */
function newSummary(txn: Txn, key: string, delta: JobDelta): JobSummary | undefined {
  if (!delta.groupNames) return undefined;
  const job = txn.get("jobs", key);
  return job && initialSummary(txn, job);
}

/** The summary of a job without allocations. Writing it sets its indexes. */
export function initialSummary(view: Pick<ReadView, "byIndex">, job: Job): JobSummary {
  return {
    JobID: job.ID,
    Namespace: job.Namespace,
    Summary: Object.fromEntries(job.TaskGroups.map(({ Name }) => [Name, emptyGroup()])),
    Children: countChildren(view, jobKey(job.Namespace, job.ID)),
    CreateIndex: 0,
    ModifyIndex: 0,
  };
}

/** Counts children by status. A parent that was purged and registered again can already have some. */
function countChildren(view: Pick<ReadView, "byIndex">, key: string): JobSummary["Children"] {
  const children = { Pending: 0, Running: 0, Dead: 0 };
  for (const child of view.byIndex("jobs", "byParent", key)) {
    const counter = CHILD_COUNTERS[child.Status];
    if (counter) children[counter]++;
  }
  return children;
}

/** The counter of a parent's summary that a child with this status is in. */
export const CHILD_COUNTERS: Readonly<Record<string, keyof JobSummary["Children"] | undefined>> = {
  pending: "Pending",
  running: "Running",
  dead: "Dead",
};

function changedGroups(row: JobSummary, delta: JobDelta): Record<string, TaskGroupSummary> {
  let groups = row.Summary;
  const change = (name: string, group: TaskGroupSummary): void => {
    if (groups === row.Summary) groups = { ...groups };
    groups[name] = group;
  };
  for (const name of delta.groupNames ?? []) if (!groups[name]) change(name, emptyGroup());
  for (const [name, difference] of delta.groups ?? []) {
    // Also count groups that the job does not currently have, as a full recount would.
    if (nonZero(difference)) change(name, addGroup(groups[name] ?? emptyGroup(), difference));
  }
  for (const name in delta.queued) {
    const group = groups[name];
    const queued = delta.queued[name] ?? 0;
    if (group && group.Queued !== queued) change(name, { ...group, Queued: queued });
  }
  return groups;
}

function nonZero(delta: object): boolean {
  for (const value of Object.values(delta)) if (value !== 0) return true;
  return false;
}

function addGroup(group: TaskGroupSummary, delta: GroupDelta): TaskGroupSummary {
  return {
    Queued: group.Queued,
    Complete: Math.max(0, group.Complete + delta.Complete),
    Failed: Math.max(0, group.Failed + delta.Failed),
    Running: Math.max(0, group.Running + delta.Running),
    Starting: Math.max(0, group.Starting + delta.Starting),
    Lost: Math.max(0, group.Lost + delta.Lost),
    Unknown: Math.max(0, group.Unknown + delta.Unknown),
  };
}

function addChildren(children: JobSummary["Children"], delta: JobSummary["Children"]): JobSummary["Children"] {
  return {
    Pending: Math.max(0, children.Pending + delta.Pending),
    Running: Math.max(0, children.Running + delta.Running),
    Dead: Math.max(0, children.Dead + delta.Dead),
  };
}
