// A rollback keeps the present numbers of copies, so it can succeed while a service has none.
import { namespaceFlag } from "@steppe/shared";
import { findGroup, type Job, type TaskGroup } from "@steppe/structs";

import { imagesOf, named } from "./groups.js";
import { failedReleaseOf } from "./releases.js";

/**
 * The count of a service that has no copy only because the last request for some has failed, and was reverted. That
 * request may have failed for its size, so the target's count limits it. 0 for any other service.
 */
function requestedCount(versions: readonly Job[], target: Job, name: string): number {
  const [current] = versions;
  if (!current || findGroup(current, name)?.Count !== 0) return 0;
  const requested = findGroup(failedReleaseOf(versions, current), name)?.Count ?? 0;
  const released = findGroup(target, name)?.Count ?? 0;
  return released > 0 ? Math.min(requested, released) : requested;
}

/** `groups` are those of the target, with the present counts. A rollback starts none of `kept`. */
export const withRequestedCounts = (
  versions: readonly Job[],
  target: Job,
  groups: readonly TaskGroup[],
  kept: readonly TaskGroup[],
): TaskGroup[] =>
  groups.map((group) =>
    group.Count > 0 || named(kept, group.Name)
      ? group
      : { ...group, Count: requestedCount(versions, target, group.Name) },
  );

/** A line for each of `groups` that stays without a copy, unless it has never had one and does not change. */
export function idleLines(
  versions: readonly Job[],
  target: Job,
  groups: readonly TaskGroup[],
  changed: readonly TaskGroup[],
): string[] {
  return groups.flatMap((group) => {
    const { Name, Count } = group;
    const earlier = [target, ...versions].map((each) => findGroup(each, Name)?.Count).find(Boolean);
    if (Count > 0 || (earlier === undefined && !named(changed, Name))) return [];
    const scale = `steppe job scale${namespaceFlag(target.Namespace)} ${target.ID} ${Name} ${earlier ?? 1}`;
    return `${Name} stays at 0 copies. \`${scale}\` starts it with ${imagesOf(group).join(", ")}`;
  });
}
