// Saves a node's volumes, each as it was at one instant unless its method is `live`.
import { randomUUID } from "node:crypto";
import { mkdir } from "node:fs/promises";
import * as path from "node:path";

import { copyAtOneInstant, diskSpace, runChild, type Survey, surveyDirectory, type Tree } from "@steppe/linux";
import { errorMessage, must, SteppeError } from "@steppe/shared";
import type { BackupWorkResult, VolumeCopy, VolumeToSave } from "@steppe/structs";

import { lacksRoom } from "../directory/spare-room.js";
import { errors } from "./errors.js";
import type { Pauses } from "./pauses.js";
import { checkRoomForLog, findPostgres, savePostgres } from "./postgres.js";
import { withRoom, type Workspace } from "./workspace.js";
import type { Writer } from "./writers.js";

/** Below the volumes' directory, so that a file system with reflinks need not copy any data. */
export const COPIES_DIRECTORY = ".backup";

export interface Source extends VolumeToSave, Tree {
  readonly name: string;
  readonly writers: () => Writer[];
  readonly postgres?: Awaited<ReturnType<typeof savePostgres>>;
  readonly note?: string;
  readonly hostname?: string | undefined;
}

type Copies = BackupWorkResult["Copies"];

/**
 * Databases come first, so that the files to which their rows refer are in the backup: PostgreSQL, then the volumes
 * that are busy, then the rest. One volume's failure does not keep the others from being saved.
 */
export async function saveVolumes(
  workspace: Workspace,
  pauses: Pauses,
  all: readonly Source[],
): Promise<BackupWorkResult> {
  const result: BackupWorkResult = { Copies: {}, Errors: [] };
  const attempt = (sources: readonly Source[], work: () => Promise<unknown>): Promise<unknown> =>
    work().catch((error: unknown) => {
      const isGeneral = workspace.signal.aborted || (error instanceof SteppeError && error.code === "storeSilent");
      if (isGeneral) throw error;
      result.Errors.push(`${namesOf(sources)}: ${errorMessage(error)}`);
    });
  const sources: Source[] = [];
  for (const source of all) await attempt([source], async () => sources.push(await withPostgres(workspace, source)));
  const groups: { group: Source[]; before: Survey[] }[] = [];
  for (const group of groupsOf(sources))
    await attempt(group, async () => groups.push({ group, before: await survey(workspace, group, true) }));
  const rank = ({ group, before }: (typeof groups)[number]): number => (isBusy(before) && !isLive(group) ? 0 : 1);
  for (const { group, before } of groups.sort((a, b) => rank(a) - rank(b)))
    await attempt(group, async () => {
      const copies = await saveInPlace(workspace, group, before);
      Object.assign(result.Copies, copies ?? (await saveWithPause(workspace, pauses, group, before)));
    });
  return result;
}

const namesOf = (sources: readonly Source[]): string => sources.map(({ name }) => name).join(", ");
const isBusy = (surveys: readonly Survey[]): boolean => surveys.some((each) => each.isBusy);
const isLive = (group: readonly Source[]): boolean => group.every(({ Method }) => Method === "live");
const tagsOf = ({ name }: Source): string[] => ["steppe", `volume=${name.replaceAll(",", "_")}`];

/** Saves the database, if there is one, and leaves the volume's other files. */
async function withPostgres(workspace: Workspace, source: Source): Promise<Source> {
  const { Method, directory, name } = source;
  if (Method !== "auto" && Method !== "postgres") return source;
  const writers = source.writers().filter(({ handle }) => handle !== undefined);
  const server = await findPostgres(directory, writers, workspace.signal);
  if (!server && Method === "postgres" && writers.length > 0) throw errors.noPostgres();
  try {
    if (server) checkRoomForLog((await diskSpace(directory)).bytes, workspace.minFreeMB);
    const postgres = server && (await savePostgres(workspace, server, name, tagsOf(source)));
    return postgres ? { ...source, postgres, without: postgres.path } : source;
  } catch (error) {
    if (Method === "postgres" || !(error instanceof SteppeError) || error.code !== "baseBackupFailed") throw error;
    return { ...source, note: error.message };
  }
}

/** Volumes that one allocation writes to belong together, as a database's tables and its log do. */
function groupsOf(sources: readonly Source[]): Source[][] {
  const usersOf = (source: Source): string[] =>
    source.Method === "live" ? [] : source.writers().map(({ runner }) => runner.id);
  let groups: { sources: Source[]; users: string[] }[] = [];
  for (const source of sources) {
    const own = { sources: [source], users: usersOf(source) };
    const related = [...groups.filter(({ users }) => users.some((id) => own.users.includes(id))), own];
    const merged = { sources: related.flatMap((each) => each.sources), users: related.flatMap(({ users }) => users) };
    groups = [...groups.filter((group) => !related.includes(group)), merged];
  }
  return groups.map((group) => group.sources);
}

async function survey({ signal, report }: Workspace, group: readonly Source[], syncs: boolean): Promise<Survey[]> {
  report(`Listing the files of ${namesOf(group)}`);
  const surveys: Survey[] = [];
  for (const source of group) surveys.push(await surveyDirectory(source, { signal, syncs }));
  return surveys;
}

/** Resolves with undefined if the files are busy, or have changed during the upload. */
async function saveInPlace(
  workspace: Workspace,
  group: readonly Source[],
  before: readonly Survey[],
): Promise<Copies | undefined> {
  if (isLive(group)) return await upload(workspace, group, before, { Method: "live", PauseMs: 0, rereads: false });
  const isStopped = group.some(({ Method }) => Method === "stopped");
  // Nothing is left of a volume that is PostgreSQL's data directory as a whole.
  const hasFiles = group.some(({ without }) => without !== "");
  if (hasFiles && isBusy(before) && !isStopped) return undefined;
  const copies = await upload(workspace, group, before, { Method: "unchanged", PauseMs: 0, rereads: isStopped });
  const after = hasFiles ? await survey(workspace, group, false) : before;
  if (after.every(({ fingerprint }, at) => fingerprint === before[at]?.fingerprint)) return copies;
  if (isStopped) throw errors.changedWhileStopped();
  return undefined;
}

async function saveWithPause(
  workspace: Workspace,
  pauses: Pauses,
  group: readonly Source[],
  before: readonly Survey[],
): Promise<Copies> {
  const target = path.join(workspace.volumesDirectory, COPIES_DIRECTORY, randomUUID());
  const limitMs = Math.max(...group.map(({ MaxPauseMs }) => MaxPauseMs));
  const room = { purpose: "a consistent copy", bytes: before.reduce((sum, { diskBytes }) => sum + diskBytes, 0) };
  let PauseMs = 0;
  const whilePaused = async (work: () => Promise<void>): Promise<void> => {
    PauseMs = await pauses.run(() => group.flatMap((source) => source.writers()), limitMs, work);
  };
  try {
    workspace.report(`Copying ${namesOf(group)}`);
    await withRoom(workspace, room, async (signal) => {
      await mkdir(target, { recursive: true, mode: 0o700 });
      await copyAtOneInstant({ trees: group, target, root: workspace.root, whilePaused, signal });
    }).catch((error: unknown) => {
      const reason = [...group.flatMap(({ note }) => note ?? []), errorMessage(error)].join("; ");
      throw (lacksRoom(error) ? errors.noRoomForCopy : errors.copyFailed)({ reason });
    });
    const copied = group.map((source, at) => ({ ...source, directory: path.join(target, `${at}`) }));
    const surveys = await survey(workspace, copied, false);
    return await upload(workspace, copied, surveys, { Method: "pause", PauseMs, rereads: true });
  } finally {
    await removeCopies(target);
  }
}

export const removeCopies = (directory: string): Promise<unknown> =>
  runChild(["rm", "-rf", "--one-file-system", "--", directory], { signal: new AbortController().signal });

async function upload(
  workspace: Workspace,
  group: readonly Source[],
  surveys: readonly Survey[],
  { Method, PauseMs, rereads }: Pick<VolumeCopy, "Method" | "PauseMs"> & { readonly rereads: boolean },
): Promise<Copies> {
  const copies: Copies = {};
  for (const [at, source] of group.entries()) {
    const { files, fileBytes, diskBytes } = must(surveys[at], "each volume has a survey");
    const { postgres } = source;
    copies[source.ID] = {
      Snapshot: await workspace.restic(`Uploading ${source.name}`).saveTree(source, tagsOf(source), { rereads }),
      Method: postgres ? "postgres" : Method,
      Files: files,
      FileBytes: fileBytes,
      Bytes: diskBytes + (postgres?.bytes ?? 0),
      PauseMs,
      PostgresPath: postgres?.path ?? "",
      PostgresSnapshot: postgres?.snapshot ?? "",
      Note: source.note ?? "",
      ...(source.hostname && { Hostname: source.hostname }),
    };
  }
  return copies;
}
