// The steps that write to a repository.
import { neededRootKeys } from "@steppe/access";
import { expiredSnapshots, listSnapshots, OWN_TAG, savedVolumesIn, saveManifest, STATE_FILE } from "@steppe/backup";
import { fingerprintOf, originOf } from "@steppe/peers";
import type { Repository } from "@steppe/server-context";
import { errorMessage, isDiskFull, must, mutexesOf, SteppeError } from "@steppe/shared";
import { decode, isUnresponsiveNode, type SavedVolume, SavedVolumeSchema, STATE_SET } from "@steppe/structs";

import { errors } from "./errors.js";
import type { StepResult } from "./operation.js";
import { areBackupsSuspended, backupSecretsOf, backupSettingsOf, backupStorageOf, openRepository } from "./settings.js";
import { runTask, type StepRun, waitUntilClear } from "./step-run.js";
import { backupSetsIn, firstIdOf, isCurrentVolume, nodeNameOf, volumeBackupOf, volumeSets } from "./volume-sets.js";

const WEEK_MS = 7 * 86_400_000;
/** So all stored data is read in two months. */
const CHECK_PARTS = 8;
const SEAL_WAIT_MS = 30_000;
const SMALL_BYTES = 1024 * 1024;

/** A directory that is not mounted, or a bucket that was emptied, must not get a new repository unnoticed. */
async function prepareRepository({ context, row, signal, report }: StepRun): Promise<Repository> {
  report("Opening the repository");
  const repository = openRepository(context, row.Namespace, signal);
  // Two creations at once could leave a repository with the key of one and the configuration of the other.
  await mutexesOf(context.state).run(`repository ${row.Namespace}`, async () => {
    if (await repository.unlock()) return;
    const isNew = backupSetsIn(context.state, row.Namespace).every(({ Saved }) => Saved.length === 0);
    if (!isNew || !(await openRepository(context, STATE_SET.Namespace, signal).unlock())) throw errors.repositoryGone();
    await repository.create();
  });
  return repository;
}

const savedBy = (
  { context, row: { Namespace, Name, Operation } }: StepRun,
  fields: Partial<SavedVolume>,
): SavedVolume =>
  decode(SavedVolumeSchema, {
    ...fields,
    BackupID: Operation.ID,
    SetName: Name,
    NamespaceIndex: context.state.get("namespaces", Namespace)?.CreateIndex,
    TimeMs: Operation.StartMs,
  });

export async function saveClusterState(run: StepRun): Promise<StepResult> {
  try {
    return await uploadState(run);
  } catch (error) {
    // A failure of restic is a `SteppeError`, and may mean the repository's disk.
    const isOwnDisk = isDiskFull(error) && !(error instanceof SteppeError);
    throw isOwnDisk ? errors.leaderDiskFull({ server: run.context.config.name }, error) : error;
  }
}

async function uploadState(run: StepRun): Promise<StepResult> {
  const { context, signal } = run;
  const repository = await prepareRepository(run);
  const recipient = fingerprintOf(must(backupSettingsOf(context.state), "a set has settings").PublicKey);
  await waitUntilClear(run, SEAL_WAIT_MS, () =>
    neededRootKeys(context.state).every(({ Wrapped }) => Object.hasOwn(Wrapped, recipient))
      ? undefined
      : errors.keysNotSealed(),
  );
  run.report("Uploading the cluster's state");
  const { stream, sizeBytes: Bytes } = await backupStorageOf(context).archiveState(signal);
  const Snapshot = await repository.saveStream(STATE_FILE, stream, [OWN_TAG]).finally(() => stream.destroy());
  const { Name } = STATE_SET;
  const Saved = savedBy(run, { Snapshot, Name, FirstID: originOf(context.state), Method: "snapshot", Bytes });
  const Transfers = [{ SourceID: "", TargetID: "", Name, Saved }];
  const { images } = backupStorageOf(context);
  if (!images || context.state.count("images") === 0) return { Transfers };
  run.report("Uploading the stored images");
  return { Transfers, Errors: await images.save(Snapshot, signal) };
}

/** `method` replaces that of each volume. A node that fails does not keep the others from saving theirs. */
export async function saveVolumes(
  run: StepRun,
  method?: "live" | "stopped",
): Promise<Required<Pick<StepResult, "Transfers" | "Errors">>> {
  const { state } = run.context;
  const { Transfers } = run.row.Operation;
  if (method !== "stopped") await prepareRepository(run);
  const saved = new Map<string, SavedVolume>();
  const Errors: string[] = [];
  const volumes = Transfers.flatMap(({ SourceID }) => state.get("hostVolumes", SourceID) ?? []);
  for (const [nodeID, own] of Map.groupBy(volumes, ({ NodeID }) => NodeID)) {
    try {
      const node = state.get("nodes", nodeID);
      if (!node || (isUnresponsiveNode(node) && !method)) throw errors.nodeSilent({ node: nodeNameOf(state, nodeID) });
      const Volumes = own.map((volume) => ({
        ID: volume.ID,
        ...volumeBackupOf(volume),
        ...(method && { Method: method }),
      }));
      const result = await runTask(run, nodeID, { Kind: "save", Volumes });
      for (const volume of own) {
        const { ID, Name } = volume;
        const NodeIDs = [...(volume.FormerNodeIDs ?? []), nodeID];
        // A volume that is being deleted has lost files meanwhile.
        const now = state.get("hostVolumes", ID);
        const copy = now && isCurrentVolume(now) && result.Copies[ID];
        if (copy) saved.set(ID, savedBy(run, { ...copy, ID, Name, NodeIDs, FirstID: firstIdOf(volume) }));
      }
      for (const error of result.Errors) Errors.push(error);
    } catch (error) {
      run.signal.throwIfAborted();
      Errors.push(errorMessage(error));
    }
  }
  return { Transfers: Transfers.map((each) => ({ ...each, Saved: saved.get(each.SourceID) ?? null })), Errors };
}

/** Writes the manifest, with which the snapshots become a backup. */
export async function recordBackup({ context, row, signal, report }: StepRun): Promise<StepResult> {
  const { Transfers, Request } = row.Operation;
  const existing = new Set(volumeSets(context.state).flatMap(({ volumes }) => volumes.map(firstIdOf)));
  const earlier = backupSetsIn(context.state, row.Namespace)
    .flatMap(({ Saved }) => Saved)
    .sort((a, b) => b.TimeMs - a.TimeMs);
  const isCompared = row.Namespace !== STATE_SET.Namespace && !Request?.AcceptSmaller;
  const saved = Transfers.flatMap(({ Saved: now }) => {
    if (!now) return [];
    const last =
      [...row.Saved, ...earlier].find(({ FirstID }) => FirstID === now.FirstID) ??
      earlier.find(({ Name, FirstID }) => Name === now.Name && !existing.has(FirstID));
    return { ...now, ShrunkFromBytes: last && isCompared ? shrunkFromBytes(last, now) : 0 };
  });
  if (saved.length === 0) return {};
  report("Recording the backup");
  await saveManifest(openRepository(context, row.Namespace, signal), backupSecretsOf(context), saved);
  const others = row.Saved.filter(
    ({ FirstID }) => existing.has(FirstID) && saved.every((each) => each.FirstID !== FirstID),
  );
  return { Saved: [...saved, ...others] };
}

/** The size before, if a volume is empty, has lost nine tenths, or was created anew and is smaller. Otherwise 0. */
export function shrunkFromBytes(last: SavedVolume, now: SavedVolume): number {
  const before = last.ShrunkFromBytes || last.Bytes;
  if (last.ShrunkFromBytes > 0 || last.FirstID !== now.FirstID) return now.Bytes < before ? before : 0;
  // The files of PostgreSQL include a log, which its own tool leaves out.
  const isComparable = before > SMALL_BYTES && (now.Method !== "postgres" || last.Method === "postgres");
  return now.Bytes + now.Files === 0 || (isComparable && now.Bytes < before / 10) ? before : 0;
}

/** Reads the next part of the stored data each week. On request, and while it is damaged, it reads all. */
export async function checkRepository(run: StepRun): Promise<StepResult> {
  const { context, row } = run;
  const repository = openRepository(context, row.Namespace, run.signal);
  const { TimeMs = 0, NextPart = 0, Damage: known = "" } = row.Check ?? {};
  const nowMs = Math.round(context.clock.nowMs());
  const stored = savedVolumesIn(await listSnapshots(repository, backupSecretsOf(context)));
  const lost = volumeSets(context.state)
    .flatMap((set) => (set.row.Namespace === row.Namespace ? set.row.Saved : []))
    .find(({ Name, TimeMs: savedMs }) => !stored.some((each) => each.Name === Name && each.TimeMs >= savedMs));
  const readsAll = row.Operation.Request !== null || known !== "";
  if (!readsAll && !lost && Math.abs(nowMs - TimeMs) < WEEK_MS) return {};
  run.report("Reading the stored data");
  const Damage = lost
    ? `the last backup of ${lost.Name} is gone`
    : await repository.check(readsAll ? "1/1" : `${NextPart + 1}/${CHECK_PARTS}`);
  return { Check: { TimeMs: nowMs, NextPart: (NextPart + 1) % CHECK_PARTS, Damage } };
}

export async function expireBackups(run: StepRun): Promise<StepResult> {
  const { context, row, signal } = run;
  if (row.Check?.Damage || areBackupsSuspended(context.state)) return {};
  const { Schedule } = must(backupSettingsOf(context.state), "a set has settings");
  const snapshots = await listSnapshots(openRepository(context, row.Namespace, signal), backupSecretsOf(context));
  const expired = expiredSnapshots(snapshots, Schedule, context.clock.nowMs());
  if (expired.length === 0) return {};
  const repository = await prepareRepository(run);
  run.report("Deleting expired backups");
  await repository.forget(expired);
  const { images } = backupStorageOf(context);
  if (images && row.Namespace === STATE_SET.Namespace) await images.expire(context.clock.nowMs(), signal);
  return {};
}
