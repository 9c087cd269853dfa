import { type Clock, inBackground, type Logger, sleep } from "@steppe/shared";
import { JobType } from "@steppe/structs";

import type { AllocationRunner } from "../runners/allocation-runner.js";

/** After this time, the tasks that still run get SIGKILL. */
export const SHUTDOWN_MAX_MS = 300_000;
/** After this time nothing waits for a `shutdown_delay` or an earlier stage, so that each task gets its signal. */
const DELAYS_MAX_MS = 180_000;
/** Time for the other nodes to learn from the servers that the services are withdrawn. */
const PROPAGATION_MS = 1000;
const POLL_MS = 100;

interface ShutdownOptions {
  /** Resolves when the servers have the node's services and allocations, or after a few seconds. */
  readonly reported: () => Promise<unknown>;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** Stops all tasks because the machine shuts down. Their allocations do not end, and continue after the boot. */
export async function interruptAllocations(
  runners: Iterable<AllocationRunner>,
  { reported, clock, logger }: ShutdownOptions,
): Promise<void> {
  const startedMs = clock.monotonicMs();
  const live = [...runners].filter(({ terminal }) => !terminal);
  const awaitExits = async (some: AllocationRunner[], limitMs: number): Promise<void> => {
    while (activeTasks(some).length > 0 && clock.monotonicMs() - startedMs < limitMs) await sleep(clock, POLL_MS);
  };
  for (const stage of STAGES) {
    const own = live.filter((runner) => stageOf(runner) === stage);
    if (own.length === 0) continue;
    for (const runner of own) runner.halt();
    await reported();
    await sleep(clock, PROPAGATION_MS);
    for (const runner of own) runner.stopForShutdown();
    await awaitExits(own, DELAYS_MAX_MS);
  }
  for (const task of activeTasks(live)) task.skipShutdownDelay();
  await awaitExits(live, SHUTDOWN_MAX_MS);
  for (const { name, handle } of activeTasks(live)) {
    logger.warn("a task is killed, because the machine cannot wait longer to shut down", { task: name });
    if (handle) inBackground(handle.signal("SIGKILL").catch(() => undefined));
  }
}

/** As in a drain: other tasks need the ingress, log shippers and storage plugins until they have exited. */
const STAGES = ["ordinary", "system", "storage"] as const;

function stageOf({ allocation, group }: AllocationRunner): (typeof STAGES)[number] {
  if (group.Tasks.some(({ CSIPluginConfig }) => CSIPluginConfig)) return "storage";
  return allocation.Job.Type === JobType.system ? "system" : "ordinary";
}

const activeTasks = (runners: readonly AllocationRunner[]) =>
  runners.flatMap(({ tasks }) => [...tasks.values()]).filter(({ running, starting }) => running || starting);
