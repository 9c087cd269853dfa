import type { BackupSchedule, SavedVolume } from "@steppe/structs";

import { savedVolumesIn, snapshotsOf, type StoredSnapshot } from "./repositories.js";

const DAY_MS = 86_400_000;
/** The epoch began on a Thursday. */
const MONDAY_OFFSET_MS = 3 * DAY_MS;

/**
 * The snapshots that the rule no longer keeps. Only periods that have a backup count, and each volume counts by itself,
 * so nothing expires because backups have stopped. A manifest keeps all its volumes.
 */
export function expiredSnapshots(snapshots: readonly StoredSnapshot[], rule: BackupSchedule, nowMs: number): string[] {
  const byVolume = Map.groupBy(savedVolumesIn(snapshots), ({ FirstID }) => FirstID);
  const kept = new Set([...byVolume.values()].flatMap((saved) => keptOf(saved, rule)).map(({ BackupID }) => BackupID));
  // It is unknown which snapshots such a manifest names.
  if (snapshots.some(({ saved }) => saved?.length === 0)) return [];
  const needed = new Set(
    snapshots.flatMap(({ id, saved = [], unverified = [] }) => {
      const volumes = saved.some(({ BackupID }) => kept.has(BackupID)) ? saved : unverified;
      return volumes.length > 0 ? [id, ...volumes.flatMap(snapshotsOf)] : [];
    }),
  );
  return snapshots.filter(({ id, timeMs }) => !needed.has(id) && timeMs < nowMs - DAY_MS).map(({ id }) => id);
}

/** `saved` is one volume's backups, newest first. */
function keptOf(saved: readonly SavedVolume[], rule: BackupSchedule): readonly SavedVolume[] {
  const [newest] = saved;
  if (!newest || newest.ShrunkFromBytes > 0) return saved;
  const lastOfEach = (count: number, periodOf: (timeMs: number) => number): SavedVolume[] =>
    [...Map.groupBy(saved, ({ TimeMs }) => periodOf(TimeMs)).values()]
      .slice(0, count)
      .flatMap((period) => period.slice(0, 1));
  return [
    ...saved.filter(({ TimeMs }) => TimeMs > newest.TimeMs - DAY_MS),
    ...lastOfEach(rule.KeepDaily, (ms) => Math.floor(ms / DAY_MS)),
    ...lastOfEach(rule.KeepWeekly, (ms) => Math.floor((ms + MONDAY_OFFSET_MS) / (7 * DAY_MS))),
    ...lastOfEach(rule.KeepMonthly, (ms) => new Date(ms).getUTCFullYear() * 12 + new Date(ms).getUTCMonth()),
  ];
}
