// Decides from the state and the time which backups and checks are due.
import type { ReadView } from "@steppe/state";
import { NS_PER_MS } from "@steppe/shared";
import {
  type BackupOperationKind,
  type BackupSchedule,
  type BackupSet,
  type DynamicHostVolume,
  REPOSITORY_ROW,
  STATE_SET,
} from "@steppe/structs";

import { backupSetOf, isCovered, lastBackupOf, type VolumeSet } from "./volume-sets.js";

const MINUTE_MS = 60_000;
const HOUR_MS = 3_600_000;
const DAY_MS = 86_400_000;
/** A new database first creates its files. */
const NEW_VOLUME_MS = 2 * MINUTE_MS;
/** An attempt can pause a task, so the delay grows quickly. */
const RETRY = { firstMs: MINUTE_MS, factor: 4, maxMs: 6 * HOUR_MS };
const RUNNING_MAX = 4;
const UNUSED_ROW_MS = 30 * DAY_MS;

export const stateIntervalMs = ({ IntervalMs }: BackupSchedule): number => Math.min(IntervalMs, HOUR_MS);

export interface DueWork extends VolumeSet {
  readonly kind: BackupOperationKind;
}

/** The next work to start. Each repository has one at a time. */
export function dueWork(
  view: ReadView,
  sets: readonly VolumeSet[],
  schedule: BackupSchedule,
  nowMs: number,
): DueWork | undefined {
  // A time in the future means that a clock was wrong.
  const isOlder = (timeMs: number | undefined, ageMs: number): boolean =>
    Math.abs(nowMs - (timeMs ?? -Infinity)) >= ageMs;
  const rows = [...view.scan("backupSets")];
  const busy = new Set(rows.flatMap(({ Namespace, Operation }) => (Operation ? Namespace : [])));
  const isDue = (row: BackupSet, kind: BackupOperationKind, isOld: boolean): boolean => {
    const failure = row.Failures.find(({ Kind }) => Kind === kind);
    if (busy.has(row.Namespace)) return false;
    if (!failure) return isOld;
    const delayMs = RETRY.firstMs * RETRY.factor ** (failure.Count - 1);
    return isOlder(failure.EndMs, Math.min(delayMs, RETRY.maxMs, row.Namespace ? schedule.IntervalMs : HOUR_MS));
  };
  const needsBackup = (row: BackupSet, volume: DynamicHostVolume): boolean => {
    const last = lastBackupOf(row, volume);
    if (last && isOlder(last.TimeMs, schedule.IntervalMs) && last.ID === volume.ID) return true;
    return last?.ID !== volume.ID && isOlder(volume.CreateTime / NS_PER_MS, NEW_VOLUME_MS);
  };
  const state = backupSetOf(view, STATE_SET);
  const stateMs = state.Saved[0]?.TimeMs;
  const saveState: DueWork = { kind: "backup", row: state, volumes: [] };
  if (isDue(state, "backup", isOlder(stateMs, stateIntervalMs(schedule)))) return saveState;
  if (busy.size >= RUNNING_MAX) return undefined;
  const [longestWaiting] = sets
    .map(({ row, volumes }) => ({ row, volumes: volumes.filter(isCovered) }))
    .filter(
      ({ row, volumes }) =>
        volumes.length > 0 &&
        isDue(
          row,
          "backup",
          volumes.some((each) => needsBackup(row, each)),
        ),
    )
    .sort((a, b) => endOf(a.row) - endOf(b.row));
  if (longestWaiting) return { kind: "backup", ...longestWaiting };
  // The saved state should know the volumes' nodes, and have the images that have written their data.
  const isBehind = sets.some(({ row }) => endOf(row) > (stateMs ?? 0) && endOf(row) <= nowMs);
  if (isDue(state, "backup", isBehind && busy.size === 0)) return saveState;
  const repository = [...new Set(rows.flatMap(({ Namespace, Saved }) => (Saved.length > 0 ? Namespace : [])))]
    .map((Namespace) => backupSetOf(view, { Namespace, Name: REPOSITORY_ROW }))
    .find((row) => isDue(row, "check", isOlder(row.Results.find(({ Error }) => Error === "")?.EndMs, DAY_MS)));
  return repository && { kind: "check", row: repository, volumes: [] };
}

const endOf = ({ Results }: BackupSet): number => Results[0]?.EndMs ?? 0;

/** The rows of sets that have had no volume for long, or have no namespace. Their backups stay in the repository. */
export function unusedRows(view: ReadView, sets: readonly VolumeSet[], nowMs: number): BackupSet[] {
  const hasNamespace = ({ Namespace }: BackupSet): boolean =>
    Namespace === STATE_SET.Namespace || view.get("namespaces", Namespace) !== undefined;
  const used = new Set(sets.map(({ row }) => row));
  return [...view.scan("backupSets")].filter(
    (row) => !used.has(row) && !row.Operation && (endOf(row) < nowMs - UNUSED_ROW_MS || !hasNamespace(row)),
  );
}
