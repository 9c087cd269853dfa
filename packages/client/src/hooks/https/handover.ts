// A new version of the proxy starts before the old one stops. Caddy opens its ports with SO_REUSEPORT, so both listen.
import { readRegularFile } from "@steppe/linux";
import { type Clock, inBackground, pause } from "@steppe/shared";
import { isIngressAllocation, serverTerminal } from "@steppe/structs";

import { currentLogFile } from "../../directory/log-files.js";
import { waitUnlessAborted } from "../../tasks/abortable-wait.js";
import type { AllocationContext, AllocationHook, LocalAllocation, TaskContext, TaskHook } from "../hook.js";
import type { PortSwitch } from "../../https/port-switch.js";

const LOG_BYTES_MAX = 1024 * 1024;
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
    /** The IDs of the node's proxies that cannot listen until their predecessors have stopped. */
    private readonly blocked: Set<string>,
    readonly forTask: (context: TaskContext) => TaskHook,
  ) {}

  get hasSuccessor(): boolean {
    return this.#otherProxies().some(({ stopping, terminal }) => !stopping && !terminal);
  }

  ensure(): Promise<void> {
    const predecessors = this.#otherProxies().filter(({ stopping }) => stopping);
    if (predecessors.length > 0 && this.healthy) inBackground(this.#withholdHealth(predecessors));
    return Promise.resolve();
  }

  /**
   * Only processes of one user can share a port. Caddy opens its ports last, so one that has failed at that will
   * run once they are free. Connections wait meanwhile.
   */
  async awaitPorts({ directory, task, signal }: TaskContext): Promise<void> {
    const { ID } = this.context.allocation;
    const predecessors = this.#otherProxies().filter(({ stopping }) => stopping);
    if (predecessors.length === 0) return;
    const file = await currentLogFile(directory.logs, task.Name, "stderr");
    const log = await readRegularFile(file, LOG_BYTES_MAX).catch(() => "");
    if (!log.includes("bind: address already in use")) return;
    this.blocked.add(ID);
    const ended = (): Promise<unknown> => Promise.all(predecessors.map(({ done }) => done));
    await waitUnlessAborted(signal, ended).finally(() => this.blocked.delete(ID));
  }

  /** Resolves when a successor listens or waits for the ports, or if none is to come. */
  async awaitSuccessor(ports: PortSwitch, signal: AbortSignal): Promise<void> {
    if (!serverTerminal(this.context.allocation)) return;
    const isNewer = ({ allocation }: LocalAllocation): boolean =>
      allocation.CreateIndex > this.context.allocation.CreateIndex;
    const limitMs = this.#otherProxies().some((other) => other.stopping && !isNewer(other)) ? UNPROVEN_MS : Infinity;
    let aloneMs = 0;
    for (let waitedMs = 0; waitedMs < limitMs && !signal.aborted; waitedMs += POLL_MS) {
      const others = this.#otherProxies();
      if (this.hasSuccessor) {
        aloneMs = 0;
        if (this.blocked.size > 0 || !(await ports.mayHaveOneProxy())) return;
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
