import { jobKey, type ReadView } from "@steppe/state";
import { type AwaitedJob, type Job, JobStatus, maxRunningOf, QUEUED, type TaskGroup } from "@steppe/structs";

/** The children of a job that have not finished: those that run, and then the others, each in the order of creation. */
const queueOf = (view: ReadView, parentKey: string): Iterable<Job> =>
  view.scanIndex("jobs", "byQueue", { prefix: `${parentKey}\0` });

/**
 * The limit of a parent's queue; 0 if there is none. The children of a purged parent keep the limit that the last of
 * them was dispatched with. Otherwise all that the purge has not stopped would start at once.
 */
function limitOf(view: ReadView, parentKey: string): number {
  const job = view.get("jobs", parentKey) ?? lastInQueue(view, parentKey);
  return job === undefined ? 0 : maxRunningOf(job);
}

function lastInQueue(view: ReadView, parentKey: string): Job | undefined {
  const [last] = view.scanIndex("jobs", "byQueue", { prefix: `${parentKey}\0`, reverse: true });
  return last;
}

/**
 * The children that `max_running` allows to run; undefined if there is no limit. The result depends on the state alone,
 * and a child only ever moves forward. So evaluations that run side by side, or on two leaders, cannot exceed it.
 */
export function admittedChildren(view: ReadView, parentKey: string): Job[] | undefined {
  const limit = limitOf(view, parentKey);
  if (limit === 0) return undefined;
  const admitted: Job[] = [];
  for (const child of queueOf(view, parentKey)) if (admitted.push(child) === limit) break;
  return admitted;
}

/** The children that `max_running` holds back and that are not stopped, in the order in which they would start. */
export function waitingChildren(view: ReadView, parentKey: string): Job[] {
  const limit = limitOf(view, parentKey);
  return limit === 0 ? [] : [...queueOf(view, parentKey)].slice(limit).filter(isWaiting);
}

/** Whether a child neither runs nor has been stopped. */
export const isWaiting = ({ Status, Stop }: Job): boolean => Status === JobStatus.pending && !Stop;

/** Whether a child has to wait for its siblings. */
export function isQueued(view: ReadView, { Namespace, ParentID, ID }: Job): boolean {
  const admitted = ParentID === "" ? undefined : admittedChildren(view, jobKey(Namespace, ParentID));
  return admitted !== undefined && !admitted.some((child) => child.ID === ID);
}

export function awaitedQueue(view: ReadView, job: Job, group: TaskGroup): AwaitedJob[] {
  if (!isQueued(view, job) || job.Status === "dead") return [];
  const { Namespace, ParentID: JobID } = job;
  const Reason = `max_running is ${limitOf(view, jobKey(Namespace, JobID))}`;
  return [{ TaskGroup: group.Name, Namespace, JobID, Group: "", Condition: QUEUED, Reason }];
}

/** Describes the queue that a job has, or waits in. It reads the whole queue, so it is only for explanations. */
export function describeQueue(view: ReadView, job: Job): string | undefined {
  const waitsItself = isQueued(view, job);
  const parentKey = jobKey(job.Namespace, waitsItself ? job.ParentID : job.ID);
  const limit = limitOf(view, parentKey);
  const queue = limit === 0 ? [] : [...queueOf(view, parentKey)];
  const waiting = queue.slice(limit);
  if (waiting.length === 0) return undefined;
  if (!waitsItself) return `max_running is ${limit}: ${waiting.length} more wait, and ${waiting[0]?.ID} is next`;
  const position = waiting.findIndex(({ ID }) => ID === job.ID) + 1;
  return position === 0 ? undefined : `it is number ${position} of ${waiting.length} in the queue of ${job.ParentID}`;
}
