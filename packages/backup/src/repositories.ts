// Where a cluster's backups are, and how each repository lists them.
//
// A backup is complete when its manifest exists: a small snapshot whose tags describe each volume. So one call lists
// all backups, and a snapshot that was interrupted or turned out to be inconsistent is never restored.
// Nodes can add snapshots with any tags, so the servers sign theirs.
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
  /** What a manifest without any signature names. It is not offered for a restore, but a person may still want it. */
  readonly unverified?: readonly SavedVolume[];
}

type Signer = Pick<BackupSecrets, "Seed">;

/** No repository's name begins with `SAVED_PREFIX`, so a signature is never a password. */
const signed = (text: string, { Seed }: Signer): string =>
  `${text}.${createHmac("sha256", Seed).update(text).digest("base64url")}`;

const unsigned = (tag: string): string => tag.split(".", 1).join("");

export async function saveManifest(
  repository: Pick<Repository, "saveStream">,
  signer: Signer,
  saved: readonly SavedVolume[],
): Promise<void> {
  const tags = saved.map((each) =>
    signed(SAVED_PREFIX + Buffer.from(JSON.stringify(each)).toString("base64url"), signer),
  );
  const file = Readable.from([`${JSON.stringify(saved, null, 2)}\n`]);
  await repository.saveStream("manifest.json", file, [OWN_TAG, MANIFEST_TAG, ...tags]);
}

export async function listSnapshots(
  repository: Pick<Repository, "snapshots">,
  signer: Signer,
): Promise<StoredSnapshot[]> {
  const isSigned = (tag: string): boolean => tag.startsWith(SAVED_PREFIX) && tag === signed(unsigned(tag), signer);
  return (await repository.snapshots()).flatMap(({ id, time, tags = [] }) => {
    if (!tags.includes(OWN_TAG)) return [];
    const saved = tags.filter(isSigned).map(unsigned);
    const unverified = tags.filter((tag) => tag.startsWith(SAVED_PREFIX) && tag === unsigned(tag)).flatMap(parseTag);
    return { id, timeMs: Date.parse(time), saved: saved.length > 0 ? saved.flatMap(parseTag) : undefined, unverified };
  });
}

/** One tag that cannot be read must not keep the other backups from being restored. */
function parseTag(tag: string): SavedVolume[] {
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
    .filter((each) => each.Snapshot !== "" && snapshotsOf(each).every((id) => ids.has(id)));
  // A node reports the snapshot's ID, and must not displace another backup by naming that one's.
  const distinct = new Map(all.map((each) => [`${each.BackupID} ${each.ID} ${each.Snapshot}`, each]));
  return [...distinct.values()].sort((a, b) => b.TimeMs - a.TimeMs);
}
