import { createHash } from "node:crypto";

import { type Demand, groupDemand } from "@steppe/scheduler";
import type { ReadView } from "@steppe/state";
import { type Evaluation, type Job, JobType, type TaskGroup } from "@steppe/structs";

import { type EvaluationBroker, keyOf } from "./evaluation-broker.js";

/** The most evaluations of one backlog that are in the broker at once. */
const BATCH_MAX = 256;

/** Blocked evaluations that request the same. If one of them does not fit, none does. */
export interface Backlog {
  readonly key: string;
  /** By job key, oldest first. */
  readonly evaluations: Map<string, Evaluation>;
  /** The evaluation that was blocked last, whose reasons stand for all. */
  newest: Evaluation;
  /** The demands of the groups that did not fit. Undefined if a stop can help in other ways than by freeing room. */
  readonly demands: readonly Demand[] | undefined;
}

/** Evaluations of a backlog that are in the broker while others of it wait for their outcome. */
interface Batch {
  readonly evaluations: readonly Evaluation[];
  /** The number of the `wake` call that began the backlog's batches. */
  readonly wakeNumber: number;
}

/**
 * Wakes only as much of each backlog as may fit: first its oldest evaluation, and then batches of twice the size for as
 * long as a whole batch is placed. So freed room costs the same with 100,000 equal jobs as with two.
 */
export class Backlogs {
  readonly #broker: EvaluationBroker;
  readonly #byKey = new Map<string, Backlog>();
  readonly #byJob = new Map<string, Backlog>();
  /** Backlogs whose first batch has yet to start, with the number of the `wake` call. */
  readonly #due = new Map<Backlog, number>();
  readonly #batches = new Map<Backlog, Batch>();
  /** For each namespace, the value of `#turns` when one of its waiting jobs last got room. */
  readonly #lastServed = new Map<string, number>();
  #turns = 0;
  #wakeNumber = 0;

  constructor(broker: EvaluationBroker) {
    this.#broker = broker;
  }

  /** Whether `advance` has to be called again. */
  get isWaking(): boolean {
    return this.#due.size + this.#batches.size > 0;
  }

  all(): Iterable<Backlog> {
    return this.#byKey.values();
  }

  of(job: string): Backlog | undefined {
    return this.#byJob.get(job);
  }

  isAwake(backlog: Backlog): boolean {
    return this.#due.has(backlog) || this.#batches.has(backlog);
  }

  /** Adds a job's evaluation. A job that is blocked again with the same request keeps its position. */
  set(view: ReadView, evaluation: Evaluation): Backlog {
    const job = keyOf(evaluation);
    const unplaced = unplacedJobOf(view, evaluation);
    const key = unplaced ? requestHash(unplaced) : job;
    if (this.#byJob.get(job)?.key !== key) this.delete(job);
    const backlog = this.#byKey.get(key) ?? {
      key,
      evaluations: new Map<string, Evaluation>(),
      newest: evaluation,
      demands: unplaced && demandsOf(unplaced),
    };
    backlog.evaluations.set(job, evaluation);
    backlog.newest = evaluation;
    this.#byKey.set(key, backlog);
    this.#byJob.set(job, backlog);
    return backlog;
  }

  /** Notes that a job has got an allocation. If it was waiting, its namespace has had its turn. */
  notePlacement(job: string): void {
    const backlog = this.#byJob.get(job);
    if (backlog) this.#lastServed.set(backlog.newest.Namespace, ++this.#turns);
  }

  delete(job: string): void {
    const backlog = this.#byJob.get(job);
    if (!backlog) return;
    this.#byJob.delete(job);
    backlog.evaluations.delete(job);
    if (backlog.evaluations.size > 0) return;
    for (const map of [this.#due, this.#batches]) map.delete(backlog);
    this.#byKey.delete(backlog.key);
    if (this.#byKey.size === 0) this.#lastServed.clear();
  }

  clear(): void {
    for (const map of [this.#byKey, this.#byJob, this.#due, this.#batches, this.#lastServed]) map.clear();
  }

  /** Notes backlogs that may fit now. `advance` enqueues their evaluations. */
  wake(backlogs: Iterable<Backlog>): void {
    this.#wakeNumber++;
    for (const backlog of backlogs) if (!this.#due.has(backlog)) this.#due.set(backlog, this.#wakeNumber);
  }

  /** Continues the backlogs whose batch was placed, and starts those that are due. */
  advance(): void {
    for (const [backlog, { evaluations, wakeNumber }] of [...this.#batches]) {
      if (evaluations.some(({ ID }) => this.#broker.has(ID))) continue;
      this.#batches.delete(backlog);
      const isPlaced = evaluations.every((evaluation) => !backlog.evaluations.has(keyOf(evaluation)));
      if (isPlaced) this.#enqueue(backlog, Math.min(evaluations.length * 2, BATCH_MAX), wakeNumber);
    }
    this.#startDue();
  }

  /**
   * Higher priorities get the room first, and within one the namespace that has waited longest. A backlog does not wait
   * for one that was woken later, so that a steady stream of gains cannot starve it.
   */
  #startDue(): void {
    const served = ({ newest }: Backlog): number => this.#lastServed.get(newest.Namespace) ?? 0;
    const due = [...this.#due].sort(([a], [b]) => b.newest.Priority - a.newest.Priority || served(a) - served(b));
    let [priority, oldestHigherWake] = [Infinity, Infinity];
    for (const [backlog, wakeNumber] of due) {
      if (backlog.newest.Priority < priority) {
        priority = backlog.newest.Priority;
        oldestHigherWake = this.#oldestWakeAbove(priority);
      }
      if (this.#batches.has(backlog) || oldestHigherWake <= wakeNumber) continue;
      this.#due.delete(backlog);
      this.#enqueue(backlog, 1, wakeNumber);
    }
  }

  #oldestWakeAbove(priority: number): number {
    const { kinds } = this.#broker;
    let oldest = Infinity;
    // A batch whose scheduler is disabled stays in the broker, and takes no room.
    for (const [{ newest }, { wakeNumber }] of this.#batches)
      if (newest.Priority > priority && kinds.includes(newest.Type)) oldest = Math.min(oldest, wakeNumber);
    return oldest;
  }

  #enqueue(backlog: Backlog, count: number, wakeNumber: number): void {
    const evaluations: Evaluation[] = [];
    for (const evaluation of backlog.evaluations.values()) if (evaluations.push(evaluation) === count) break;
    for (const evaluation of evaluations) this.#broker.enqueue(evaluation);
    if (evaluations.length < backlog.evaluations.size) this.#batches.set(backlog, { evaluations, wakeNumber });
  }
}

/** The job, if nothing but its request decides whether it fits: it has no allocations, and waits for no other job. */
function unplacedJobOf(view: ReadView, evaluation: Evaluation): Job | undefined {
  const job = view.get("jobs", keyOf(evaluation));
  if (job?.Type !== JobType.service && job?.Type !== JobType.batch) return undefined;
  if (evaluation.AwaitedJobs || !evaluation.FailedTGAllocs || evaluation.Priority !== job.Priority) return undefined;
  return view.byIndex("allocations", "byJob", keyOf(evaluation)).length === 0 ? job : undefined;
}

/** Leaves out only what no first placement reads, so that a new field of a group separates backlogs by default. */
function requestHash({ Namespace, Type, Priority, AllAtOnce, Datacenters, NodePool, ...job }: Job): string {
  const groups = job.TaskGroups.map(({ Name: _name, Meta: _meta, Scaling: _scaling, Tasks, ...group }) => ({
    ...group,
    Tasks: Tasks.map(({ Name: _name, Meta: _meta, Env: _env, Config: _config, Artifacts: _files, ...task }) => task),
  }));
  const request = [Namespace, Type, Priority, AllAtOnce, Datacenters, NodePool, job.Constraints, groups];
  return createHash("sha256").update(JSON.stringify(request)).digest("base64");
}

function demandsOf({ TaskGroups }: Job): Demand[] | undefined {
  // A stop on one node can free a volume for another.
  const hasVolumes = ({ Volumes }: TaskGroup): boolean => Object.keys(Volumes ?? {}).length > 0;
  return TaskGroups.some(hasVolumes) ? undefined : TaskGroups.filter(({ Count }) => Count > 0).map(groupDemand);
}
