import { isRestoring } from "@steppe/backup";
import { ClockJumps, NS_PER_MS, WALL_CLOCK_CHECK_MS } from "@steppe/shared";
import { type Change, jobKey } from "@steppe/state";
import { deepEqual, type Job, hasActiveSchedule, nextPeriodicLaunch } from "@steppe/structs";
import type { LeaderContext } from "../loops/leader-context.js";
import type { LoopQueue, LoopRun, Pace, Reconciler } from "../loops/leader-loop.js";
import { unendedLaunch } from "./exclusive-runs.js";
import { launchPeriodic } from "./periodic-launch.js";

/** A smaller step of the wall clock only shifts the next launch by as much. */
const JUMP_MS = 5000;
/** Limits concurrent launches: many jobs may be due at midnight. */
const MAX_CONCURRENT = 16;
const RESTORE_POLL_MS = 1000;

/**
 * Launches periodic jobs on schedule. A new leader reads each job's last launch from the state, and makes up for the
 * first missed launch only. A launch is named after its time, so two leaders cannot both create it.
 */
export class PeriodicDispatcher implements Reconciler {
  readonly name = "periodic-jobs";
  readonly pace: Pace = { concurrency: MAX_CONCURRENT };
  readonly #context: LeaderContext;
  /** When each job is due next, by the job's key. */
  readonly #due = new Map<string, number>();
  readonly #jumps: ClockJumps;

  constructor(context: LeaderContext) {
    this.#context = context;
    this.#jumps = new ClockJumps(context.clock);
  }

  /** How many periodic jobs are tracked. */
  get size(): number {
    return this.#due.size;
  }

  /** When a job is due next; undefined for one that is not periodic. */
  dueMs(namespace: string, jobID: string): number | undefined {
    return this.#due.get(jobKey(namespace, jobID));
  }

  start(queue: LoopQueue): void {
    this.#jumps.take();
    this.#trackAll(queue);
  }

  #trackAll(queue: Pick<LoopQueue, "enqueue">): void {
    const { state, clock } = this.#context;
    for (const job of state.scan("jobs")) {
      if (!hasActiveSchedule(job)) continue;
      const key = jobKey(job.Namespace, job.ID);
      const lastMs = Math.max(state.get("periodicLaunches", key)?.Launch ?? 0, job.SubmitTime) / NS_PER_MS;
      // A time in the future was written by a wrong clock, or is read by one. Waiting for it could take years.
      this.#track(key, job, Math.min(lastMs, clock.nowMs()), queue);
    }
  }

  stop(): void {
    this.#due.clear();
  }

  observe(changes: readonly Change[], queue: LoopQueue): void {
    for (const change of changes) {
      if (change.table !== "jobs" || (!change.before?.Periodic && !change.after?.Periodic)) continue;
      const { key, before, after } = change;
      // Other changes to the job must not move a launch that is due.
      if (before && after && before.Stop === after.Stop && deepEqual(before.Periodic, after.Periodic)) continue;
      this.#due.delete(key);
      if (after) this.#track(key, after, this.#context.clock.nowMs(), queue);
    }
  }

  #track(key: string, job: Job, afterMs: number, queue: Pick<LoopQueue, "enqueue">): void {
    const nextMs = nextPeriodicLaunch(job, afterMs);
    if (nextMs === undefined) return;
    this.#due.set(key, nextMs);
    queue.enqueue(key, this.#waitMs(nextMs));
  }

  #waitMs(atMs: number): number {
    return Math.min(atMs - this.#context.clock.nowMs(), WALL_CLOCK_CHECK_MS);
  }

  async reconcile([key = ""]: readonly string[], run: LoopRun): Promise<void> {
    const { state, clock, logger } = this.#context;
    const jumpMs = this.#jumps.take();
    if (Math.abs(jumpMs) > JUMP_MS) {
      logger.warn("the clock has jumped: periodic jobs follow the new time", { seconds: Math.round(jumpMs / 1000) });
      this.#trackAll(run);
    }
    const [job, atMs] = [state.get("jobs", key), this.#due.get(key)];
    if (!job || atMs === undefined) return;
    if (atMs > clock.nowMs()) return run.enqueue(key, this.#waitMs(atMs));
    // The restore would stop this run, and could lose the record of its launch.
    if (isRestoring(state)) return run.enqueue(key, RESTORE_POLL_MS);
    await this.#launchOrSkip(job, atMs);
    if (run.signal.aborted || this.#due.get(key) !== atMs) return;
    // Any further missed launches are skipped.
    this.#due.delete(key);
    this.#track(key, state.get("jobs", key) ?? job, Math.max(atMs, clock.nowMs()), run);
  }

  async #launchOrSkip(job: Job, atMs: number): Promise<void> {
    const { state, propose, logger } = this.#context;
    const overlaps = job.Periodic?.ProhibitOverlap === true && unendedLaunch(state, job) !== undefined;
    if (!overlaps) {
      await launchPeriodic(this.#context, job, atMs);
      return;
    }
    logger.debug("periodic job still runs: not launched again", { jobID: job.ID });
    await propose("periodicSkip", { namespace: job.Namespace, jobID: job.ID, launchNs: atMs * NS_PER_MS });
  }
}
