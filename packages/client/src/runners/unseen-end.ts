// What has become of a task that has ended while no agent ran.
import type { ExitResult, TaskHandle } from "@steppe/drivers";
import { isComposeRun } from "@steppe/structs";

import type { StoredTask } from "../state/state-store.js";
import type { TaskRunnerOptions } from "./task-runner-options.js";
import type { TaskSetup } from "./task-setup.js";

interface UnseenEnd {
  /** Undefined if the task counts as lost. */
  readonly exit: ExitResult | undefined;
  /** See `StoredTask`. */
  readonly mayHaveFinished: boolean;
}

/**
 * A lost task starts again, as in Nomad. Compose work does so only if it is known to be unfinished, because an agent
 * had begun to stop it, or because its exit code is not 0.
 */
export async function findUnseenEnd(
  { allocation, task, driver }: Pick<TaskRunnerOptions, "allocation" | "task" | "driver">,
  { handle: known, lost, stopping }: StoredTask,
  handle: TaskHandle | undefined,
  setup: Pick<TaskSetup, "driverConfig">,
): Promise<UnseenEnd> {
  const runsOnce = isComposeRun(allocation.Job) && !task.Lifecycle?.Sidecar && !stopping;
  let exit = await handle?.wait();
  if (!exit && known && runsOnce && !lost)
    exit = await setup.driverConfig().then(
      (found) => driver?.findExit?.(known, found),
      () => undefined,
    );
  // After a reboot an exit code proves nothing: a task that the shutdown has interrupted can exit with 0.
  const isProven = exit !== undefined && !lost && !exit.isInterrupted;
  return { exit: lost ? undefined : exit, mayHaveFinished: runsOnce && !isProven && (exit?.exitCode ?? 0) === 0 };
}
