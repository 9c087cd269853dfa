import type { TaskLocation } from "@steppe/drivers";
import { NS_PER_MS } from "@steppe/shared";
import { AllocClientStatus, serverTerminal } from "@steppe/structs";

import type { AllocationRunner, RunnerContext } from "../runners/allocation-runner.js";
import type { TaskRunner } from "../runners/task-runner.js";
import { taskPhase } from "../tasks/task-order.js";
import type { WatchedTask } from "../watchdog/messages.js";

export type KillRules = Pick<RunnerContext, "drivers" | "maxKillTimeoutMs">;

/**
 * The tasks of an allocation that the watchdog stops. Poststop tasks are not among them: a stop lets them run.
 * `launches` has the locations of the tasks that are starting.
 */
export function watchedTasksOf(
  runner: AllocationRunner,
  { drivers, maxKillTimeoutMs }: KillRules,
  launches: WeakMap<TaskRunner, TaskLocation>,
): WatchedTask[] {
  const times = runner.stopTimes;
  if (!times || runner.terminal) return [];
  return runner.group.Tasks.flatMap((definition) => {
    const task = runner.tasks.get(definition.Name);
    if (!task || task.dead || taskPhase(definition) === "poststop") return [];
    const { stopping, killAt, state } = task.stored;
    return {
      allocationId: runner.id,
      task: task.name,
      location: task.handle?.location ?? (task.starting ? launches.get(task) : undefined),
      signal: definition.KillSignal,
      defaultSignal: drivers.get(definition.Driver)?.defaultKillSignal ?? "SIGINT",
      killTimeoutMs: Math.min(definition.KillTimeout / NS_PER_MS, maxKillTimeoutMs),
      killAfterMs: times.killAfterMs,
      // The event comes just before the signal, and `killAt` a second after it.
      isSignalled: killAt !== undefined || (stopping === "kill" && state.Events?.at(-1)?.Type === "Killing"),
      isLost: serverTerminal(runner.allocation) && runner.allocation.ClientStatus === AllocClientStatus.lost,
    };
  });
}
