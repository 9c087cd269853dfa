import { type Allocation, contendedVolume, type Node, volumeUses } from "@steppe/structs";

/** The part of a local allocation that matters for volumes. */
export interface VolumeUser {
  readonly allocation: Allocation;
  /** No task is running, and none will start. */
  readonly terminal: boolean;
  readonly done: Promise<void>;
}

/**
 * Finds an allocation that must exit before this one may write to its volumes. The servers reassign a volume as soon as
 * its writer is told to stop or is lost, and only the node knows when the process has exited. Waiting only for older
 * allocations rules out a cycle.
 */
export function earlierWriter(
  allocation: Allocation,
  node: Node,
  users: Iterable<VolumeUser>,
): { volume: string; user: VolumeUser } | undefined {
  const uses = volumeUses(allocation);
  if (uses.length === 0) return undefined;
  for (const user of users) {
    if (user.terminal || user.allocation.CreateIndex >= allocation.CreateIndex) continue;
    const volume = contendedVolume(node, uses, volumeUses(user.allocation));
    if (volume !== undefined) return { volume, user };
  }
  return undefined;
}

/** The IDs of the non-terminal allocations that use a volume. */
export function usersOfVolume(name: string, users: Iterable<VolumeUser>): string[] {
  return [...users]
    .filter(({ terminal, allocation }) => !terminal && volumeUses(allocation).some((use) => use.name === name))
    .map(({ allocation }) => allocation.ID);
}
