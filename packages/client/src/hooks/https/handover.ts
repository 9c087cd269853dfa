// A new version of the proxy starts before the old one stops. Caddy opens its ports with SO_REUSEPORT, so both listen.
import { readListeners } from "@steppe/linux";
import { type Clock, inBackground, pause } from "@steppe/shared";
import { isIngressAllocation, serverTerminal } from "@steppe/structs";

import type { AllocationContext, AllocationHook, LocalAllocation, TaskContext, TaskHook } from "../hook.js";

const PORTS = [80, 443];
const POLL_MS = 500;
/** The successor comes in the same assignment as the stop, but the node saves it first. */
const ARRIVAL_MS = 3000;
/** Longer than the deployment's deadline, after which a revert replaces a successor that has failed. */
const REVERT_MS = 240_000;
/** The limit for a proxy that has never taken over, so that the only listener may be another one's. */
const UNPROVEN_MS = 30_000;
/** Longer than the interval of the proxy's check. */
const NEXT_CHECK_MS = 2500;

export class Handover implements AllocationHook {
  readonly name = "https";
  /** False while a predecessor could be the one that responds to the check. */
  healthy = true;

  constructor(
    private readonly context: AllocationContext,
    private readonly clock: Clock,
    readonly forTask: (context: TaskContext) => TaskHook,
  ) {}

  ensure(): Promise<void> {
    const predecessors = this.#otherProxies().filter(({ stopping }) => stopping);
    if (predecessors.length > 0 && this.healthy) inBackground(this.#withholdHealth(predecessors));
    return Promise.resolve();
  }

  /** Resolves when a successor listens, or if none is to come. */
  async awaitSuccessor(signal: AbortSignal): Promise<void> {
    if (!serverTerminal(this.context.allocation)) return;
    const isNewer = ({ allocation }: LocalAllocation): boolean =>
      allocation.CreateIndex > this.context.allocation.CreateIndex;
    const limitMs = this.#otherProxies().some((other) => other.stopping && !isNewer(other)) ? UNPROVEN_MS : Infinity;
    let aloneMs = 0;
    for (let waitedMs = 0; waitedMs < limitMs && !signal.aborted; waitedMs += POLL_MS) {
      const others = this.#otherProxies();
      if (others.some(({ stopping, terminal }) => !stopping && !terminal)) {
        aloneMs = 0;
        if (!(await isOnlyListener())) return;
      } else if ((aloneMs += POLL_MS) > (others.some(isNewer) ? REVERT_MS : ARRIVAL_MS)) return;
      await pause(this.clock, POLL_MS, signal);
    }
  }

  async #withholdHealth(predecessors: readonly LocalAllocation[]): Promise<void> {
    this.healthy = false;
    await Promise.all(predecessors.map(({ done }) => done));
    await pause(this.clock, NEXT_CHECK_MS, this.context.signal);
    this.healthy = true;
    if (!this.context.signal.aborted) this.context.onHealthChange();
  }

  #otherProxies(): LocalAllocation[] {
    const { ID } = this.context.allocation;
    const all = [...this.context.localAllocations()];
    return all.filter(({ allocation }) => isIngressAllocation(allocation) && allocation.ID !== ID);
  }
}

async function isOnlyListener(): Promise<boolean> {
  const listeners = (await readListeners().catch(() => [])).filter(({ protocol }) => protocol === "tcp");
  return PORTS.some((port) => listeners.filter((each) => each.port === port).length === 1);
}
