import { closeSync, constants, fstatSync, lstatSync, openSync, readFileSync, realpathSync, type Stats } from "node:fs";
import { type FileHandle, mkdir, open, readlink, realpath, rename, rm } from "node:fs/promises";
import * as path from "node:path";

import { errors } from "./errors.js";
import type { TaskOwner } from "./ownership.js";

/** Whether a whole path is that of a directory or leads below it. It looks at no links. */
export const isWithin = (directory: string, file: string): boolean =>
  file === directory || file.startsWith(directory + path.sep);

/** The path below `directory`; throws `escapesDirectory` for one that leads out of it. */
export function insideOf(directory: string, relative: string): string {
  const target = path.resolve(directory, `./${relative}`);
  if (!isWithin(directory, target)) throw errors.escapesDirectory({ path: relative });
  return target;
}

/**
 * A task may put links into its directories at any time: what the agent reads and writes for it stays inside of the allocation's.
 * @throws `escapesDirectory`
 */
export async function assertReallyInside(root: string, file: string): Promise<void> {
  const [realRoot, real] = await Promise.all([realpath(root), realpath(file)]);
  if (!real.startsWith(realRoot + path.sep)) throw errors.escapesDirectory({ path: file });
}

/** The same for a path that need not be there yet: what is there of it counts. A link to what is not there leads out. */
export function assertLeadsInside(root: string, file: string): void {
  let existing = file;
  while (!isThere(existing) && path.dirname(existing) !== existing) existing = path.dirname(existing);
  const realRoot = realpathSync(root);
  let real: string | undefined;
  try {
    real = realpathSync(existing);
  } catch {
    // It leads nowhere, or in a circle.
  }
  if (real === undefined || !isWithin(realRoot, real)) throw errors.escapesDirectory({ path: file });
}

/** A path of the job, below one of its directories, that no link leads out of. @throws `escapesDirectory` */
export function leadingInside(directory: string, relative: string): string {
  const file = insideOf(directory, relative);
  assertLeadsInside(directory, file);
  return file;
}

function isThere(file: string): boolean {
  try {
    return lstatSync(file, { throwIfNoEntry: false }) !== undefined;
  } catch {
    return false;
  }
}

/** The path of what is open: it stays that file or directory, whatever a task puts in its place. */
export const pathOf = ({ fd }: { readonly fd: number }): string => `/proc/self/fd/${fd}`;

/** Opens a directory itself, and not where a link in its place leads. @throws `replacedByTask` */
export async function openDirectory(directory: string): Promise<FileHandle> {
  try {
    return await open(directory, constants.O_RDONLY | constants.O_DIRECTORY | constants.O_NOFOLLOW);
  } catch (error) {
    throw replaced(error, directory);
  }
}

/** Opens a plain file itself, and neither what a link leads to nor a pipe, which would hold a thread. @throws `replacedByTask` */
export async function openPlainFile(file: string, flags: number): Promise<FileHandle> {
  let handle: FileHandle;
  try {
    handle = await open(file, flags | constants.O_NOFOLLOW | constants.O_NONBLOCK, 0o644);
  } catch (error) {
    throw replaced(error, file);
  }
  if ((await handle.stat()).isFile()) return handle;
  await handle.close();
  throw errors.replacedByTask({ path: path.basename(file) });
}

/** Opening a named pipe without `O_NONBLOCK` waits for a writer, and holds the thread until then. */
const READ_WITHOUT_WAITING = constants.O_RDONLY | constants.O_NONBLOCK | constants.O_NOCTTY;

/**
 * Opens a file that a job names and a task can replace. Unlike `openPlainFile` it follows links.
 * @throws `notRegularFile`, `fileTooLarge`
 */
export async function openRegularFile(file: string, bytesMax = Infinity): Promise<FileHandle> {
  const handle = await open(file, READ_WITHOUT_WAITING);
  try {
    checkRegular(file, await handle.stat(), bytesMax);
    return handle;
  } catch (error) {
    await handle.close();
    throw error;
  }
}

/** @throws what `openRegularFile` does */
export async function readRegularFile(file: string, bytesMax: number): Promise<Buffer> {
  const handle = await openRegularFile(file, bytesMax);
  return await handle.readFile().finally(() => handle.close());
}

/** For template functions, which cannot wait. @throws what `openRegularFile` does */
export function readRegularFileSync(file: string, bytesMax: number): Buffer {
  const descriptor = openSync(file, READ_WITHOUT_WAITING);
  try {
    checkRegular(file, fstatSync(descriptor), bytesMax);
    return readFileSync(descriptor);
  } finally {
    closeSync(descriptor);
  }
}

function checkRegular(file: string, stats: Stats, bytesMax: number): void {
  if (!stats.isFile()) throw errors.notRegularFile({ path: path.basename(file) });
  if (stats.size > bytesMax) throw errors.fileTooLarge({ path: path.basename(file), bytesMax });
}

/** What the kernel says of links, pipes without a reader, and files or directories where the other is wanted. */
const REPLACED = ["ELOOP", "ENXIO", "ENOTDIR", "EISDIR"];

const replaced = (error: unknown, file: string): unknown =>
  REPLACED.includes((error as NodeJS.ErrnoException).code ?? "")
    ? errors.replacedByTask({ path: path.basename(file) }, error)
    : error;

/** Opens a task's log for what is added to it, and makes it where it is missing. @throws `replacedByTask` */
export async function openLog(file: string): Promise<FileHandle> {
  const directory = await openDirectory(path.dirname(file));
  try {
    const flags = constants.O_WRONLY | constants.O_APPEND | constants.O_CREAT;
    return await openPlainFile(path.join(pathOf(directory), path.basename(file)), flags);
  } finally {
    await directory.close();
  }
}

export interface TaskFile {
  /** The allocation's directory: links may lead to all of it, and no further. */
  readonly root: string;
  readonly path: string;
  readonly content: string | Uint8Array;
  readonly mode: number;
  readonly owner?: TaskOwner | undefined;
}

/** Writes a file for a task, whole or not at all: it may read at any moment. @throws `escapesDirectory` */
export async function writeTaskFile({ root, path: file, content, mode, owner }: TaskFile): Promise<void> {
  assertLeadsInside(root, path.dirname(file));
  await mkdir(path.dirname(file), { recursive: true });
  const directory = await open(path.dirname(file), constants.O_RDONLY | constants.O_DIRECTORY);
  try {
    const [realRoot, real] = await Promise.all([realpath(root), readlink(pathOf(directory))]);
    if (!real.startsWith(realRoot + path.sep)) throw errors.escapesDirectory({ path: file });
    const target = path.join(pathOf(directory), path.basename(file));
    const temporary = path.join(pathOf(directory), `.${path.basename(file)}.unfinished`);
    await rm(temporary, { force: true });
    const handle = await open(temporary, "wx", 0o600);
    try {
      await handle.writeFile(content);
      await handle.chmod(mode);
      if (owner) await handle.chown(owner.uid, owner.gid);
    } finally {
      await handle.close();
    }
    await rename(temporary, target);
  } finally {
    await directory.close();
  }
}
