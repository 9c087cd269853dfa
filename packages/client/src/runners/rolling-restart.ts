import type { Clock } from "@steppe/shared";
import {
  type Allocation,
  DEFAULT_MIGRATE,
  type RollingRestart,
  RollingRestartStatus,
  type TaskGroup,
  type TaskState,
  TaskStateName,
} from "@steppe/structs";

import * as events from "../tasks/task-events.js";
import { AllocationHealth, type HealthVerdict, rulesOf } from "./allocation-health.js";
import type { ConfirmRunning } from "./health-proof.js";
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
  readonly clock: Clock;
}

const { waiting, restarting, failed, done } = RollingRestartStatus;

/**
 * The node's part of `change_mode = "rolling"` and of `job restart`. A task asks for a restart in its state, and the
 * leader grants it in the allocation's `DesiredTransition`. The node then reports whether the allocation became healthy
 * again. Everything is in the tasks' states, so the next agent continues where this one stopped.
 */
export class RollingRestarts {
  readonly #owner: RestartedAllocation;
  readonly #options: RollingRestartOptions;
  #health: AllocationHealth | undefined;
  /** The requests whose restarts this agent has issued. */
  readonly #issued = new WeakSet<RollingRestart>();
  #stopped = false;

  constructor(options: RollingRestartOptions) {
    this.#owner = options.owner;
    this.#options = options;
  }

  /** Called when a file or a secret of a task has changed, or an operator restarts the job. */
  request(task: TaskRunner, Reason: string, allTasks = false): void {
    const { State, StartedAt, RollingRestart: before } = task.state;
    if (StartedAt === null || task.dead) return;
    const known = [...this.#owner.tasks.values()].map(({ state }) => state.RollingRestart?.Request ?? 0);
    const Request = Math.max(this.#granted, ...known) + 1;
    // A task that serves nothing at the moment needs no permission.
    const isDown = State !== TaskStateName.running || before?.Status === restarting || before?.Status === failed;
    if (isDown) this.#forgetHealth();
    const AllTasks = allTasks || (before?.Status === waiting && before.AllTasks);
    const Status = isDown ? restarting : waiting;
    const request = { Status, Request, Reason, OutdatedStart: StartedAt, ...(AllTasks && { AllTasks }) };
    task.setRollingRestart(request, ...(isDown ? [] : [events.waitingForRollingRestart(Reason)]));
  }

  /** Call this after every change of the allocation, of a task's state or of a check. */
  observe(): void {
    if (this.#stopped) return;
    for (const task of this.#owner.tasks.values()) this.#advance(task);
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
    this.#forgetHealth();
  }

  get #granted(): number {
    return this.#owner.allocation.DesiredTransition?.RestartGranted ?? 0;
  }

  #advance(task: TaskRunner): void {
    const { RollingRestart: request, StartedAt } = task.state;
    if (request?.Status === waiting && (request.Request <= this.#granted || StartedAt !== request.OutdatedStart)) {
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
    const isWatched = ({ state, dead }: TaskRunner): boolean =>
      !dead && (state.RollingRestart?.Status === restarting || state.RollingRestart?.Status === failed);
    return hasEnded ? [] : tasks.filter(isWatched);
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

const isOutdated = ({ State, StartedAt, RollingRestart: request }: TaskState): boolean =>
  State === TaskStateName.running && StartedAt === request?.OutdatedStart;
