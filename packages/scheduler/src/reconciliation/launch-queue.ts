import { jobKey, type ReadView } from "@steppe/state";
import { type AwaitedJob, type Job, maxRunningOf, QUEUED, type TaskGroup } from "@steppe/structs";

/** The children of a job that have not finished: those that run, and then the others, each in the order of creation. */
const queueOf = (view: ReadView, parentKey: string): Iterable<Job> =>
  view.scanIndex("jobs", "byQueue", { prefix: `${parentKey}\0` });

/**
 * The children that `max_running` allows to run; undefined if there is no limit. The result depends on the state alone,
 * and a child only ever moves forward. So evaluations that run side by side, or on two leaders, cannot exceed it.
 */
export function admittedChildren(view: ReadView, parentKey: string): Job[] | undefined {
  const parent = view.get("jobs", parentKey);
  const limit = parent === undefined ? 0 : maxRunningOf(parent);
  if (limit === 0) return undefined;
  const admitted: Job[] = [];
  for (const child of queueOf(view, parentKey)) if (admitted.push(child) === limit) break;
  return admitted;
}

/** Whether a child has to wait for its siblings. */
export function isQueued(view: ReadView, { Namespace, ParentID, ID }: Job): boolean {
  const admitted = ParentID === "" ? undefined : admittedChildren(view, jobKey(Namespace, ParentID));
  return admitted !== undefined && !admitted.some((child) => child.ID === ID);
}

export function awaitedQueue(view: ReadView, job: Job, group: TaskGroup): AwaitedJob[] {
  const parent = isQueued(view, job) ? view.get("jobs", jobKey(job.Namespace, job.ParentID)) : undefined;
  if (parent === undefined || job.Status === "dead") return [];
  const Reason = `max_running is ${maxRunningOf(parent)}`;
  return [{ TaskGroup: group.Name, Namespace: job.Namespace, JobID: parent.ID, Group: "", Condition: QUEUED, Reason }];
}

/** Describes the queue that a job has, or waits in. It reads the whole queue, so it is only for explanations. */
export function describeQueue(view: ReadView, job: Job): string | undefined {
  const parent = isQueued(view, job) ? view.get("jobs", jobKey(job.Namespace, job.ParentID)) : job;
  const limit = parent === undefined ? 0 : maxRunningOf(parent);
  const queue = limit === 0 ? [] : [...queueOf(view, jobKey(job.Namespace, parent?.ID ?? ""))];
  const waiting = queue.slice(limit);
  if (waiting.length === 0) return undefined;
  if (parent === job) return `max_running is ${limit}: ${waiting.length} more wait, and ${waiting[0]?.ID} is next`;
  const position = waiting.findIndex(({ ID }) => ID === job.ID) + 1;
  return position === 0 ? undefined : `it is number ${position} of ${waiting.length} in the queue of ${job.ParentID}`;
}
