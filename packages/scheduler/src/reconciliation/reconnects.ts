import { type Allocation, isCanary } from "@steppe/structs";

import { type ClassifiedAllocations, isOfVersion } from "./classification.js";
import { reconnectWinner } from "./disconnection.js";
import { StopReason } from "./stop-reasons.js";

interface Changes {
  readonly stops: { alloc: Allocation; reason: string }[];
  readonly reconnects: Allocation[];
}

/** For each reconnected allocation, keeps either it or its replacement, and stops the other. */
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
    const leaves = others.length > 0 && original.DesiredTransition?.Migrate === true;
    const winner = superseded || leaves ? others[0] : reconnectWinner(original, others);
    if (winner !== original) {
      changes.stops.push({ alloc: original, reason: StopReason.reconnected });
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
