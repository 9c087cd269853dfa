import type { ReadView } from "@steppe/state";
import { type Allocation, hasStarted, predecessorsOf } from "@steppe/structs";

/** Limits the row of a copy that fails again and again before it starts. */
const EARLIER_ALLOCATIONS_MAX = 8;

/**
 * The `EarlierAllocations` of a replacement. If its predecessor is not known to have started, the copy's disk may still
 * be with one of these, and its tasks may still run there.
 */
export function earlierAllocations(previous: Allocation): string[] {
  const earlier = hasStarted(previous) ? [] : predecessorsOf(previous);
  // The last one is the one that started, so the one before it is dropped.
  if (earlier.length > EARLIER_ALLOCATIONS_MAX) earlier.splice(-2, 1);
  return earlier;
}

/** The copy's last allocation that is known to have started, or else `previous`. */
export function lastStarted(view: ReadView, previous: Allocation): Allocation {
  const earlier = earlierAllocations(previous).flatMap((id) => view.get("allocations", id) ?? []);
  return earlier.find(hasStarted) ?? previous;
}
