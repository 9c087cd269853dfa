import { csiVolumeKey, jobKeyOf } from "@steppe/state";
import { type Allocation, CSIClaimStep, CSIPluginType, csiUses, findGroup, terminalStatus } from "@steppe/structs";

import type { LeaderContext } from "../loops/leader-context.js";

/** How long a plugin waits for volumes that are not detached or attached yet, once its wait is limited. */
const GRACE_MS = 120_000;

/** Holds back the CSI plugins of one draining node for as long as the node's other allocations need them. */
export class PluginDrainOrder {
  readonly #context: Pick<LeaderContext, "state" | "clock">;
  readonly #nodeID: string;
  /** Since when the node plugins of an overdue node have only waited for volumes to be detached. */
  #releasingSinceMs: number | undefined;
  /** Since when each controller has only waited for the claims of allocations that have left, by allocation. */
  readonly #movingSinceMs = new Map<string, number>();

  constructor(context: Pick<LeaderContext, "state" | "clock">, nodeID: string) {
    this.#context = context;
    this.#nodeID = nodeID;
  }

  /** The allocations of `leaving` that may leave now. */
  withoutNeededPlugins(leaving: readonly Allocation[], isOverdue: boolean): readonly Allocation[] {
    const others = leaving.filter((alloc) => !runsNodePlugin(alloc));
    if (others.length > 0) return others.filter((alloc) => !this.#isNeededController(alloc, others));
    if (!this.#isReleasing()) return leaving;
    if (!isOverdue) return [];
    const nowMs = this.#context.clock.monotonicMs();
    return nowMs - (this.#releasingSinceMs ??= nowMs) < GRACE_MS ? [] : leaving;
  }

  /** The wait for claims is limited even without a deadline, because a move may be what repairs the controller. */
  #isNeededController(controller: Allocation, leaving: readonly Allocation[]): boolean {
    const plugins = pluginsOf(controller).map(({ ID }) => ID);
    if (plugins.length === 0) return false;
    const { state, clock } = this.#context;
    // Plugins do not wait for each other, which could be a cycle.
    const isUser = (alloc: Allocation): boolean => pluginsOf(alloc).length === 0 && this.#uses(alloc, plugins);
    if (leaving.some(isUser)) return true;
    const isAwaited = ({ PluginID }: { PluginID: string }): boolean => plugins.includes(PluginID);
    const moved = state
      .byIndex("allocations", "byNode", this.#nodeID)
      .filter((alloc) => alloc.DesiredTransition?.Migrate && isUser(alloc));
    const jobs = new Set(moved.map(jobKeyOf));
    const isAttaching = [...state.scan("csiClaims")].some(
      (claim) =>
        (claim.Step === CSIClaimStep.reserved || claim.Step === CSIClaimStep.attaching) &&
        isAwaited(claim) &&
        jobs.has(jobKeyOf(claim)),
    );
    if (!isAttaching && !this.#isReleasing(isAwaited)) return false;
    const sinceMs = this.#movingSinceMs.get(controller.ID) ?? clock.monotonicMs();
    this.#movingSinceMs.set(controller.ID, sinceMs);
    return clock.monotonicMs() - sinceMs < GRACE_MS;
  }

  #uses(alloc: Allocation, plugins: readonly string[]): boolean {
    return csiUses(alloc).some(({ name }) => {
      const volume = this.#context.state.get("csiVolumes", csiVolumeKey(alloc.Namespace, name));
      return volume !== undefined && plugins.includes(volume.PluginID);
    });
  }

  /** Whether an allocation that has left the node still has a claim there. */
  #isReleasing(counts: (claim: { PluginID: string }) => boolean = () => true): boolean {
    const { state } = this.#context;
    return state.byIndex("csiClaims", "byNode", this.#nodeID).some((claim) => {
      const alloc = state.get("allocations", claim.AllocID);
      return counts(claim) && (!alloc || terminalStatus(alloc));
    });
  }
}

const pluginsOf = ({ Job, TaskGroup }: Allocation): { ID: string; Type: string }[] =>
  (findGroup(Job, TaskGroup)?.Tasks ?? []).flatMap(({ CSIPluginConfig }) => CSIPluginConfig ?? []);

/** Whether a task of the allocation is a plugin that mounts volumes on its node. */
const runsNodePlugin = (alloc: Allocation): boolean =>
  pluginsOf(alloc).some(({ Type }) => Type !== CSIPluginType.controller);
