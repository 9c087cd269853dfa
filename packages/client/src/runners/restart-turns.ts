// When `change_mode = "restart"` waits for the leader's grant, and when it stops waiting.
import { NS_PER_MS } from "@steppe/shared";
import { type Allocation, JobType, nameIndex, type TaskGroup } from "@steppe/structs";

interface Copy {
  readonly allocation: Allocation;
  readonly group: TaskGroup;
}

/** Without a leader, nothing tells a copy that the one before it is back. It allows this and `min_healthy_time`. */
const RESTART_MS = 20_000;
/** More copies share their turns. */
const TURNS_MAX = 10;
/** A revoked credential may still serve open connections, so the copies do not restart in the same moment. */
const EXPIRED_SPREAD_MS = 30_000;

/** Whether other copies may serve during a restart. `max_parallel = 0` asks for everything at once. */
export const takesTurns = ({ allocation: { Job }, group }: Copy): boolean =>
  group.Update?.MaxParallel !== 0 && (Job.Type === JobType.system || (Job.Type === JobType.service && group.Count > 1));

/** The copy's turn, from 1, as its node can know it alone. The copies of a system job all have the same index. */
function turnOf({ allocation, group }: Copy): { turn: number; turns: number } {
  if (allocation.Job.Type === JobType.system)
    return { turn: 1 + (Number.parseInt(allocation.ID.slice(0, 4), 16) / 0x10000) * (TURNS_MAX - 1), turns: TURNS_MAX };
  // After a lower count, a copy can keep an index beyond it.
  const turn = (nameIndex(allocation) % TURNS_MAX) + 1;
  return { turn, turns: Math.max(turn, Math.min(group.Count, TURNS_MAX)) };
}

/** How long the copy waits while no leader can grant its restart. */
export const waitWithoutLeaderMs = (copy: Copy): number =>
  turnOf(copy).turn * (RESTART_MS + (copy.group.Update?.MinHealthyTime ?? 0) / NS_PER_MS);

/** When the copy restarts at the latest. The turns divide the time for which the old credential is still valid. */
export function dueBeforeExpiryMs(copy: Copy, expiryMs: number, nowMs: number): number {
  const { turn, turns } = turnOf(copy);
  return Math.round(nowMs + ((expiryMs > nowMs ? expiryMs - nowMs : EXPIRED_SPREAD_MS) * turn) / (turns + 1));
}
