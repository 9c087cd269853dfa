import type { TaskLocation } from "@steppe/drivers";
import { BACKGROUND, type Clock, inBackground, type Logger, NS_PER_MS, pause, type Timer } from "@steppe/shared";
import { type ClientStopTimes, GIVE_UP_MIN_MS } from "@steppe/structs";

import type { AllocationRunner } from "../runners/allocation-runner.js";
import type { TaskRunner } from "../runners/task-runner.js";
import type { TaskLaunch } from "../runners/task-setup.js";
import type { AssignmentWatch } from "../servers/assignment-watch.js";
import type { Registration } from "../servers/registration.js";
import { deadlineIn } from "../tasks/deadline.js";
import * as events from "../tasks/task-events.js";
import type { TaskStop, WatchedTask } from "../watchdog/messages.js";
import type { Watchdog } from "../watchdog/watchdog.js";
import type { AllocationSet } from "./allocation-set.js";
import { type KillRules, watchedTasksOf } from "./watched-tasks.js";

const INTERVAL_MS = 1_000;
const LAUNCH_POLL_MS = 25;
/** After so long, the log explains why tasks do not start. */
const EXPLAIN_AFTER_MS = 5_000;
/** A longer time between two checks shows that the agent has stood still. */
const PAUSE_MIN_MS = 2 * INTERVAL_MS;
/** How long an agent that has started or stood still tries to reach a server, as far as the deadline allows. */
const FIRST_CONTACT_MS = 2_000;
/** The same for an allocation of which nothing runs, as after a boot, when the network can be late. */
const FIRST_CONTACT_IDLE_MS = 10_000;

const UNREACHABLE = "the servers have been unreachable for too long: stopping an allocation, as its job specifies";
const BY_WATCHDOG = "this node has sent no heartbeat for too long: its watchdog has stopped an allocation";

export interface DisconnectGuardOptions extends KillRules {
  readonly allocations: Pick<AllocationSet, "get" | "values" | "onChange" | "onReconciled" | "beforeLaunch">;
  readonly registration: Pick<Registration, "lastContactMs" | "heartbeatDueMs" | "listen">;
  readonly watch: Pick<AssignmentWatch, "readAgain">;
  readonly watchdog: Watchdog;
  /** The node's `start_without_servers_after`. */
  readonly startAfterMs?: number | undefined;
  readonly clock: Clock;
  readonly logger: Logger;
}

/**
 * Enforces `disconnect.stop_on_client_after`: stops such an allocation when no server has responded for that long,
 * because the servers replace it and two copies would do harm. The watchdog does that if this agent cannot. Also
 * enforces `start_without_servers_after` for all other allocations, which counts from the agent's start.
 */
export class DisconnectGuard {
  readonly #options: DisconnectGuardOptions;
  readonly #stopped = new WeakSet<AllocationRunner>();
  readonly #launches = new WeakMap<TaskRunner, TaskLocation>();
  #startedMs = 0;
  #checkedMs = 0;
  /** When the agent started, or continued after a pause. Undefined once a server has responded since. */
  #resumedMs: number | undefined;
  /** The last response that counts for `stop_on_client_after`, and when the heartbeat after it was due. */
  #contact: { readonly atMs: number; readonly dueMs: number | undefined } | undefined;
  /** The servers have given the node up, and it has not read since which allocations they replace. */
  #isInDoubt = false;
  #timer: Timer | undefined;
  #isRenewalQueued = false;
  #hasExplained = false;

  constructor(options: DisconnectGuardOptions) {
    this.#options = options;
  }

  /** Call this as soon as the allocations are restored, before their runners have learned of any exit. */
  start(): void {
    const { allocations, registration, watchdog, clock } = this.#options;
    this.#startedMs = this.#checkedMs = this.#resumedMs = clock.monotonicMs();
    watchdog.onStops((stops) => this.#recordStops(stops));
    allocations.onChange = (runner) => runner.stopTimes && this.#renewSoon();
    allocations.beforeLaunch = (launch) => this.#coverLaunch(launch);
    allocations.onReconciled = () => this.#isInDoubt && this.#countContact();
    registration.listen({ onContact: (wasGivenUp) => this.#onContact(wasGivenUp) });
    this.#timer = clock.every(INTERVAL_MS, () => this.#check(), BACKGROUND);
    this.#check();
  }

  /** The watchdog still gets its renewals while the agent shuts down. */
  stop(): void {
    this.#timer?.clear();
  }

  /** An agent of 0.3.0 has left no time. */
  get #dueMs(): number {
    return this.#contact?.dueMs ?? this.#options.watchdog.earlierDueMs ?? this.#startedMs;
  }

  /** A heartbeat does not keep the servers from replacing a copy that is lost. Only the assignments say which are. */
  #onContact(wasGivenUp: boolean): void {
    const { allocations, watch, clock } = this.#options;
    // A new agent also hears of outages that are long past.
    const isRecent = this.#contact !== undefined || clock.monotonicMs() - this.#dueMs >= GIVE_UP_MIN_MS;
    if (wasGivenUp && isRecent && [...allocations.values()].some((runner) => runner.stopTimes && !runner.terminal)) {
      this.#isInDoubt = true;
      watch.readAgain();
    }
    if (!this.#isInDoubt) this.#countContact();
  }

  #countContact(): void {
    const { registration, clock } = this.#options;
    this.#contact = {
      atMs: clock.monotonicMs() - (registration.lastContactMs ?? 0),
      dueMs: registration.heartbeatDueMs,
    };
    this.#isInDoubt = false;
    this.#resumedMs = undefined;
    this.#renew();
  }

  #check(): void {
    const { allocations, registration, startAfterMs = Infinity, clock, logger } = this.#options;
    const nowMs = clock.monotonicMs();
    if (nowMs - this.#checkedMs > PAUSE_MIN_MS) this.#resumedMs ??= nowMs;
    this.#checkedMs = nowMs;
    const silentMs = registration.lastContactMs ?? nowMs - this.#startedMs;
    for (const runner of allocations.values()) {
      const times = runner.stopTimes;
      if (times && !runner.terminal && this.#isOverdue(runner, times)) this.#stop(runner, UNREACHABLE);
      if (silentMs < INTERVAL_MS) continue;
      if (!times && silentMs >= startAfterMs && runner.awaitsServers) {
        runner.emit(events.startingWithoutServers());
        runner.confirm();
      }
      if (runner.awaitsServers && silentMs >= EXPLAIN_AFTER_MS && !this.#hasExplained) {
        this.#hasExplained = true;
        logger.warn(
          "tasks wait for a server to confirm them: see client.start_without_servers_after in docs/operating/nodes.md",
        );
      }
    }
    this.#renew();
  }

  /** The time in which no agent has tried does not show that the servers are unreachable, so the stop is then late. */
  #isOverdue(runner: AllocationRunner, times: ClientStopTimes): boolean {
    const nowMs = this.#options.clock.monotonicMs();
    const silentMs = nowMs - (this.#contact?.atMs ?? this.#startedMs);
    if (this.#resumedMs === undefined) return silentMs >= Math.max(times.limitMs, INTERVAL_MS);
    const [lateMs, triedMs] = [nowMs - this.#dueMs, nowMs - this.#resumedMs];
    if (lateMs < times.lastStartMs) return false;
    const mayRun = [...runner.tasks.values()].some((task) => task.running || (task.recovering && !task.stored.lost));
    if (runner.awaitsServers && !mayRun) return triedMs >= FIRST_CONTACT_IDLE_MS;
    return triedMs >= FIRST_CONTACT_MS || lateMs >= times.killAfterMs;
  }

  #stop(runner: AllocationRunner, message: string): void {
    const { clock, logger } = this.#options;
    if (this.#stopped.has(runner)) return;
    this.#stopped.add(runner);
    logger.warn(message, {
      allocation: runner.id,
      heartbeatLateMs: Math.round(clock.monotonicMs() - this.#dueMs),
    });
    inBackground(runner.stop());
  }

  #recordStops(stops: readonly TaskStop[]): void {
    const { allocations, clock } = this.#options;
    for (const { allocationId, task, killTimeoutMs, killAtMs } of stops) {
      const runner = allocations.get(allocationId);
      if (!runner || runner.terminal) continue;
      // A time of an earlier boot can be anything.
      const leftMs = Math.max(0, Math.min(killTimeoutMs, killAtMs - clock.monotonicMs()));
      const event = events.killingByWatchdog(killTimeoutMs * NS_PER_MS);
      runner.tasks.get(task)?.recordKill(event, deadlineIn(clock, leftMs));
      this.#stop(runner, BY_WATCHDOG);
    }
  }

  /** Resolves when the watchdog would find the task, and has the time to stop it. */
  async #coverLaunch({ allocationId, taskName, location, signal }: TaskLaunch): Promise<void> {
    const { allocations, watchdog, clock } = this.#options;
    const runner = allocations.get(allocationId);
    const [task, times] = [runner?.tasks.get(taskName), runner?.stopTimes];
    if (!runner || !task || !times || !this.#watchedTasksOf(runner).some((watched) => watched.task === taskName))
      return;
    this.#launches.set(task, location);
    this.#renew();
    let explainAtMs = clock.monotonicMs() + EXPLAIN_AFTER_MS;
    while (!watchdog.hasOrders || clock.monotonicMs() - this.#dueMs >= times.lastStartMs) {
      await pause(clock, LAUNCH_POLL_MS, signal);
      signal.throwIfAborted();
      if (watchdog.hasOrders || clock.monotonicMs() < explainAtMs) continue;
      task.emit(events.waitingForWatchdog());
      explainAtMs = Infinity;
    }
  }

  #watchedTasksOf(runner: AllocationRunner): WatchedTask[] {
    return watchedTasksOf(runner, this.#options, this.#launches);
  }

  #renewSoon(): void {
    if (this.#isRenewalQueued) return;
    this.#isRenewalQueued = true;
    this.#options.clock.immediate(() => {
      this.#isRenewalQueued = false;
      this.#renew();
    });
  }

  #renew(): void {
    const { allocations, watchdog } = this.#options;
    const tasks = [...allocations.values()].flatMap((runner) => this.#watchedTasksOf(runner));
    watchdog.watch(this.#dueMs, tasks);
  }
}
