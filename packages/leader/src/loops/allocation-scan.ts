import { EventLoopSlices, inBackground } from "@steppe/shared";
import type { Allocation } from "@steppe/structs";

import type { LeaderContext } from "./leader-context.js";
import type { LoopQueue } from "./leader-loop.js";

const ROWS_PER_STEP = 1000;

/**
 * Passes each matching allocation to a loop that is starting, until that loop stops. A million allocations take
 * seconds, so only the first time slice runs within the call. The loop's `observe` sees what changes meanwhile.
 */
export function scanAllocations(
  { state, clock }: Pick<LeaderContext, "state" | "clock">,
  { signal }: Pick<LoopQueue, "signal">,
  matches: (alloc: Allocation) => boolean,
  onFound: (alloc: Allocation) => void,
): void {
  function* steps(): Generator<void, void> {
    let count = 0;
    for (const alloc of state.snapshotView().scan("allocations")) {
      if (signal?.aborted === true) return;
      const current = matches(alloc) ? state.get("allocations", alloc.ID) : undefined;
      if (current !== undefined && matches(current)) onFound(current);
      if (++count % ROWS_PER_STEP === 0) yield;
    }
  }
  const slices = new EventLoopSlices(clock);
  slices.begin();
  inBackground(slices.run(steps()));
}
