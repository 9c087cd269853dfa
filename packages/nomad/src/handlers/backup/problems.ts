import { isDrillCopy } from "@steppe/backup";
import {
  areBackupsSuspended,
  backupSetOf,
  backupSettingsOf,
  type Finding,
  isCovered,
  lastBackupOf,
  stateIntervalMs,
  type VolumeSet,
  volumeSets,
} from "@steppe/leader";
import { namespaceFlag, NS_PER_MS } from "@steppe/shared";
import type { ReadView } from "@steppe/state";
import { type BackupSet, type BackupSettings, REPOSITORY_ROW, STATE_SET } from "@steppe/structs";

import { finding, roughSpan, shellWord } from "../../finding.js";

const HOUR_MS = 3_600_000;
const DAY_MS = 86_400_000;
const UNCHECKED_MS_MAX = 14 * DAY_MS;

/** The sets of volumes, the state's, those of repositories, and those whose volumes are gone. */
export function allBackupSets(view: ReadView): VolumeSet[] {
  const sets = volumeSets(view);
  const others = new Set([backupSetOf(view, STATE_SET), ...view.scan("backupSets")]);
  for (const { row } of sets) others.delete(row);
  return [...[...others].map((row) => ({ row, volumes: [] })), ...sets];
}

export function backupProblems(view: ReadView, nowMs: number): Finding[] {
  if (!backupSettingsOf(view) || isDrillCopy(view)) return [];
  if (!areBackupsSuspended(view)) return allBackupSets(view).flatMap((set) => problemsOfSet(view, set, nowMs));
  const Summary = "No backups are made, because this cluster was restored from another one's state";
  return [finding("snapshot", "backups", { Severity: "critical", Summary, Command: "steppe setup backup -resume" })];
}

/** All have one ID, so the list shows the worst. */
export function problemsOfSet(view: ReadView, { row, volumes }: VolumeSet, nowMs: number): Finding[] {
  const settings = backupSettingsOf(view);
  const { Namespace, Name, Failures, Check } = row;
  const [isState, covered] = [Namespace === STATE_SET.Namespace, volumes.filter(isCovered)];
  if (!settings || (!isState && Name !== REPOSITORY_ROW && covered.length === 0)) return [];
  const where = Namespace === "default" ? "" : ` in namespace ${Namespace}`;
  const subject = isState ? "the cluster's state" : Name ? `${Name}${where}` : `namespace ${Namespace}`;
  const found: Finding[] = [];
  const add = (Severity: Finding["Severity"], Summary: string, verb: string, Detail = ""): void => {
    const problem = { Namespace, Severity, Summary, Detail, Command: commandFor(verb, row) };
    found.push(
      isState ? finding("snapshot", `backup ${Name || "repository"}`, problem) : finding("backup", Name, problem),
    );
  };
  if (Check?.Damage) add("critical", `The stored backups of ${subject} are damaged`, "check", Check.Damage);
  // Other operations can keep taking the place of a check.
  const uncheckedMs = Check && row.Results[0]?.Error ? nowMs - Check.TimeMs : 0;
  if (uncheckedMs > UNCHECKED_MS_MAX)
    add("warning", `The backups of ${subject} have not been checked for ${roughSpan(uncheckedMs)}`, "check");
  for (const volume of covered.filter((each) => lastBackupOf(row, each)?.ShrunkFromBytes)) {
    const advice = `Its older backups are kept. If that is intended: ${commandFor("now -accept-smaller", row)}`;
    add("critical", `The volume ${volume.Name}${where} has suddenly lost its data`, "list", advice);
  }
  const { ageMs, lateMs } = lateness(settings, { row, volumes: covered }, nowMs);
  const Severity = lateMs > DAY_MS ? "critical" : "warning";
  for (const { Kind, Error, EndMs } of Failures) {
    if (Kind === "backup") add(Severity, `The backup of ${subject} fails`, "now", Error);
    else if (Kind === "check")
      add("warning", `The backups of ${subject} cannot be checked and expired`, "check", Error);
    else if (Kind === "verify") add("warning", `A trial restore of ${subject} has failed`, "verify", Error);
    else if (nowMs - EndMs < HOUR_MS) add("warning", `A ${Kind} of ${subject} has failed`, "status", Error);
  }
  if (lateMs > 0)
    add(Severity, `The backup of ${subject} is late: there has been none for ${roughSpan(ageMs)}`, "status");
  return found;
}

function commandFor(verb: string, { Namespace, Name }: BackupSet): string {
  if (Namespace === STATE_SET.Namespace) return `steppe backup ${verb}${verb === "status" ? "" : " -state"}`;
  return `steppe backup ${verb}${namespaceFlag(Namespace)}${Name === "" || verb === "status" ? "" : ` ${shellWord(Name)}`}`;
}

/** A backup may take a quarter of its interval, or an hour. */
function lateness({ Schedule, SinceMs }: BackupSettings, { row, volumes }: VolumeSet, nowMs: number) {
  const isState = row.Namespace === STATE_SET.Namespace && row.Name === STATE_SET.Name;
  const intervalMs = isState ? stateIntervalMs(Schedule) : Schedule.IntervalMs;
  const times = isState
    ? [row.Saved[0]?.TimeMs ?? SinceMs]
    : volumes.map((volume) => lastBackupOf(row, volume)?.TimeMs ?? Math.max(SinceMs, volume.CreateTime / NS_PER_MS));
  const ageMs = nowMs - times.reduce((oldest, timeMs) => Math.min(oldest, timeMs), nowMs);
  return { ageMs, lateMs: ageMs - intervalMs - Math.max(HOUR_MS, intervalMs / 4) };
}
