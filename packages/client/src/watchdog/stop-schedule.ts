import type { TaskLocation } from "@steppe/drivers";
import type { LocatedTask } from "@steppe/drivers/located-task";
import { type Clock, inBackground, sleep } from "@steppe/shared";

import type { Orders, Report, TaskStop, WatchedTask } from "./messages.js";

/** A timer that is set for the deadline would not count a suspend. */
const POLL_MS = 250;

export interface StopScheduleOptions {
  readonly clock: Clock;
  /** The clock of the messages. */
  readonly nowMs: () => number;
  readonly locate: (location: TaskLocation) => LocatedTask;
  /** Makes the report known. A task gets its signal when this has resolved. */
  readonly publish: () => Promise<void>;
}

interface FollowedTask extends WatchedTask {
  /** Of a lost task: when the heartbeat was due at the time of the last orders without `isLost`. */
  readonly lastDueMs: number | undefined;
}

/** What a successor needs to continue. It can be of a later release, so fields are only ever added. */
export interface SavedSchedule extends Report {
  readonly tasks: readonly FollowedTask[];
}

const keyOf = ({ allocationId, task }: WatchedTask | TaskStop): string => `${allocationId}/${task}`;
/** Identifies one start of a task. */
function runOf(location: TaskLocation): string {
  if ("process" in location) return `${location.process.pid}/${location.process.startTicks}`;
  return "container" in location ? location.container.id : location.supervisorDirectory;
}

/**
 * The decisions of the watchdog. It signals each task as late as its `kill_timeout` allows, so that an agent which is
 * only restarting has the most time to return, and an agent that runs has stopped the task before.
 */
export class StopSchedule {
  readonly #options: StopScheduleOptions;
  readonly #stops = new Map<string, TaskStop>();
  /** By `runOf`. */
  readonly #runs = new Map<string, "stopping" | "exited">();
  #tasks = new Map<string, FollowedTask>();
  #dueMs: number | undefined;

  constructor(options: StopScheduleOptions) {
    this.#options = options;
    options.clock.every(POLL_MS, () => this.#check());
  }

  get report(): Report {
    return { dueMs: this.#dueMs, stops: [...this.#stops.values()] };
  }

  get saved(): SavedSchedule {
    return { ...this.report, tasks: [...this.#tasks.values()] };
  }

  /** No task is left to stop. */
  get isIdle(): boolean {
    return [...this.#tasks.values()].every(({ location }) => !location || this.#runs.get(runOf(location)) === "exited");
  }

  /** Continues the work of a killed watchdog. Call this before any orders. */
  restore({ dueMs, stops, tasks }: SavedSchedule): void {
    this.#dueMs = dueMs;
    for (const stop of stops) this.#stops.set(keyOf(stop), stop);
    for (const task of tasks)
      this.#tasks.set(keyOf(task), { ...task, isSignalled: task.isSignalled || this.#stops.has(keyOf(task)) });
  }

  follow({ dueMs, tasks }: Orders): void {
    const earlierDueMs = this.#dueMs ?? dueMs;
    this.#dueMs = Math.max(dueMs, earlierDueMs);
    // A supervisor's directory is the same for the next start.
    for (const [run, state] of this.#runs) if (state === "exited") this.#runs.delete(run);
    if (!tasks) return;
    const located = tasks.map((task) => ({
      ...task,
      location: task.location ?? this.#tasks.get(keyOf(task))?.location,
      lastDueMs: this.#tasks.get(keyOf(task))?.lastDueMs ?? (task.isLost ? earlierDueMs : undefined),
    }));
    this.#tasks = new Map(located.map((task) => [keyOf(task), task]));
    const runs = new Set(located.map(({ location }) => location && runOf(location)));
    for (const key of this.#stops.keys()) if (!this.#tasks.has(key)) this.#stops.delete(key);
    for (const run of this.#runs.keys()) if (!runs.has(run)) this.#runs.delete(run);
  }

  #killAtMs({ killAfterMs, lastDueMs }: FollowedTask): number {
    return (lastDueMs ?? this.#dueMs ?? Infinity) + killAfterMs;
  }

  #isDue(task: FollowedTask): boolean {
    return this.#options.nowMs() >= this.#killAtMs(task) - (task.isSignalled ? 0 : task.killTimeoutMs);
  }

  #check(): void {
    for (const [key, task] of this.#tasks) {
      if (!task.location || this.#runs.has(runOf(task.location)) || !this.#isDue(task)) continue;
      this.#runs.set(runOf(task.location), "stopping");
      inBackground(this.#stop(key, task.location));
    }
  }

  async #stop(key: string, location: TaskLocation): Promise<void> {
    const { clock, nowMs, locate, publish } = this.#options;
    const target = locate(location);
    // Work that has finished by itself must not be reported as interrupted.
    if (await target.mayRun()) {
      // If this process has stood still, it has read the agent's newer orders only now.
      const watched = this.#tasks.get(key);
      if (!watched || !this.#isDue(watched)) return void this.#runs.delete(runOf(location));
      const { allocationId, task, signal, defaultSignal, killTimeoutMs, isSignalled } = watched;
      const killAtMs = this.#killAtMs(watched);
      this.#stops.set(key, { allocationId, task, killTimeoutMs, killAtMs });
      await publish();
      // SIGKILL follows a signal that has failed, and is repeated until the task has exited.
      if (!isSignalled) inBackground(target.signal(signal, defaultSignal).catch(() => undefined));
      do {
        if (nowMs() >= killAtMs) inBackground(target.kill().catch(() => undefined));
        await sleep(clock, POLL_MS);
      } while (await target.mayRun());
    }
    this.#runs.set(runOf(location), "exited");
  }
}
