// Where a cluster's backups are, and how each repository lists them.
//
// A backup is complete when its manifest exists: a small snapshot whose tags describe each volume. So one call lists
// all backups, and a snapshot that was interrupted or turned out to be inconsistent is never restored.
import { createHmac } from "node:crypto";
import { Readable } from "node:stream";

import type { Repository } from "@steppe/server-context";
import {
  type BackupSecrets,
  decode,
  type RepositoryAccess,
  type SavedVolume,
  SavedVolumeSchema,
} from "@steppe/structs";

export const STATE_FILE = "state.snap";
/** Snapshots without this tag are somebody else's, and never expire. */
export const OWN_TAG = "steppe";
const MANIFEST_TAG = "manifest";
const SAVED_PREFIX = "saved=";

/** An empty repository, with which a node shows that it can write without getting any other password. */
export const probeRepository = (secrets: BackupSecrets): RepositoryAccess => repositoryAt(secrets, "probe");

/** The empty namespace stands for the cluster's state. */
export const repositoryOf = (secrets: BackupSecrets, namespace: string): RepositoryAccess =>
  repositoryAt(secrets, namespace === "" ? "state" : `volumes-${namespace}`);

const repositoryAt = ({ Repository: base, Environment, Seed }: BackupSecrets, name: string): RepositoryAccess => ({
  Location: `${base}/${name}`,
  Environment,
  Password: createHmac("sha256", Seed).update(name).digest("hex"),
});

export interface StoredSnapshot {
  readonly id: string;
  readonly timeMs: number;
  /** Undefined unless it is a manifest. */
  readonly saved: readonly SavedVolume[] | undefined;
}

export async function saveManifest(
  repository: Pick<Repository, "saveStream">,
  saved: readonly SavedVolume[],
): Promise<void> {
  const tags = saved.map((each) => SAVED_PREFIX + Buffer.from(JSON.stringify(each)).toString("base64url"));
  const file = Readable.from([`${JSON.stringify(saved, null, 2)}\n`]);
  await repository.saveStream("manifest.json", file, [OWN_TAG, MANIFEST_TAG, ...tags]);
}

export async function listSnapshots(repository: Pick<Repository, "snapshots">): Promise<StoredSnapshot[]> {
  return (await repository.snapshots()).flatMap(({ id, time, tags = [] }) =>
    tags.includes(OWN_TAG)
      ? { id, timeMs: Date.parse(time), saved: tags.includes(MANIFEST_TAG) ? tags.flatMap(parseTag) : undefined }
      : [],
  );
}

/** One tag that cannot be read must not keep the other backups from being restored. */
function parseTag(tag: string): SavedVolume[] {
  if (!tag.startsWith(SAVED_PREFIX)) return [];
  try {
    return [decode(SavedVolumeSchema, JSON.parse(Buffer.from(tag.slice(SAVED_PREFIX.length), "base64url").toString()))];
  } catch {
    return [];
  }
}

export const snapshotsOf = ({ Snapshot, PostgresSnapshot }: SavedVolume): string[] =>
  [Snapshot, PostgresSnapshot].filter(Boolean);

/** The backups of volumes whose snapshots exist, newest first. A new leader may have written a manifest again. */
export function savedVolumesIn(snapshots: readonly StoredSnapshot[]): SavedVolume[] {
  const ids = new Set(snapshots.map(({ id }) => id));
  const all = snapshots
    .flatMap(({ saved = [] }) => saved)
    .filter((each) => snapshotsOf(each).every((id) => ids.has(id)));
  return [...new Map(all.map((each) => [each.Snapshot, each])).values()].sort((a, b) => b.TimeMs - a.TimeMs);
}
