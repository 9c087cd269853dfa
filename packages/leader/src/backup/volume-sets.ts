// Divides the dynamic host volumes into the sets that are saved and restored together.
import type { VolumeMove } from "@steppe/scheduler";
import { appendTo, compareTexts } from "@steppe/shared";
import { jobKey, type ReadView } from "@steppe/state";
import {
  type Allocation,
  BACKUP_PAUSE_MS_DEFAULT,
  type BackupSet,
  type DynamicHostVolume,
  groupVolumeUses,
  HostVolumeState,
  type Job,
  JobStatus,
  JobType,
  PROJECT_META,
  type SavedVolume,
  type TaskGroup,
  type VolumeBackup,
  volumeUses,
} from "@steppe/structs";

const CURRENT: readonly string[] = [HostVolumeState.ready, HostVolumeState.locked, HostVolumeState.activating];

type Named = Pick<DynamicHostVolume, "Namespace" | "Name">;

export interface VolumeSet {
  /** It is not stored until its first operation. */
  readonly row: BackupSet;
  readonly volumes: readonly DynamicHostVolume[];
}

/** Whether jobs have their data on it. */
export const isCurrentVolume = ({ State }: DynamicHostVolume): boolean => CURRENT.includes(State);

export const firstIdOf = ({ ID, FormerIDs }: DynamicHostVolume): string => FormerIDs?.[0] ?? ID;

export const volumeBackupOf = ({ BackupMethod, BackupMaxPauseMs }: DynamicHostVolume): VolumeBackup => ({
  Method: BackupMethod || "auto",
  MaxPauseMs: BackupMaxPauseMs || BACKUP_PAUSE_MS_DEFAULT,
});

export const isCovered = ({ BackupMethod }: DynamicHostVolume): boolean => BackupMethod !== "off";

export const lastBackupOf = ({ Saved }: BackupSet, volume: DynamicHostVolume): SavedVolume | undefined =>
  Saved.find(({ FirstID }) => FirstID === firstIdOf(volume));

export const nodeNameOf = (view: ReadView, id: string): string => view.get("nodes", id)?.Name ?? id.slice(0, 8);

export function backupSetOf(view: ReadView, { Namespace, Name }: Named): BackupSet {
  const nothing = {
    Saved: [],
    Operation: null,
    Results: [],
    Failures: [],
    Check: null,
    CreateIndex: 0,
    ModifyIndex: 0,
  };
  return view.get("backupSets", jobKey(Namespace, Name)) ?? { Namespace, Name, ...nothing };
}

export const backupSetsIn = (view: ReadView, namespace: string): BackupSet[] => [
  ...view.scan("backupSets", { prefix: jobKey(namespace, "") }),
];

/** Those that have ended too. */
export const allocationsOfVolume = (
  view: ReadView,
  { Name, NodeID, Namespace }: Named & { NodeID: string },
): Allocation[] =>
  view
    .byIndex("allocations", "byNode", NodeID)
    .filter((alloc) => alloc.Namespace === Namespace && volumeUses(alloc).some(({ name }) => name === Name));

/** The groups that name the volume. `index` is the number in the name of a volume for `per_alloc`. */
export function groupsOfVolume(
  view: ReadView,
  { Namespace, Name }: Named,
): { job: Job; group: TaskGroup; index: number; writes: boolean }[] {
  const [, source = Name, number = "0"] = /^(.+)\[(\d+)\]$/.exec(Name) ?? [];
  const jobs = new Set([Name, source].flatMap((name) => view.byIndex("jobs", "byStorage", jobKey(Namespace, name))));
  const index = Number(number);
  return [...jobs].flatMap((job) =>
    job.TaskGroups.flatMap((group) => {
      const use = groupVolumeUses(group, index).find(({ name }) => name === Name);
      return use ? { job, group, index, writes: !use.request.ReadOnly } : [];
    }),
  );
}

/** The groups that need the volumes, each once. */
export function groupsNeeding(view: ReadView, volumes: readonly DynamicHostVolume[]): VolumeMove["users"] {
  const users = volumes.flatMap((volume) =>
    groupsOfVolume(view, volume)
      .filter(
        ({ job, group }) =>
          !job.Stop && group.Count > 0 && (job.Type === JobType.service || job.Status !== JobStatus.dead),
      )
      .map(({ job, group, index }) => {
        const own = allocationsOfVolume(view, volume).filter(
          (alloc) => alloc.JobID === job.ID && alloc.TaskGroup === group.Name,
        );
        const copies = Math.min(group.Count, Math.max(1, new Set(own.map(({ Name }) => Name)).size));
        return { job, group, index, copies: job.Type === JobType.batch ? 0 : copies };
      }),
  );
  return [...new Map(users.map((user) => [JSON.stringify([user.job.ID, user.group.Name, user.index]), user])).values()];
}

/** `names` are those of all volumes that the target gets. */
export const volumeMoveOf = (
  view: ReadView,
  volumes: readonly DynamicHostVolume[],
  names: readonly string[],
): VolumeMove => ({
  names,
  formerNodeIDs: volumes.flatMap(({ NodeID, FormerNodeIDs }) => [NodeID, ...(FormerNodeIDs ?? [])]),
  users: groupsNeeding(view, volumes),
});

/** A set is named after the project or job that uses its volumes. Without one, a volume stays in its last set. */
export function volumeSets(view: ReadView): VolumeSet[] {
  const recorded = new Map<string, SavedVolume>();
  for (const { Saved } of view.scan("backupSets"))
    for (const saved of Saved)
      if (saved.TimeMs >= (recorded.get(saved.FirstID)?.TimeMs ?? 0)) recorded.set(saved.FirstID, saved);
  const sets = new Map<string, { Namespace: string; Name: string; volume: DynamicHostVolume }[]>();
  for (const volume of view.scan("hostVolumes")) {
    if (!isCurrentVolume(volume)) continue;
    const { Namespace } = volume;
    const Name = ownerOf(view, volume) ?? recorded.get(firstIdOf(volume))?.SetName ?? volume.Name;
    appendTo(sets, jobKey(Namespace, Name), { Namespace, Name, volume });
  }
  return [...sets]
    .sort(([a], [b]) => compareTexts(a, b))
    .flatMap(([, members]) => {
      const volumes = members.map(({ volume }) => volume).sort((a, b) => compareTexts(a.Name, b.Name));
      return members.slice(0, 1).map((first) => ({ row: backupSetOf(view, first), volumes }));
    });
}

/** Of several jobs, the oldest service that writes to it. */
function ownerOf(view: ReadView, volume: DynamicHostVolume): string | undefined {
  const rank = ({ job, writes }: { job: Job; writes: boolean }): number =>
    (writes ? 0 : 2) + (job.Type === JobType.service ? 0 : 1);
  const [first] = groupsOfVolume(view, volume).sort(
    (a, b) => rank(a) - rank(b) || a.job.CreateIndex - b.job.CreateIndex,
  );
  return first && (first.job.Meta?.[PROJECT_META] || first.job.ID);
}
