// Reads the cluster's state from its repository, for a command that has no cluster.
import type { Writable } from "node:stream";

import { listSnapshots, repositoryOf, savedVolumesIn, STATE_FILE } from "@steppe/backup";
import { Restic } from "@steppe/linux";
import { defineErrors } from "@steppe/shared";
import { type BackupSecrets, type SavedVolume, STATE_SET } from "@steppe/structs";

const errors = defineErrors({
  noSavedState: { message: "the repository has no backup of a cluster's state. If it has moved, give -repository" },
  unknownSavedState: { message: 'the state has no backup "{id}". It has:\n{list}' },
});

/** The newest backup, or the one with this ID. */
export async function findSavedState(
  secrets: BackupSecrets,
  id: string | undefined,
  signal: AbortSignal,
): Promise<{ saved: SavedVolume; download: (output: Writable) => Promise<void> }> {
  const repository = new Restic(repositoryOf(secrets, STATE_SET.Namespace), { signal });
  const all = savedVolumesIn(await listSnapshots(repository, secrets));
  if (all.length === 0) throw errors.noSavedState();
  const saved = all.find(({ BackupID }) => id === undefined || BackupID === id);
  if (saved) return { saved, download: (output) => repository.restoreStream(saved.Snapshot, STATE_FILE, output) };
  const list = all.map(({ BackupID, TimeMs }) => `  ${BackupID}  ${new Date(TimeMs).toISOString()}`).join("\n");
  throw errors.unknownSavedState({ id: String(id), list });
}
