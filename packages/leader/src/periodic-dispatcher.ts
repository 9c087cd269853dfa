import { ClockJumps, inBackground, type Timer, WALL_CLOCK_CHECK_MS } from "@steppe/shared";
import { type Change, jobKey } from "@steppe/state";
import { deepEqual, type Job, JobStatus, hasActiveSchedule, nextPeriodicLaunch } from "@steppe/structs";
import type { LeaderContext, LeaderLoop } from "./leader-context.js";
import { launchPeriodic } from "./rules/periodic-launch.js";

/** A smaller step of the wall clock only shifts the next launch by as much. */
const JUMP_MS = 5000;
/** The delay before a failed launch proposal is retried. */
const RETRY_MS = 1000;
/** Limits concurrent launches: many jobs may be due at midnight. */
const MAX_CONCURRENT = 16;

/**
 * Launches periodic jobs on schedule. A new leader reads each job's last launch from the state, and makes up for the
 * first missed launch only. A launch is named after its time, so two leaders cannot both create it.
 */
export class PeriodicDispatcher implements LeaderLoop {
  readonly #context: LeaderContext;
  /** When each job is due next, by the job's key. */
  readonly #due = new Map<string, number>();
  readonly #launching = new Set<string>();
  readonly #jumps: ClockJumps;
  #timer: Timer | undefined;
  #running = false;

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

  start(): void {
    this.#running = true;
    this.#jumps.take();
    this.#trackAll();
    this.#schedule();
  }

  #trackAll(): void {
    const { state, clock } = this.#context;
    for (const job of state.scan("jobs")) {
      if (!hasActiveSchedule(job)) continue;
      const key = jobKey(job.Namespace, job.ID);
      const lastMs = Math.max(state.get("periodicLaunches", key)?.Launch ?? 0, job.SubmitTime) / 1e6;
      // A time in the future was written by a wrong clock, or is read by one. Waiting for it could take years.
      this.#track(key, job, Math.min(lastMs, clock.nowMs()));
    }
  }

  stop(): void {
    this.#running = false;
    this.#timer?.clear();
    this.#timer = undefined;
    this.#due.clear();
    this.#launching.clear();
  }

  observe(changes: readonly Change[]): void {
    let changed = false;
    for (const change of changes) {
      if (change.table !== "jobs" || (!change.before?.Periodic && !change.after?.Periodic)) continue;
      const { key, before, after } = change;
      // Other changes to the job must not move a launch that is due.
      if (before && after && before.Stop === after.Stop && deepEqual(before.Periodic, after.Periodic)) continue;
      this.#due.delete(key);
      if (after) this.#track(key, after, this.#context.clock.nowMs());
      changed = true;
    }
    if (changed) this.#schedule();
  }

  #track(key: string, job: Job, afterMs: number): void {
    const nextMs = nextPeriodicLaunch(job, afterMs);
    if (nextMs !== undefined) this.#due.set(key, nextMs);
  }

  /** A single timer, set for the earliest launch. */
  #schedule(atLeastMs = 0): void {
    this.#timer?.clear();
    this.#timer = undefined;
    let earliestMs = Infinity;
    for (const [key, atMs] of this.#due) if (!this.#launching.has(key)) earliestMs = Math.min(earliestMs, atMs);
    if (!this.#running || earliestMs === Infinity || this.#launching.size >= MAX_CONCURRENT) return;
    const waitMs = Math.min(Math.max(earliestMs - this.#context.clock.nowMs(), atLeastMs), WALL_CLOCK_CHECK_MS);
    this.#timer = this.#context.clock.after(waitMs, () => this.#launchDue(), true);
  }

  #launchDue(): void {
    const jumpMs = this.#jumps.take();
    if (Math.abs(jumpMs) > JUMP_MS) {
      this.#context.logger.warn("the clock has jumped: periodic jobs follow the new time", {
        seconds: Math.round(jumpMs / 1000),
      });
      this.#trackAll();
    }
    const nowMs = this.#context.clock.nowMs();
    for (const [key, atMs] of this.#due) {
      if (this.#launching.size >= MAX_CONCURRENT) break;
      if (atMs <= nowMs && !this.#launching.has(key)) inBackground(this.#launch(key, atMs));
    }
    this.#schedule();
  }

  async #launch(key: string, atMs: number): Promise<void> {
    const { state, clock, logger } = this.#context;
    const job = state.get("jobs", key);
    if (!job) return;
    this.#launching.add(key);
    let retryMs = 0;
    try {
      await this.#launchOrSkip(job, key, atMs);
      // Any further missed launches are skipped.
      if (this.#due.get(key) === atMs) {
        this.#due.delete(key);
        this.#track(key, state.get("jobs", key) ?? job, Math.max(atMs, clock.nowMs()));
      }
    } catch (error) {
      retryMs = RETRY_MS;
      logger.warn("periodic job was not launched", { jobID: job.ID, error: String(error) });
    } finally {
      this.#launching.delete(key);
      this.#schedule(retryMs);
    }
  }

  async #launchOrSkip(job: Job, key: string, atMs: number): Promise<void> {
    const { state, propose, logger } = this.#context;
    const overlaps =
      job.Periodic?.ProhibitOverlap === true &&
      state.byIndex("jobs", "byParent", key).some((child) => child.Status !== JobStatus.dead);
    if (!overlaps) {
      await launchPeriodic(this.#context, job, atMs);
      return;
    }
    logger.debug("periodic job still runs: not launched again", { jobID: job.ID });
    await propose("periodicSkip", { namespace: job.Namespace, jobID: job.ID, launchNs: atMs * 1e6 });
  }
}
