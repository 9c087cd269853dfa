import { type Allocation, AllocClientStatus, disconnectPolicy, isCanary } from "@steppe/structs";

import { availability } from "../availability.js";
import { mayRestartBesideReplacement, mayServeUntilReplaced } from "../lost-copies.js";
import { type ClassifiedAllocations, isOfVersion } from "./classification.js";
import { reconnectWinner, survivesDisconnect } from "./disconnection.js";
import { StopReason } from "./stop-reasons.js";
import { needsReplacement } from "./task-changes.js";

export interface Handover {
  readonly alloc: Allocation;
  /** Set after a reboot. The drainer drops a move with a target if the replacement keeps failing. */
  readonly toNodeID: string | undefined;
}

interface Changes {
  readonly stops: { alloc: Allocation; reason: string }[];
  readonly reconnects: Allocation[];
  readonly handovers: Handover[];
}

/**
 * For each reconnected allocation, keeps either it or its replacement, and stops the other. If the replacement wins but
 * does not serve yet, the original becomes a move with `start_first`, which the drainer ends.
 */
export function resolveReconnects(lists: ClassifiedAllocations, changes: Changes): void {
  for (const original of lists.reconnecting) {
    const others = lists.live.filter(
      (alloc) =>
        // A canary has the name of an old allocation without being its replacement.
        alloc.Name === original.Name &&
        alloc.CreateIndex >= original.CreateIndex &&
        isCanary(alloc) === isCanary(original),
    );
    const superseded = others.some((alloc) => !isOfVersion(original, alloc.Job));
    const leaves = others.length > 0 && (original.DesiredTransition?.Migrate === true || lists.drained.has(original));
    const winner = (superseded || leaves ? others[0] : chooseWinner(original, others, lists)) ?? original;
    if (winner !== original) {
      const hasRebooted = original.ClientStatus !== AllocClientStatus.running;
      const toNodeID = hasRebooted && !superseded && !leaves ? winner.NodeID : undefined;
      if (!serves(winner, lists) && canHandOver(original, winner, lists))
        changes.handovers.push({ alloc: original, toNodeID });
      else changes.stops.push({ alloc: original, reason: StopReason.reconnected });
      continue;
    }
    changes.reconnects.push(original);
    const stopped = new Set(others);
    lists.live = lists.live.filter((alloc) => !stopped.has(alloc));
    // A drain can mark an allocation while it is unknown, and requests no second evaluation.
    const list = original.DesiredTransition?.Migrate ? "migrating" : "live";
    lists[list] = [...lists[list], original];
    for (const alloc of others) changes.stops.push({ alloc, reason: StopReason.reconnected });
  }
  lists.reconnecting = [];
}

const serves = (alloc: Allocation, { silent }: ClassifiedAllocations): boolean =>
  availability(alloc, Infinity) === "serving" && !silent.has(alloc);

/** The machine may have rebooted, so a copy without data gives way unless its `disconnect` block says otherwise. */
function chooseWinner(original: Allocation, others: readonly Allocation[], lists: ClassifiedAllocations): Allocation {
  const running = others.find(({ ClientStatus }) => ClientStatus === AllocClientStatus.running);
  if (!running || !mayServeUntilReplaced(original)) return reconnectWinner(original, others);
  if (!survivesDisconnect(original)) return running;
  const isWorse = availability(original, Infinity) === "down" && serves(running, lists);
  return isWorse && disconnectPolicy(original).reconcile === "best_score" ? running : reconnectWinner(original, others);
}

function canHandOver(original: Allocation, successor: Allocation, { drained }: ClassifiedAllocations): boolean {
  const { Migrate, StartFirst } = original.DesiredTransition ?? {};
  const mayRun =
    original.ClientStatus === AllocClientStatus.running ||
    (mayRestartBesideReplacement(original) && !drained.has(original));
  if (!mayRun || (Migrate && !StartFirst)) return false;
  return mayServeUntilReplaced(original) && !needsReplacement(original.Job, successor.Job, successor.TaskGroup);
}
