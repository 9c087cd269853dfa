import {
  areBackupsSuspended,
  backupSettingsOf,
  isCovered,
  lastBackupOf,
  nodeNameOf,
  volumeBackupOf,
  type VolumeSet,
} from "@steppe/leader";
import type { ParsedRequest } from "@steppe/pipeline";
import type { ServerContext } from "@steppe/server-context";
import { jobKey, type ReadView } from "@steppe/state";
import {
  type BackupSetStatus,
  type BackupStatus,
  type Job,
  keepsFiles,
  nodeVolume,
  STATE_SET,
  type TaskGroup,
  terminalStatus,
  volumeUses,
  writtenPlaces,
} from "@steppe/structs";

import { allBackupSets, problemsOfSet } from "./problems.js";

/** The paths of the node and the engine's volumes that a group writes to. Relative paths are within its allocation. */
export const nodePlacesOf = (group: TaskGroup): string[] =>
  writtenPlaces({ ...group, Volumes: null }).filter(
    (place) => place.startsWith("/") || !/^(local|secrets|alloc|\.+)$|[/$]/.test(place),
  );

export function backupStatus(
  view: ReadView,
  { identity, namespace }: ParsedRequest,
  context: ServerContext,
): BackupStatus {
  const settings = backupSettingsOf(view);
  const shows = (name: string, capability = "host-volume-read"): boolean =>
    name === STATE_SET.Namespace
      ? identity.management
      : ["*", name].includes(namespace) && identity.allows(capability, name);
  const sets = allBackupSets(view).filter(({ row }) => shows(row.Namespace));
  const jobs = [...view.scan("namespaces")].flatMap(({ Name }) =>
    shows(Name, "host-volume-read+read-job") ? view.byIndex("jobs", "byStorage", jobKey(Name, "")) : [],
  );
  const switchedOff = sets.flatMap(({ row: { Namespace, Name }, volumes }) =>
    volumes
      .filter((volume) => !isCovered(volume))
      .map((volume) => ({ Namespace, Job: Name, Place: volume.Name, Reason: "its method is off" })),
  );
  return {
    Schedule: settings?.Schedule ?? null,
    Location: (identity.management && settings?.Location) || "",
    PublicKey: (identity.management && settings?.PublicKey) || "",
    IsSuspended: areBackupsSuspended(view),
    Sets: sets.map((set) => setStatus(view, set, context)),
    NotCovered: [...switchedOff, ...jobs.filter(({ Stop }) => !Stop).flatMap((job) => uncoveredData(view, job))],
  };
}

function setStatus(view: ReadView, set: VolumeSet, { backups, clock }: ServerContext): BackupSetStatus {
  const { Namespace, Name, Operation: running, Results, Saved, Check } = set.row;
  const isState = Namespace === STATE_SET.Namespace && Name === STATE_SET.Name;
  return {
    Namespace,
    Name,
    Volumes: isState
      ? [{ ID: "", Name, NodeName: "", Method: "", MaxPauseMs: 0, Last: Saved[0] ?? null }]
      : set.volumes.map((volume) => ({
          ID: volume.ID,
          Name: volume.Name,
          NodeName: nodeNameOf(view, volume.NodeID),
          ...volumeBackupOf(volume),
          Last: lastBackupOf(set.row, volume) ?? null,
        })),
    Operation: running && {
      ID: running.ID,
      Kind: running.Kind,
      Step: running.Step,
      Progress: backups?.progress.get(running.ID) ?? "",
    },
    Results: [...Results],
    Problems: problemsOfSet(view, set, clock.nowMs()).map(({ Summary, Detail }) =>
      Detail ? `${Summary}: ${Detail}` : Summary,
    ),
    CheckTimeMs: Check?.TimeMs ?? 0,
  };
}

function uncoveredData(view: ReadView, job: Job): BackupStatus["NotCovered"] {
  const reasons = new Map<string, string>();
  for (const group of job.TaskGroups) {
    for (const place of nodePlacesOf(group))
      reasons.set(place, place.startsWith("/") ? "a path of the node" : "a volume of the engine");
    for (const { Type, Source, ReadOnly } of Object.values(group.Volumes ?? {}))
      if (Type === "csi" && !ReadOnly) reasons.set(Source, "a CSI volume");
    if (keepsFiles(job, group)) reasons.set(`the disk of ${group.Name}`, "an ephemeral disk");
  }
  for (const alloc of view.byIndex("allocations", "byJob", jobKey(job.Namespace, job.ID))) {
    const node = view.get("nodes", alloc.NodeID);
    for (const { name, request } of terminalStatus(alloc) ? [] : volumeUses(alloc)) {
      const volume = node && !request.ReadOnly ? nodeVolume(node, name) : undefined;
      if (volume && !view.get("hostVolumes", volume.ID))
        reasons.set(name, volume.ID ? "a volume that the servers do not list" : "a static host volume");
    }
  }
  return [...reasons].map(([Place, Reason]) => ({ Namespace: job.Namespace, Job: job.ID, Place, Reason }));
}
