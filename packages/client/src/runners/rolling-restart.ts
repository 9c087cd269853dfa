import { BACKGROUND, type Clock, type Timer } from "@steppe/shared";
import {
  type Allocation,
  DEFAULT_MIGRATE,
  PresentHealth,
  type RollingRestart,
  RollingRestartStatus,
  type TaskGroup,
  type TaskState,
  TaskStateName,
} from "@steppe/structs";

import type { TaskChange } from "../tasks/task-change.js";
import * as events from "../tasks/task-events.js";
import { AllocationHealth, type HealthVerdict, isLongRunning, rulesOf } from "./allocation-health.js";
import type { ConfirmRunning } from "./health-proof.js";
import { dueBeforeExpiryMs, takesTurns, waitWithoutLeaderMs } from "./restart-turns.js";
import type { TaskRunner } from "./task-runner.js";

/** Every property returns the current value. */
export interface RestartedAllocation {
  readonly allocation: Allocation;
  readonly group: TaskGroup;
  readonly tasks: ReadonlyMap<string, TaskRunner>;
  restartAll(): void;
}

interface RollingRestartOptions {
  readonly owner: RestartedAllocation;
  readonly checksHealthy: () => boolean;
  readonly confirmRunning: ConfirmRunning;
  readonly health: () => PresentHealth | undefined;
  readonly ordersRestarts: () => boolean;
  readonly clock: Clock;
}

const DUE_CHECK_MS = 500;

const { waiting, restarting, failed, done } = RollingRestartStatus;

/**
 * The node's part of a `change_mode` and of `job restart`. A task asks for a restart in its state, and the
 * leader grants it in the allocation's `DesiredTransition`. The node then reports whether the allocation became healthy
 * again. Everything is in the tasks' states, so the next agent continues where this one stopped.
 */
export class RollingRestarts {
  readonly #owner: RestartedAllocation;
  readonly #options: RollingRestartOptions;
  #health: AllocationHealth | undefined;
  /** The requests whose restarts this agent has issued. */
  readonly #issued = new WeakSet<RollingRestart>();
  /** Set while a required restart waits. `withoutLeaderMs` is the part of the wait in which none could grant it. */
  #wait: { readonly timer: Timer; withoutLeaderMs: number } | undefined;
  #stopped = false;

  constructor(options: RollingRestartOptions) {
    this.#owner = options.owner;
    this.#options = options;
  }

  /** Called when a file or a secret of a task has changed. Returns false if the task is simply to restart now. */
  requestFor(task: TaskRunner, { mode, reason, isUrgent, expiryMs, addsService = false }: TaskChange): boolean {
    if (mode === "rolling") this.request(task, reason, { addsService });
    else if (isUrgent || !this.#hasTurn(task)) return false;
    else {
      const nowMs = this.#options.clock.nowMs();
      const dueMs = expiryMs === undefined ? Infinity : dueBeforeExpiryMs(this.#owner, expiryMs, nowMs);
      this.request(task, reason, { isRequired: true, dueMs, addsService });
    }
    return true;
  }

  /** A request that is still waiting becomes part of the new one. */
  request(
    task: TaskRunner,
    Reason: string,
    { allTasks = false, isRequired = false, dueMs = Infinity, addsService = false } = {},
  ): void {
    const { State, StartedAt, RollingRestart: before } = task.state;
    if (StartedAt === null || task.dead) return;
    const known = [...this.#owner.tasks.values()].map(({ state }) => state.RollingRestart?.Request ?? 0);
    const Request = Math.max(this.#granted, ...known) + 1;
    // If changes come faster than `min_healthy_time`, a copy that is back must leave the next turn to the others.
    const isBack = isRequired && !isOutdated(task.state) && this.#options.health() === PresentHealth.starting;
    // A task that serves nothing at the moment needs no permission.
    const isDown = State !== TaskStateName.running || (isOnTrial(task) && !isBack);
    if (isDown) this.#forgetHealth();
    const open = before?.Status === waiting ? before : undefined;
    const DueMs = Math.min(dueMs, open?.DueMs || Infinity);
    // A process that still waits for an earlier restart has never seen the file that this change replaces.
    const lacksService = open ? open.LacksService : addsService;
    const request = {
      Status: isDown ? restarting : waiting,
      Request,
      Reason,
      OutdatedStart: StartedAt,
      ...((allTasks || open?.AllTasks) && { AllTasks: true }),
      ...((isRequired || open?.Required) && { Required: true }),
      ...(lacksService && { LacksService: true }),
      ...(DueMs < Infinity && { DueMs }),
    };
    task.setRollingRestart(request, ...(isDown ? [] : [events.waitingForRollingRestart(Reason)]));
  }

  /** Call this after every change of the allocation, of a task's state or of a check. */
  observe(): void {
    if (this.#stopped) return;
    for (const task of this.#owner.tasks.values()) this.#advance(task);
    this.#timeWait();
    const watched = this.#watched();
    // The `healthy_deadline` begins when the old process has exited, which may take its whole `kill_timeout`.
    if (watched.length === 0 || watched.some(({ state }) => isOutdated(state))) return this.#forgetHealth();
    const { group } = this.#owner;
    this.#health ??= new AllocationHealth({
      ...this.#options,
      rules: rulesOf(group.Update ?? group.Migrate ?? DEFAULT_MIGRATE),
      tasks: group.Tasks,
      onVerdict: (verdict) => this.#record(verdict),
    });
    this.#health.observe(new Map([...this.#owner.tasks].map(([name, { state }]) => [name, state])));
  }

  stop(): void {
    this.#stopped = true;
    this.#wait?.timer.clear();
    this.#forgetHealth();
  }

  get #granted(): number {
    return this.#owner.allocation.DesiredTransition?.RestartGranted ?? 0;
  }

  /** A copy that was down before the change proves nothing about the new value, so it must not hold up the others. */
  #hasTurn(task: TaskRunner): boolean {
    const definition = this.#owner.group.Tasks.find(({ Name }) => Name === task.name);
    if (this.#stopped || !takesTurns(this.#owner) || !isLongRunning(definition)) return false;
    return this.#options.health() !== PresentHealth.unhealthy || [...this.#owner.tasks.values()].some(isOnTrial);
  }

  #timeWait(): void {
    const { clock, ordersRestarts } = this.#options;
    const waits = ({ dead, state: { RollingRestart: request } }: TaskRunner): boolean =>
      !dead && request?.Status === waiting && request.Required === true;
    const check = (): void => {
      if (this.#wait && !ordersRestarts()) this.#wait.withoutLeaderMs += DUE_CHECK_MS;
      this.observe();
    };
    if ([...this.#owner.tasks.values()].some(waits))
      this.#wait ??= { timer: clock.every(DUE_CHECK_MS, check, BACKGROUND), withoutLeaderMs: 0 };
    else {
      this.#wait?.timer.clear();
      this.#wait = undefined;
    }
  }

  #mayRestart({ Request, Required, DueMs }: RollingRestart): boolean {
    if (Request <= this.#granted || (DueMs && DueMs <= this.#options.clock.nowMs())) return true;
    return Required === true && (this.#wait?.withoutLeaderMs ?? 0) >= waitWithoutLeaderMs(this.#owner);
  }

  #advance(task: TaskRunner): void {
    const { RollingRestart: request, StartedAt } = task.state;
    if (request?.Status === waiting && (this.#mayRestart(request) || StartedAt !== request.OutdatedStart)) {
      this.#forgetHealth();
      task.setRollingRestart({ ...request, Status: restarting });
    } else if (request?.Status === restarting && isOutdated(task.state) && task.handle && !this.#issued.has(request)) {
      this.#issued.add(request);
      if (request.AllTasks) this.#owner.restartAll();
      else task.restart(request.Reason);
    }
  }

  /** A failed restart is still watched: the others continue once this allocation has recovered. */
  #watched(): TaskRunner[] {
    const tasks = [...this.#owner.tasks.values()];
    const hasEnded = this.#owner.group.Tasks.some(({ Name, Lifecycle }) => {
      const task = this.#owner.tasks.get(Name);
      return task?.state.Failed === true || (task?.dead === true && (!Lifecycle || Lifecycle.Sidecar));
    });
    return hasEnded ? [] : tasks.filter(isOnTrial);
  }

  #record({ healthy, reason }: HealthVerdict): void {
    const changes = this.#watched().filter(({ state }) => healthy || state.RollingRestart?.Status !== failed);
    this.#health = undefined;
    for (const task of changes) {
      const request = task.state.RollingRestart as RollingRestart;
      if (healthy) task.setRollingRestart({ ...request, Status: done });
      else task.setRollingRestart({ ...request, Status: failed, Reason: reason }, events.unhealthy(reason));
    }
    if (changes.length === 0) this.observe();
  }

  #forgetHealth(): void {
    this.#health?.stop();
    this.#health = undefined;
  }
}

/** The task has begun a restart, and the allocation has not been healthy since. */
const isOnTrial = ({ state, dead }: TaskRunner): boolean =>
  !dead && (state.RollingRestart?.Status === restarting || state.RollingRestart?.Status === failed);

const isOutdated = ({ State, StartedAt, RollingRestart: request }: TaskState): boolean =>
  State === TaskStateName.running && StartedAt === request?.OutdatedStart;
