// Relates the directories of a container to the storage that outlasts it.
import type { Dirent } from "node:fs";
import { opendir, stat } from "node:fs/promises";
import { posix } from "node:path";

import { descriptorPath, isWithin, mountAt, openDirectoryInside, readMountTable } from "@steppe/linux";
import { nameIndex, nodeVolume, SCRATCH_DIRECTORY, volumeName } from "@steppe/structs";

import type { TaskContext } from "../hook.js";
import { PRODUCTS, type Server } from "./servers.js";

const ENTRIES_MAX = 1000;
const SURVEY_DIRECTORIES_MAX = 100;

export interface Volume {
  /** A path of the node, or the name of a volume of the engine. */
  readonly source: string;
  readonly target: string;
  readonly isHostVolume: boolean;
}

/** A data directory, as a path within a volume. This is a stored format. */
export interface Place {
  readonly product: string;
  readonly source: string;
  readonly path: string;
  /** See `Server`. */
  readonly log?: string | undefined;
  readonly port?: string | undefined;
  /** The snapshot that one of several Redis servers has named as its own, or "" if it saves none. */
  readonly ownSnapshot?: string | undefined;
  /** The snapshot with the data, while a Redis that may have started without it can write newer ones. */
  readonly snapshot?: string | undefined;
  /** A hash of the definition of the task that has used it last. */
  readonly definition?: string;
  /** The allocation, the start and the job's JobModifyIndex whose server has used it last, if one was seen. */
  readonly user?: { readonly allocation: string; readonly startedAt: string; readonly jobIndex: number };
}

export interface LocatedServer extends Server {
  /** Undefined outside the volumes. */
  readonly place: Place | undefined;
  /** Its files end with the container, and nothing says that they should. */
  readonly isUnkept: boolean;
  /** It runs in a place like /tmp, although the service has a named volume. */
  readonly isScratchBesideVolume: boolean;
}

interface MountSettings {
  readonly volumes?: string[];
  readonly mount?: { type?: string; source?: string; target?: string; readonly?: boolean }[];
}

/** What the task can write to, and a release keeps. */
export function volumesOf({ allocation, group, task, node, environment }: TaskContext): Volume[] {
  const volumes: Volume[] = [];
  const add = (source: string, target: string, isHostVolume = false): unknown =>
    volumes.push({ source, target: posix.resolve("/", target), isHostVolume });
  for (const { Volume: name, Destination, ReadOnly } of task.VolumeMounts ?? []) {
    const request = group.Volumes?.[name];
    const path = request && nodeVolume(node, volumeName(request, nameIndex(allocation)))?.Path;
    if (!ReadOnly) add(path ?? name, environment.interpolate(Destination), path !== undefined);
  }
  const settings = environment.interpolateValue(task.Config ?? {}) as MountSettings;
  for (const [source = "", target = "", options = ""] of (settings.volumes ?? []).map((bind) => bind.split(":")))
    if (!options.split(",").includes("ro") && !source.endsWith(".sock")) add(source, target);
  for (const { type, source, target = "", readonly } of settings.mount ?? [])
    if (source && !readonly && (type === "volume" || source.startsWith("/"))) add(source, target);
  return volumes;
}

/** Undefined if the container has exited. */
export async function locate(
  pid: number,
  server: Server,
  volumes: readonly Volume[],
): Promise<LocatedServer | undefined> {
  const { product, directory, log, port } = server;
  const mount = mountAt(await readMountTable(pid), directory);
  if (mount === undefined) return undefined;
  const above = volumes.filter(({ target }) => isWithin(target, directory));
  const volume =
    above.sort((a, b) => b.target.length - a.target.length)[0] ?? (await linkedVolume(pid, mount.point, volumes));
  const place = volume && { product, source: volume.source, path: posix.relative(volume.target, directory), log, port };
  const isScratch = SCRATCH_DIRECTORY.test(directory);
  const hasVolumeInside = volumes.some(({ target }) => isWithin(directory, target));
  const isOutside = !place && !hasVolumeInside && mount.type !== "tmpfs";
  const isScratchBesideVolume = isOutside && isScratch && volumes.some(({ isHostVolume }) => isHostVolume);
  return { ...server, place, isUnkept: isOutside && !isScratch, isScratchBesideVolume };
}

/** If a volume's target is a link in the image, the engine mounts it where that leads. */
async function linkedVolume(pid: number, point: string, volumes: readonly Volume[]): Promise<Volume | undefined> {
  if (point === "/") return undefined;
  const { dev, ino } = await stat(`/proc/${pid}/root${point}`);
  for (const volume of volumes.filter(({ source }) => source.startsWith("/"))) {
    const own = await stat(volume.source).catch(() => undefined);
    if (own?.dev === dev && own.ino === ino) return { ...volume, target: point };
  }
  return undefined;
}

const isDataOf = (product: string, entries: readonly Dirent[]): boolean =>
  entries.some(({ name }) => PRODUCTS[product]?.entry.test(name));

/** `target` is where the container has the place's volume. Only there can a volume of the engine be read. */
export const hasData = async (pid: number, { product, source, path }: Place, target: string): Promise<boolean> =>
  source.startsWith("/")
    ? isDataOf(product, await entriesOf(source, path))
    : await hasFiles(pid, { product, directory: posix.join(target, path) });

export const hasFiles = async (pid: number, { product, directory }: Omit<Server, "pid">): Promise<boolean> =>
  isDataOf(product, await firstEntries(`/proc/${pid}/root${directory}`).catch(() => []));

/** The data directories near the top of a volume in which this node has seen no server, as after a restore. */
export async function survey(source: string): Promise<Place[]> {
  const [places, paths]: [Place[], string[]] = [[], [""]];
  for (const path of paths) {
    const entries = await entriesOf(source, path);
    for (const product of Object.keys(PRODUCTS)) if (isDataOf(product, entries)) places.push({ product, source, path });
    const inner = entries.filter((each) => each.isDirectory()).slice(0, SURVEY_DIRECTORIES_MAX - paths.length);
    paths.push(...inner.map(({ name }) => posix.join(path, name)));
  }
  return places;
}

/** Empty for a directory that is missing, or to which a link leads out of `root`. */
async function entriesOf(root: string, path: string): Promise<Dirent[]> {
  const handle = await openDirectoryInside(root, `${root}/${path}`).catch(() => undefined);
  if (handle === undefined) return [];
  return await firstEntries(descriptorPath(handle)).finally(() => handle.close());
}

export async function firstEntries(directory: string): Promise<Dirent[]> {
  const entries: Dirent[] = [];
  for await (const entry of await opendir(directory)) if (entries.push(entry) === ENTRIES_MAX) break;
  return entries;
}
