// Where a project's services have had their data. A stopped job is purged or collected, and its volumes stay.
import { type TaskGroup, writtenPlaces } from "@steppe/structs";

import { repositoryOf } from "./groups.js";
import type { Situation } from "./situation.js";
import { registeredPlaces } from "./storage-places.js";

/** The record shares a variable of 64 KiB with the rest of the project's state. */
const RECORD_CHARACTERS_MAX = 32 * 1024;

export interface Mount extends Record<"task" | "image" | "volume" | "target", string> {
  readonly writes: boolean;
}

interface StorageRecord {
  readonly mounts: Mount[];
  /** `Traits.databasePlaces` of all runs so far. */
  readonly databases: [string, string][];
}

export const mountsOf = (groups: readonly TaskGroup[]): Mount[] =>
  groups.flatMap((group) =>
    group.Tasks.flatMap(({ Name, Config, VolumeMounts }) =>
      (VolumeMounts ?? []).map(({ Volume, Destination }) => ({
        task: Name,
        image: repositoryOf(String(Config?.["image"])),
        volume: Volume,
        target: Destination,
        writes: writtenPlaces(group).includes(Volume),
      })),
    ),
  );

const recordOf = ({ observed: { state } }: Situation): StorageRecord =>
  state.storage ? (JSON.parse(state.storage) as StorageRecord) : { mounts: [], databases: [] };

export const hasVolume = ({ observed }: Situation, name: string): boolean =>
  observed.volumes.some(({ Name }) => Name === name);

/** The last version's mounts of the volumes that still exist. */
export function oldMounts(situation: Situation): Mount[] {
  const [last] = situation.main.versions;
  const mounts = last ? mountsOf(last.TaskGroups) : recordOf(situation).mounts;
  return mounts.filter(({ volume }) => hasVolume(situation, volume));
}

/** The job comes before the record, which a run writes before it has released anything. */
export function oldDatabasePlaces(situation: Situation): Map<string, string> {
  const registered = situation.main.versions[0]?.TaskGroups.flatMap((group) => registeredPlaces(situation, group));
  const places = [...recordOf(situation).databases, ...(registered ?? [])];
  return new Map(places.filter(([place]) => mayHaveData(situation, place)));
}

/** Only of a host volume do the servers know whether it still exists. */
export const mayHaveData = (situation: Situation, place: string): boolean =>
  place.startsWith("/") ||
  hasVolume(situation, place) ||
  (situation.groups.flatMap(writtenPlaces).includes(place) &&
    !situation.wanted.translation.storage.volumes.includes(place));

/** The record with this run's file. Empty for a project without storage. */
export function nextRecord(situation: Situation): string {
  const places = [...situation.wanted.translation.traits.values()].flatMap(({ databasePlaces }) => [...databasePlaces]);
  const databases = [...new Map([...oldDatabasePlaces(situation), ...places])].sort();
  const mounts = mountsOf(situation.groups);
  for (; mounts.length + databases.length > 0; (mounts.length > 0 ? mounts : databases).pop()) {
    const text = JSON.stringify({ mounts, databases } satisfies StorageRecord);
    if (text.length <= RECORD_CHARACTERS_MAX) return text;
  }
  return "";
}
