import type { KeyObject } from "node:crypto";
import type { Readable } from "node:stream";

import {
  clusterOf,
  hasUnrecordedRecovery,
  ORIGIN_KEY,
  originOf,
  recordClusterIdentity,
  rememberedLogVersions,
  requiredLogVersion,
} from "@steppe/peers";
import type { ServerContext } from "@steppe/server-context";
import { errorMessage, EventLoopSlices, SteppeError, yieldToEventLoop } from "@steppe/shared";
import {
  checkRows,
  packAllocations,
  PACKED_ALLOCATIONS_LOG_VERSION,
  type ReadView,
  restoredBuiltIns,
  restoredImport,
  type RowOf,
  snapshotRows,
  stateHeapBytes,
} from "@steppe/state";

import type { RootKey } from "@steppe/structs";
import type { ArchiveMetadata } from "./archive.js";
import { restoredCSIRows } from "./csi/restored-claims.js";
import { checkFollowerSpace, checkRestoreSpace } from "./disk-space.js";
import { isDrillCopy } from "./drill.js";
import { archiveErrors } from "./errors.js";
import { followerPace } from "./follower-pace.js";
import { heapBudgetBytes, stateJsonBytesMax, swapBytes } from "./heap-budget.js";
import { machineRowsOf, restoredMachineRows } from "./machines.js";
import { openArchive } from "./open-archive.js";
import { type Progress, counted, countedChunks } from "./progress.js";
import { restoredLaunches, savedLaunches } from "./restored-launches.js";
import {
  isOwnSnapshot,
  resealedRootKeys,
  restoredIndex,
  restoredMeta,
  restoredParts,
  type ReplacedTables,
  withLiveKeys,
} from "./restored-rows.js";
import { restoredRunRows, savedRuns } from "./restored-runs.js";
import { restoredVolumeRows, volumeRowsOf } from "./restored-volumes.js";
import { ALLOCATION_PART_BYTES, appendRow, type RowsPart, SavedParts } from "./saved-parts.js";
import { unsealRows, withUnsealedSecrets } from "./sealed-secrets.js";
import { type SnapshotSummary, summarize, type Unreadable } from "./summary.js";
import { wholeLines } from "./whole-lines.js";

const PARTS_PER_DISK_CHECK = 16;
/**
 * An upload's rows are kept while they and the live state fill at most this share of the heap budget. The rest is for
 * the row that is being parsed, and for the state's history. A larger snapshot is parsed again once it is known to fit.
 */
const UPLOAD_HEAP_SHARE = 0.5;

export interface RestoreOptions {
  /** Recovery keys, or keys of the servers that saved the snapshot. */
  readonly keys: readonly KeyObject[];
  /** Restore even if `keys` leave variables unreadable (without any key that is not refused), or the region differs. */
  readonly force: boolean;
  /** Refuse that also without any key. The clients of Nomad and Consul can send neither keys nor `force`. */
  readonly requiresKeys?: boolean;
  /** Restore a copy that runs no jobs, and contacts nobody. */
  readonly isDrill?: boolean;
  readonly progress?: Progress;
}

export interface RestoreResult {
  readonly index: number;
  readonly unreadable: Unreadable;
}

/** What a restore reads of an archive. */
export interface SavedRows {
  readonly metadata: Pick<ArchiveMetadata, "Index" | "Size" | "SealedSecrets">;
  /** Without it, the state is read once more. */
  readonly summary?: SnapshotSummary;
  /** The rows that were parsed for the summary. */
  readonly parts?: SavedParts;
  state(): AsyncIterable<Buffer>;
  /** Rejects unless the disk has room to write all rows once more. */
  checkDisk?(): Promise<void>;
}

/** The servers that are running a restore. A second one at the same time would need a third copy of the state. */
const restoring = new WeakSet<ServerContext["state"]>();
/** The one upload of each server whose rows are kept. It takes no lock, because a stalled client would hold that. */
const uploads = new WeakMap<ServerContext["state"], SavedParts>();

/**
 * Replaces the cluster's state by that of an archive. Runs on the leader.
 *
 * Nothing is proposed until the checksums, the size, the rows and the keys have been checked. The rows then go through
 * the log in parts, and one last entry swaps them in on every server. A failure before that entry leaves the state as
 * it was. If the outcome of that entry is unknown, the error says so.
 */
export async function restoreArchive(
  context: ServerContext,
  source: Readable,
  options: RestoreOptions,
): Promise<RestoreResult> {
  const restoreID = context.random.uuid();
  const { progress = { text: "" } } = options;
  const directory = context.operations.archiveDirectory;
  const roomBytes = heapBudgetBytes() * UPLOAD_HEAP_SHARE - (await liveHeapBytes(context));
  const parts = new SavedParts(restoring.has(context.state) ? 0 : roomBytes);
  uploads.get(context.state)?.discard();
  uploads.set(context.state, parts);
  try {
    const archive = await openArchive(source, {
      directory,
      id: restoreID,
      stateBytesMax: stateJsonBytesMax(),
      summarize: (state, totalBytes) => {
        const chunks = countedChunks(state, progress, { step: "Step 1 of 4, receiving", totalBytes });
        return summarize(chunks, heapBudgetBytes(), parts.add);
      },
    });
    const checkDisk = async (): Promise<void> => {
      await checkRestoreSpace(directory, archive.metadata.Size);
      await checkFollowerSpace(context, archive.metadata.Size);
    };
    const saved = { ...archive, parts, checkDisk };
    return await restoreOpenArchive(context, restoreID, saved, options).finally(() => archive.close());
  } finally {
    parts.discard();
  }
}

/** The same for an archive whose checksums have been checked. */
export async function restoreOpenArchive(
  context: ServerContext,
  restoreID: string,
  archive: SavedRows,
  options: RestoreOptions,
): Promise<RestoreResult> {
  if (restoring.has(context.state)) throw archiveErrors.restoreRunning();
  restoring.add(context.state);
  return await restore(context, restoreID, archive, options).finally(() => restoring.delete(context.state));
}

async function restore(
  context: ServerContext,
  restoreID: string,
  sealed: SavedRows,
  { keys, force, requiresKeys, isDrill = false, progress = { text: "" } }: RestoreOptions,
): Promise<RestoreResult> {
  const { logger, state } = context;
  await requireClusterIdentity(context).catch(interrupted);
  const summary = sealed.summary ?? (await summarize(sealed.state()));
  await sealed.checkDisk?.();
  await checkFits(context, summary.heapBytes + swapBytes(summary.allocations, state.count("allocations")));
  const { rootKeys, unreadable } = resealedRootKeys(context, summary, keys);
  if (unreadable.keys > 0 && keys.length > 0 && !force) throw archiveErrors.keyDoesNotFit({ ...unreadable });
  // The second copy of the state needs the memory.
  state.dropHistory();
  const parts = await parsedParts(context, sealed, progress);
  const archive = await unsealed(context, sealed, parts, rootKeys);
  const firstIndex = restoredIndex(context, summary);
  const saved = await new EventLoopSlices(context.clock).run(readSaved(parts, summary, firstIndex));
  if (saved.index !== archive.metadata.Index)
    throw archiveErrors.archiveInvalid({ reason: `its state has index ${saved.index}, not ${archive.metadata.Index}` });
  checkTarget(context, summary, saved.region, { force, isDrill });
  if (unreadable.keys > 0 && requiresKeys && !force) throw archiveErrors.keyMissing({ ...unreadable });
  logger.warn(`restoring the snapshot of index ${saved.index}`);
  // These are staged last, and take rows from the live state as it is then.
  const replaced = (): Promise<ReplacedTables> => replacedTables(context, summary, saved, { rootKeys, isDrill });
  const staging = { context, restoreID, archive, progress, isDrill };
  let index: number;
  try {
    index = await proposeRows(staging, parts, firstIndex, replaced).catch((error: unknown) => {
      if (!hasCode(error, "olderServer") || keys.length > 0 || !isOwnSnapshot(context, summary)) throw error;
      parts.length = 0;
      return proposeText(staging, summary);
    });
  } catch (error) {
    logger.warn(`the restore of index ${saved.index} ended with an error: ${errorMessage(error)}`);
    if (state.count("restoreParts") > 0) abandon(context, restoreID);
    throw error;
  }
  logger.warn(`the state of index ${saved.index} was restored at index ${index}`);
  return { index, unreadable };
}

type SavedTables = ReturnType<typeof readSaved> extends Generator<unknown, infer Tables> ? Tables : never;

async function replacedTables(
  context: ServerContext,
  summary: SnapshotSummary,
  saved: SavedTables,
  { rootKeys, isDrill }: { readonly rootKeys: RootKey[]; readonly isDrill: boolean },
): Promise<ReplacedTables> {
  const { state, clock } = context;
  // The original's authority does not sign that of a drill, so neither cluster trusts the other's certificates.
  const machines = isDrill ? { ...saved.machines, machineAuthority: [] } : saved.machines;
  const machineRows = await restoredMachineRows(context, machines, rootKeys);
  const isOwn = isOwnSnapshot(context, summary);
  const { volumes, claims } = restoredCSIRows(state, saved.csi, isOwn);
  const meta = restoredMeta(context, summary, saved.builtIns, isDrill);
  const volumeRows = restoredVolumeRows(state, saved.volumes, isOwn);
  const encrypted = [
    ...volumeRows.backupSettings,
    ...volumes.map((volume) => volume.Encrypted),
    ...machineRows.machineAuthority,
  ];
  return {
    ...machineRows,
    ...volumeRows,
    // An older table would undo a promotion, and a copy for a drill would take the place of its original.
    regions: [...state.scan("regions")],
    imports: saved.imports,
    rootKeys: withLiveKeys(state, rootKeys, encrypted),
    meta,
    csiVolumes: volumes,
    csiClaims: claims,
    // These record which alerts have been sent, and so which ends are still to be sent.
    problems: isOwn ? [...state.scan("problems")] : saved.problems,
    periodicLaunches: restoredLaunches(isOwn ? state : undefined, saved.launches, clock.nowMs()),
    added: isOwn ? restoredRunRows(state, saved.runs) : [],
  };
}

/** Refuses a restore that was probably sent to the wrong cluster. */
function checkTarget(
  context: ServerContext,
  summary: SnapshotSummary,
  savedRegion: string | undefined,
  { force, isDrill }: Pick<RestoreOptions, "force" | "isDrill">,
): void {
  const { state, config } = context;
  const isOwn = isOwnSnapshot(context, summary);
  const hasContent = (["jobs", "variables", "regions"] as const).some((table) => state.count(table) > 0);
  if (isDrill && (isOwn || (hasContent && !isDrillCopy(state)))) throw archiveErrors.drillNeedsNewCluster();
  const isForeign = savedRegion !== undefined && savedRegion !== config.region && !isOwn;
  if (isForeign && hasContent && !force) throw archiveErrors.otherRegion({ saved: savedRegion, region: config.region });
}

/** The rows that were kept during the upload, or else those of a second pass. */
async function parsedParts({ state }: ServerContext, archive: SavedRows, progress: Progress): Promise<RowsPart[]> {
  const pass = { step: "Step 2 of 4, checking", totalBytes: archive.metadata.Size };
  progress.text = pass.step;
  const kept = archive.parts?.take();
  uploads.get(state)?.discard();
  if (kept) return kept;
  const parts: RowsPart[] = [];
  await snapshotRows(countedChunks(archive.state(), progress, pass), (batch) => {
    for (const row of batch) appendRow(parts, row);
    return yieldToEventLoop();
  });
  return parts;
}

/** Checks the rows, and returns those that the restore does not take as they are. */
function* readSaved(parts: readonly RowsPart[], { indexes }: SnapshotSummary, firstIndex: number) {
  const view = yield* checkRows(parts, indexes);
  return {
    index: view.index,
    imports: yield* restoredImports(view, firstIndex),
    builtIns: restoredBuiltIns(view, firstIndex),
    machines: machineRowsOf(view),
    csi: { volumes: [...view.scan("csiVolumes")], claims: [...view.scan("csiClaims")] },
    volumes: volumeRowsOf(view),
    problems: [...view.scan("problems")],
    launches: yield* savedLaunches(view),
    runs: yield* savedRuns(view),
    region: regionOf(view),
  };
}

/** An archive does not name its region, but its table of regions does, and so does each job. */
function regionOf(view: ReadView): string | undefined {
  const [job] = view.scan("jobs");
  const servers = rememberedLogVersions(view);
  return [...view.scan("regions")].find(({ Servers }) => Servers.some(({ ID }) => ID in servers))?.Name ?? job?.Region;
}

/**
 * A restore keeps the servers' own cluster ID, which a new leader writes only after a moment. The restore's last entry
 * would delete an ID that was written meanwhile.
 */
async function requireClusterIdentity(context: ServerContext): Promise<void> {
  if (hasUnrecordedRecovery(context)) throw archiveErrors.recoveryUnrecorded();
  if (clusterOf(context.state) === "") await recordClusterIdentity(context, context.members.self().cluster, undefined);
}

/** Unseals the secrets in `parts`, and returns the archive with the same secrets in its text. */
async function unsealed(
  { keyring, random, clock }: ServerContext,
  archive: SavedRows,
  parts: readonly RowsPart[],
  rootKeys: readonly RootKey[],
): Promise<SavedRows> {
  if (archive.metadata.SealedSecrets !== true) return archive;
  const [savedKeys, salt] = [keyring.withRootKeys(rootKeys), random.uuid()];
  await new EventLoopSlices(clock).run(unsealRows(parts, savedKeys, salt));
  return { ...archive, state: () => withUnsealedSecrets(archive.state(), savedKeys, salt) };
}

function* restoredImports(saved: ReadView, index: number): Generator<void, RowOf<"imports">[]> {
  const records: RowOf<"imports">[] = [];
  for (const record of saved.scan("imports")) if (records.push(restoredImport(saved, record, index)) % 256 === 0) yield;
  return records;
}

const liveHeapBytes = ({ state, clock }: ServerContext): Promise<number> =>
  new EventLoopSlices(clock).run(stateHeapBytes(state.snapshotView()));

/** Every server holds the live state and the snapshot at once. One that ran out of heap would do so at every start. */
async function checkFits(context: ServerContext, neededBytes: number): Promise<void> {
  const { members, raft, config } = context;
  const liveBytes = await liveHeapBytes(context);
  const peers = new Set(raft.configuration().map(({ id }) => id));
  const servers = [
    { name: config.name, heapBudgetBytes: heapBudgetBytes() },
    ...members.members().filter(({ id }) => peers.has(id)),
  ];
  const inMiB = (bytes: number): number => Math.round(bytes / 2 ** 20);
  for (const { name, heapBudgetBytes: budget = Infinity } of servers) {
    if (liveBytes + neededBytes <= budget) continue;
    const sizes = { neededMiB: inMiB(neededBytes), liveMiB: inMiB(liveBytes), budgetMiB: inMiB(budget) };
    throw archiveErrors.restoreTooLarge({ ...sizes, server: name });
  }
}

interface Staging {
  readonly context: ServerContext;
  readonly restoreID: string;
  readonly archive: SavedRows;
  readonly progress: Progress;
  readonly isDrill: boolean;
}

const hasCode = (error: unknown, ...codes: string[]): boolean =>
  error instanceof SteppeError && codes.includes(error.code);

/** Staged rows change nothing, so it does not matter whether the last of them were committed. */
function interrupted(error: unknown): never {
  throw hasCode(error, "noLeader", "unknownOutcome", "stopped") ? archiveErrors.restoreInterrupted() : error;
}

function interruptedAtEnd(error: unknown): never {
  if (hasCode(error, "unknownOutcome", "stopped")) throw archiveErrors.restoreUnconfirmed();
  interrupted(error);
}

/** Proposes the parts, and returns their number if the last entry may follow. */
async function stage<Part>(
  { context, archive, progress }: Staging,
  source: AsyncIterable<Part>,
  lengthOf: (part: Part) => number,
  propose: (part: Part, number: number) => Promise<unknown>,
): Promise<number> {
  const waitForFollowers = followerPace(context);
  const pass = { step: "Step 3 of 4, replicating", totalBytes: archive.metadata.Size };
  let parts = 0;
  for await (const part of counted(source, lengthOf, progress, pass)) {
    await propose(part, parts++).catch(interrupted);
    await waitForFollowers();
    // The staged rows stay on the disk until the restored rows have been written beside them.
    if (parts % PARTS_PER_DISK_CHECK === 0) await archive.checkDisk?.();
  }
  if (progress.signal?.aborted === true) throw archiveErrors.archiveCanceled();
  progress.text = "Step 4 of 4, replacing the state";
  return parts;
}

async function proposeRows(
  staging: Staging,
  saved: RowsPart[],
  index: number,
  replaced: () => Promise<ReplacedTables>,
): Promise<number> {
  const { context, restoreID } = staging;
  const canPack = requiredLogVersion(context.state) >= PACKED_ALLOCATIONS_LOG_VERSION;
  const parts = await stage(
    staging,
    restoredParts(saved, replaced, index, staging.isDrill),
    (part) => part.textLength,
    ({ table, rows, textLength }, number) => {
      // Packing can lengthen a single large row, which has to fit into a frame.
      const isPacked = canPack && table === "allocations" && textLength < 2 * ALLOCATION_PART_BYTES;
      return context.propose("restoreStageRows", {
        restoreID,
        number,
        table,
        ...(isPacked ? packAllocations(rows) : { rows }),
      });
    },
  );
  return (await context.propose("restoreCommit", { restoreID, parts, index }).catch(interruptedAtEnd)).result.index;
}

/** Restores with the commands that older servers know, during an upgrade. Their staged text is one more copy. */
async function proposeText(staging: Staging, summary: SnapshotSummary): Promise<number> {
  const { context, restoreID, archive } = staging;
  await checkFits(context, summary.heapBytes + archive.metadata.Size);
  const parts = await stage(
    staging,
    wholeLines(archive.state()),
    (lines) => lines.length,
    (lines, number) => context.propose("restoreStage", { restoreID, number, lines }),
  );
  const { index } = await context.propose("restoreSnapshot", { restoreID, parts }).catch(interruptedAtEnd);
  // See `restoredAt`.
  await context.propose("metaSet", { key: ORIGIN_KEY, value: originOf(context.state) });
  return index;
}

function abandon({ propose, logger }: ServerContext, restoreID: string): void {
  propose("restoreAbandon", { restoreID }).catch((error: unknown) => {
    // `AbandonedRestores` or the next restore deletes them.
    logger.warn(`cannot delete the parts of a failed restore yet: ${errorMessage(error)}`);
  });
}

/** Whether this server is writing a restore to the log. */
export const isRestoring = (state: ServerContext["state"]): boolean => restoring.has(state);
