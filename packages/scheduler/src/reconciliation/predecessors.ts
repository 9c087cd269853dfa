import type { ReadView } from "@steppe/state";
import { type Allocation, AllocClientStatus, hasStarted, predecessorsOf, serverTerminal } from "@steppe/structs";

/** Limits the row of a copy that fails again and again before it starts. */
const EARLIER_ALLOCATIONS_MAX = 8;

/**
 * The `EarlierAllocations` of a replacement. If its predecessor is not known to have started, the copy's disk may still
 * be with one of these, and its tasks may still run there.
 */
export function earlierAllocations(view: ReadView, previous: Allocation): string[] {
  const earlier = hasStarted(previous)
    ? []
    : predecessorsOf(previous).filter((id) => !stays(view.get("allocations", id)));
  if (earlier.length <= EARLIER_ALLOCATIONS_MAX) return earlier;
  // A start can be reported after the replacement was placed. The newest one that has started ends the list.
  const started = firstStarted(view, earlier);
  const needed = started ? earlier.slice(0, earlier.indexOf(started.ID) + 1) : earlier;
  return needed.length > EARLIER_ALLOCATIONS_MAX ? needed.toSpliced(-2, 1) : needed;
}

/** As after a move with `start_first` that was cancelled. A successor on the same node would wait for it for ever. */
const stays = (alloc: Allocation | undefined): boolean =>
  alloc?.ClientStatus === AllocClientStatus.running && !serverTerminal(alloc) && !alloc.DesiredTransition?.Migrate;

/** The copy's last allocation that is known to have started, or else `previous`. */
export function lastStarted(view: ReadView, previous: Allocation): Allocation {
  return hasStarted(previous) ? previous : (firstStarted(view, predecessorsOf(previous)) ?? previous);
}

const firstStarted = (view: ReadView, ids: readonly string[]): Allocation | undefined =>
  ids.flatMap((id) => view.get("allocations", id) ?? []).find(hasStarted);
