import { errorMessage, NS_PER_MS, sleep } from "@steppe/shared";
import { isIngressAllocation } from "@steppe/structs";

import type { ClientOptions } from "../client-interface.js";
import { CLIENT } from "../config/settings.js";
import type { HookProvider } from "../hooks/hook.js";
import type { AllocationRunner } from "../runners/allocation-runner.js";
import type { Registration } from "../servers/registration.js";
import type { AllocationSet } from "./allocation-set.js";

const DRAIN_POLL_MS = 200;
const DRAIN_GRACE_MS = 60_000;

interface DrainOptions extends Pick<ClientOptions, "config" | "clock" | "logger"> {
  readonly registration: Registration;
  readonly allocations: AllocationSet;
  readonly hooks: readonly HookProvider[];
}

/** Follows `drain_on_shutdown`. Resolves when the allocations have stopped, or the deadline has passed. */
export async function drainOwnNode(options: DrainOptions): Promise<void> {
  const { config, registration, allocations, hooks, clock, logger } = options;
  const { drain_on_shutdown: drainConfig } = config;
  if (!drainConfig) return;
  const {
    deadline: deadlineMs,
    force,
    ignore_system_jobs: IgnoreSystemJobs,
  } = CLIENT.properties.drain_on_shutdown.settle(drainConfig);
  const spec = { Deadline: force ? -1 : deadlineMs * NS_PER_MS, IgnoreSystemJobs };
  try {
    if (!(await registration.drain(spec))) throw new Error("the servers do not drain nodes that ask for it");
  } catch (error) {
    logger.warn("cannot drain the node", { error: errorMessage(error) });
    return;
  }
  logger.info("the node is drained before the agent stops");
  const startedMs = clock.monotonicMs();
  const isPending = ({ terminal, allocation }: AllocationRunner): boolean =>
    !terminal && !isIngressAllocation(allocation) && !(spec.IgnoreSystemJobs && /^sys/.test(allocation.Job.Type));
  const isBusy = (): boolean =>
    [...allocations.values()].some(isPending) || hooks.some((hook) => hook.isReleasing?.((id) => allocations.get(id)));
  // After the deadline the servers stop the remaining allocations.
  while (isBusy() && clock.monotonicMs() - startedMs < deadlineMs + DRAIN_GRACE_MS) await sleep(clock, DRAIN_POLL_MS);
}
