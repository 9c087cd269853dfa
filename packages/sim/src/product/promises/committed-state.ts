import { type ReadView, StateStore } from "@steppe/state";
import type { Allocation } from "@steppe/structs";

import type { World } from "../../world.js";

/** Between the state on which a leader decides and the commit of its decision, without and with faults of servers. */
const DECISION_MS = 2000;
const DECISION_WITH_FAULTS_MS = 20_000;

/** The newest state that any server has applied. */
export class CommittedState {
  view: ReadView = new StateStore().snapshotView();
  readonly #world: World;
  #serverFaultMs = -Infinity;

  constructor(world: World) {
    this.#world = world;
  }

  get nowMs(): number {
    return this.#world.nowMs;
  }

  noteServerFault(): void {
    this.#serverFaultMs = this.nowMs;
  }

  /** Whether a fault of the servers may still last. */
  get hasRecentServerFault(): boolean {
    return this.nowMs - this.#serverFaultMs < 2 * DECISION_WITH_FAULTS_MS;
  }

  /** The earliest time at which the leader may have decided on the current entry. */
  get earliestDecisionMs(): number {
    const hadFault = this.nowMs - this.#serverFaultMs < DECISION_WITH_FAULTS_MS;
    return this.nowMs - (hadFault ? DECISION_WITH_FAULTS_MS : DECISION_MS);
  }

  /** Whether the leader may have decided on the current entry before this time. */
  isRecent(timeMs: number | undefined): boolean {
    return (timeMs ?? -Infinity) > this.earliestDecisionMs;
  }
}

/** The servers want the allocation to run, and do not know that it has ended. */
export const isLive = ({ DesiredStatus, ClientStatus }: Allocation): boolean =>
  DesiredStatus === "run" && !["complete", "failed", "lost"].includes(ClientStatus);

export const describe = ({ Name, ID, NodeName }: Allocation): string => `${Name} ${ID.slice(0, 4)} on ${NodeName}`;
