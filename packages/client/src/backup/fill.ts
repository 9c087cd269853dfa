import { runChild, surveyDirectory } from "@steppe/linux";
import type { SavedVolume } from "@steppe/structs";

import { errors } from "./errors.js";
import { restorePostgres } from "./postgres.js";
import { withRoom, type Workspace } from "./workspace.js";

/** Makes a directory that no task has mounted equal to a backup, whatever an earlier attempt has left in it. */
export async function fillDirectory(
  workspace: Workspace,
  saved: SavedVolume,
  directory: string,
  readsBack: boolean,
): Promise<void> {
  const { Name: name, Files: savedFiles, FileBytes: savedBytes } = saved;
  const survey = () => surveyDirectory({ directory }, { signal: workspace.signal, syncs: false });
  const room = { purpose: `the restore of ${name}`, bytes: Math.max(0, saved.Bytes - (await survey()).diskBytes) };
  await withRoom(workspace, room, async (signal) => {
    await workspace.restic(`Downloading ${name}`, signal).restoreTree(saved.Snapshot, directory, { readsBack });
    const { files, fileBytes: bytes } = await survey();
    if (saved.Method !== "live" && (files !== savedFiles || bytes !== savedBytes))
      throw errors.restoreDiffers({ name, files, bytes, savedFiles, savedBytes });
    if (saved.PostgresSnapshot !== "") await restorePostgres(workspace, saved, directory, signal);
    await runChild(["sync", "--file-system", directory], { signal });
  });
}
