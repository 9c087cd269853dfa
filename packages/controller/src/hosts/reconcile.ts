import { NS_PER_MS } from "@steppe/shared";
import { jobKeyOf, type ReadView } from "@steppe/state";
import {
  AllocClientStatus,
  type AllocClientUpdate,
  type Allocation,
  clientTerminal,
  type ControllerHost,
  HostMode,
  JobType,
  type Node,
  serverTerminal,
} from "@steppe/structs";

import type { HostAction, HostActionLaunch, HostStatusContainer } from "../schemas/hosts.js";
import { allocUpdate, healthUpdate } from "./alloc-updates.js";
import { hasBecomeHealthy } from "./health.js";
import { modeOf } from "./host-modes.js";
import { launchOf, whyUnlaunchable } from "./launches.js";

export interface Reconciliation {
  readonly action: HostAction;
  /** Status changes of allocations that follow from the report. */
  readonly updates: readonly AllocClientUpdate[];
  /** Pending allocations on a paused or draining host, which must be placed elsewhere. */
  readonly moves: readonly Allocation[];
}

export interface ReconcileOptions {
  readonly view: ReadView;
  readonly host: ControllerHost;
  /** Undefined if the node has been purged. */
  readonly node: Node | undefined;
  readonly containers: readonly HostStatusContainer[];
  /** The number of consecutive reports, including this one, that lack an allocation's container. */
  readonly missing: (allocID: string) => number;
  readonly missingReports: number;
  /** When the host was first ordered to start a launch. Undefined if this response is the first order. */
  readonly orderedAtMs: (allocID: string) => number | undefined;
  readonly launchTimeoutMs: number;
  /** How long a stopped instance may continue its current work. */
  readonly graceMs: number;
  /** Whether `LAUNCH_ID` is a secret with which the instance authenticates its registration. */
  readonly useLaunchSecrets: boolean;
  readonly nowMs: number;
}

/**
 * Compares what should run on a host with what it reports. The result depends only on the state and the report, so the
 * next response repairs a lost one. A launch has its allocation's ID, so a repeated order is idempotent.
 */
export function reconcile(options: ReconcileOptions): Reconciliation {
  const { view, host, node, containers } = options;
  const mode = modeOf(host, node);
  const reconciler = new Reconciler(options);
  const allocs = view.byIndex("allocations", "byNode", host.ID);
  for (const alloc of allocs) reconciler.compare(alloc, mode);
  const terminate = containers.filter(
    ({ dockerContainerId: id }) =>
      id !== "" && !reconciler.containersToKeep.has(id) && !host.OwnContainerIDs.includes(id),
  );
  return {
    action: {
      launchContainer: reconciler.launches,
      launchNodeRedContainer: [],
      mode,
      ...reasonFor(mode, host),
      nfsServers: [],
      registries: [],
      terminateContainer: terminate.map(({ dockerContainerId }) => ({ dockerContainerId })),
    },
    updates: reconciler.updates,
    moves: reconciler.moves,
  };
}

/** The reason for a drain or termination, for the host's log. */
function reasonFor(mode: HostMode, { Info: info }: ControllerHost): Pick<HostAction, "reason" | "detail"> {
  if (mode === HostMode.terminate) return { reason: info.terminationReason, detail: info.terminationDetail };
  return mode === HostMode.drain ? { reason: info.drainReason, detail: info.drainDetail } : {};
}

class Reconciler {
  readonly launches: HostActionLaunch[] = [];
  readonly updates: AllocClientUpdate[] = [];
  readonly moves: Allocation[] = [];
  /** The containers that should keep running. */
  readonly containersToKeep = new Set<string>();
  readonly #options: ReconcileOptions;
  readonly #byLaunch = new Map<string, string>();

  constructor(options: ReconcileOptions) {
    this.#options = options;
    // If a launch has several containers, the first one reported is kept.
    for (const { launchID, dockerContainerId } of options.containers)
      if (launchID !== "" && !this.#byLaunch.has(launchID)) this.#byLaunch.set(launchID, dockerContainerId);
  }

  compare(alloc: Allocation, mode: HostMode): void {
    if (clientTerminal(alloc)) return;
    const container = this.#byLaunch.get(alloc.ID);
    if (serverTerminal(alloc) || mode === HostMode.terminate) this.#stopped(alloc, container, mode);
    else if (container !== undefined) {
      this.containersToKeep.add(container);
      if (alloc.ClientStatus !== AllocClientStatus.running) this.#update(alloc, AllocClientStatus.running, "");
      else if (hasBecomeHealthy(alloc, this.#options.nowMs))
        this.updates.push(healthUpdate(alloc, this.#options.nowMs));
    } else this.#absent(alloc, mode);
  }

  #stopped(alloc: Allocation, container: string | undefined, mode: HostMode): void {
    if (container !== undefined) {
      if (mode !== HostMode.terminate && this.#finishesWork(alloc)) this.containersToKeep.add(container);
      return;
    }
    // On a terminating host, an allocation is not complete until the scheduler has stopped it.
    if (!serverTerminal(alloc)) return;
    if (alloc.ClientStatus === AllocClientStatus.pending || this.#isMissing(alloc))
      this.#update(alloc, AllocClientStatus.complete, "The container has been terminated");
  }

  #absent(alloc: Allocation, mode: HostMode): void {
    const { view, host, useLaunchSecrets, orderedAtMs, launchTimeoutMs, nowMs } = this.#options;
    if (alloc.ClientStatus === AllocClientStatus.pending) {
      const reason = whyUnlaunchable(alloc);
      if (reason !== undefined) this.#update(alloc, AllocClientStatus.failed, reason);
      else if (mode !== HostMode.continue) this.#move(alloc);
      else if (nowMs < (orderedAtMs(alloc.ID) ?? nowMs) + launchTimeoutMs)
        this.launches.push(launchOf(view, host, alloc, useLaunchSecrets));
      else
        this.#update(alloc, AllocClientStatus.failed, `No container was reported within ${launchTimeoutMs / 1000} s`);
    } else if (this.#isMissing(alloc))
      this.#update(alloc, AllocClientStatus.failed, "The host does not report its container any more");
  }

  /** A paused or draining host starts nothing. System allocations cannot move, so they wait until it resumes. */
  #move(alloc: Allocation): void {
    const isSystemJob = alloc.Job.Type === JobType.system || alloc.Job.Type === JobType.sysbatch;
    if (!isSystemJob && alloc.DesiredTransition?.Migrate !== true) this.moves.push(alloc);
  }

  #isMissing(alloc: Allocation): boolean {
    return this.#options.missing(alloc.ID) >= this.#options.missingReports;
  }

  /** An instance that is stopped by a new build or a drain may finish its current work item. */
  #finishesWork(alloc: Allocation): boolean {
    const { view, graceMs, nowMs } = this.#options;
    if (nowMs >= this.#finishByMs(alloc)) return false;
    return view
      .byIndex("engineInstances", "byLaunch", alloc.ID)
      .some(
        ({ ID, ExpiresAtMs }) =>
          nowMs < ExpiresAtMs + graceMs && view.byIndex("workItems", "byInstance", ID).length > 0,
      );
  }

  /**
   * The deadline for finishing work: the drain's deadline, or the grace period after the stop, or 0 for a stopped job.
   */
  #finishByMs(alloc: Allocation): number {
    const { view, node, graceMs } = this.#options;
    const drain = node?.DrainStrategy;
    if (drain) return drain.Deadline <= 0 ? 0 : Date.parse(drain.ForceDeadline);
    const job = view.get("jobs", jobKeyOf(alloc));
    return job === undefined || job.Stop ? 0 : alloc.ModifyTime / NS_PER_MS + graceMs;
  }

  #update(alloc: Allocation, status: AllocClientStatus, description: string): void {
    this.updates.push(allocUpdate(alloc, status, description, this.#options.nowMs));
  }
}
