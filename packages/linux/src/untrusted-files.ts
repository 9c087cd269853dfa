import { closeSync, constants, fstatSync, lstatSync, openSync, readFileSync, realpathSync, type Stats } from "node:fs";
import {
  type FileHandle,
  mkdir,
  open,
  readdir,
  readlink,
  realpath,
  rename,
  rm,
  rmdir,
  symlink,
  unlink,
} from "node:fs/promises";
import * as path from "node:path";

import { errors } from "./errors.js";
import type { TaskOwner } from "./ownership.js";

/** Whether an absolute path is the directory or lies below it. Compares text only, and ignores symlinks. */
export const isWithin = (directory: string, file: string): boolean =>
  file === directory || file.startsWith(directory + path.sep);

/** Resolves a path below `directory`, ignoring symlinks. @throws `escapesDirectory` */
export function joinInside(directory: string, relative: string): string {
  const target = path.resolve(directory, `./${relative}`);
  if (!isWithin(directory, target)) throw errors.escapesDirectory({ path: relative });
  return target;
}

/**
 * Checks that an existing file is below `root` after resolving symlinks, which a task can create at any time. @throws
 * `escapesDirectory`
 */
export async function assertRealPathInside(root: string, file: string): Promise<void> {
  const [realRoot, real] = await Promise.all([realpath(root), realpath(file)]);
  if (!real.startsWith(realRoot + path.sep)) throw errors.escapesDirectory({ path: file });
}

/** Like `assertRealPathInside`, but checks the longest part of the path that exists. A dangling symlink is rejected. */
export function assertResolvesInside(root: string, file: string): void {
  let existing = file;
  while (!exists(existing) && path.dirname(existing) !== existing) existing = path.dirname(existing);
  const realRoot = realpathSync(root);
  let real: string | undefined;
  try {
    real = realpathSync(existing);
  } catch {
    // The symlink is dangling or forms a loop.
  }
  if (real === undefined || !isWithin(realRoot, real)) throw errors.escapesDirectory({ path: file });
}

/** Resolves a path from a job below `directory`, and checks that no symlink leads out. @throws `escapesDirectory` */
export function resolveInside(directory: string, relative: string): string {
  const file = joinInside(directory, relative);
  assertResolvesInside(directory, file);
  return file;
}

function exists(file: string): boolean {
  try {
    return lstatSync(file, { throwIfNoEntry: false }) !== undefined;
  } catch {
    return false;
  }
}

/** A path that keeps referring to an open file or directory, even if a task replaces the original path. */
export const descriptorPath = ({ fd }: { readonly fd: number }): string => `/proc/self/fd/${fd}`;

/** Opens a directory without following a symlink in its place. @throws `replacedByTask` */
export async function openDirectory(directory: string): Promise<FileHandle> {
  try {
    return await open(directory, constants.O_RDONLY | constants.O_DIRECTORY | constants.O_NOFOLLOW);
  } catch (error) {
    throw replaced(error, directory);
  }
}

/** Like `openDirectory`, and checks that no symlink above it has led out of `root`. @throws `escapesDirectory` */
export async function openDirectoryInside(root: string, directory: string): Promise<FileHandle> {
  const realRoot = await realpath(root);
  const handle = await openDirectory(directory);
  if (isWithin(realRoot, await readlink(descriptorPath(handle)))) return handle;
  await handle.close();
  throw errors.escapesDirectory({ path: directory });
}

/**
 * Opens a directory below `root`, and creates what is missing of it. Each part is checked after it is opened, so a
 * running task cannot lead the agent out with a symlink. @throws `escapesDirectory`
 */
export async function makeDirectoryInside(root: string, directory: string): Promise<FileHandle> {
  assertResolvesInside(root, directory);
  const realRoot = await realpath(root);
  let current = await openDirectory(realRoot);
  for (const name of path.relative(root, directory).split(path.sep).filter(Boolean)) {
    const parent = current;
    try {
      const next = path.join(descriptorPath(parent), name);
      await mkdir(next).catch((error: NodeJS.ErrnoException) => {
        if (error.code !== "EEXIST") throw error;
      });
      current = await open(next, constants.O_RDONLY | constants.O_DIRECTORY);
    } catch (error) {
      const { message } = error as Error;
      throw Object.assign(error as Error, { message: message.replace(/'\/proc\/self\/fd\/.*'/, `'${directory}'`) });
    } finally {
      await parent.close();
    }
    if (isWithin(realRoot, await readlink(descriptorPath(current)))) continue;
    await current.close();
    throw errors.escapesDirectory({ path: directory });
  }
  return current;
}

/** Puts a symlink below that folder of `root`, in the place of a file or link. @throws `escapesDirectory` */
export async function makeLinkInside(root: string, folder: string, file: string, target: string): Promise<void> {
  const directory = await makeDirectoryInside(root, path.dirname(file));
  try {
    if (!isWithin(path.join(await realpath(root), folder), await readlink(descriptorPath(directory))))
      throw errors.escapesDirectory({ path: file });
    const link = path.join(descriptorPath(directory), path.basename(file));
    await rm(link, { force: true });
    await symlink(target, link);
  } finally {
    await directory.close();
  }
}

/** Removes the contents of an open directory. Unlike `rm`, it follows no symlink that a task swaps in meanwhile. */
export async function emptyDirectory(directory: FileHandle): Promise<void> {
  // A task may have made it read-only.
  await directory.chmod((await directory.stat()).mode | 0o700);
  for (const entry of await readdir(descriptorPath(directory), { withFileTypes: true })) {
    const file = path.join(descriptorPath(directory), entry.name);
    if (entry.isDirectory()) {
      const inner = await openDirectory(file);
      await emptyDirectory(inner).finally(() => inner.close());
    }
    await (entry.isDirectory() ? rmdir(file) : unlink(file)).catch((error: NodeJS.ErrnoException) => {
      if (error.code !== "ENOENT") throw error;
    });
  }
}

/** Opens a regular file. Rejects a symlink, and a named pipe, which would block a thread. @throws `replacedByTask` */
export async function openFileNoFollow(file: string, flags: number): Promise<FileHandle> {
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
const READ_NONBLOCKING = constants.O_RDONLY | constants.O_NONBLOCK | constants.O_NOCTTY;

/** Opens a file that a job names and a task can replace. Follows symlinks. @throws `notRegularFile`, `fileTooLarge` */
export async function openRegularFile(file: string, bytesMax = Infinity): Promise<FileHandle> {
  const handle = await open(file, READ_NONBLOCKING);
  try {
    checkRegular(file, await handle.stat(), bytesMax);
    return handle;
  } catch (error) {
    await handle.close();
    throw error;
  }
}

/** @throws the same as `openRegularFile` */
export async function readRegularFile(file: string, bytesMax: number): Promise<Buffer> {
  const handle = await openRegularFile(file, bytesMax);
  return await handle.readFile().finally(() => handle.close());
}

/** For template functions, which are synchronous. @throws the same as `openRegularFile` */
export function readRegularFileSync(file: string, bytesMax: number): Buffer {
  const descriptor = openSync(file, READ_NONBLOCKING);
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

/** The error codes for a symlink, a pipe without a reader, a file instead of a directory, and the reverse. */
const REPLACED = ["ELOOP", "ENXIO", "ENOTDIR", "EISDIR"];

const replaced = (error: unknown, file: string): unknown =>
  REPLACED.includes((error as NodeJS.ErrnoException).code ?? "")
    ? errors.replacedByTask({ path: path.basename(file) }, error)
    : error;

/** Opens a task's log file for appending, and creates it if it is missing. @throws `replacedByTask` */
export async function openLog(file: string): Promise<FileHandle> {
  const directory = await openDirectory(path.dirname(file));
  try {
    const flags = constants.O_WRONLY | constants.O_APPEND | constants.O_CREAT;
    return await openFileNoFollow(path.join(descriptorPath(directory), path.basename(file)), flags);
  } finally {
    await directory.close();
  }
}

export interface TaskFile {
  /** The allocation's directory. Symlinks may point anywhere inside it, but not outside. */
  readonly root: string;
  readonly path: string;
  readonly content: string | Uint8Array;
  readonly mode: number;
  readonly owner?: TaskOwner | undefined;
  /** Keeps the inode of an existing file, because a bind mount does not follow a rename. This is not atomic. */
  readonly inPlace?: boolean;
  /** The file must survive a power cut, because nothing writes it again after a boot. */
  readonly isDurable?: boolean;
}

/** Writes a file for a task atomically, because the task may read it at any moment. @throws `escapesDirectory` */
export async function writeTaskFile(file: TaskFile): Promise<void> {
  const { root, content, mode, owner } = file;
  const directory = await makeDirectoryInside(root, path.dirname(file.path));
  try {
    if ((await realpath(root)) === (await readlink(descriptorPath(directory))))
      throw errors.escapesDirectory({ path: file.path });
    const target = path.join(descriptorPath(directory), path.basename(file.path));
    if (file.inPlace && (await overwrite(target, file))) return;
    const temporary = path.join(descriptorPath(directory), `.${path.basename(file.path)}.unfinished`);
    await rm(temporary, { force: true });
    const handle = await open(temporary, "wx", 0o600);
    try {
      await handle.writeFile(content);
      await handle.chmod(mode);
      if (owner) await handle.chown(owner.uid, owner.gid);
      if (file.isDurable) await handle.sync();
    } finally {
      await handle.close();
    }
    await rename(temporary, target);
    if (file.isDurable) await directory.sync();
  } finally {
    await directory.close();
  }
}

/** Returns false unless the target is a regular file without other names. */
async function overwrite(target: string, { content, mode, owner, isDurable }: TaskFile): Promise<boolean> {
  const found = await openFileNoFollow(target, constants.O_RDONLY).catch(() => undefined);
  if (!found) return false;
  try {
    if ((await found.stat()).nlink !== 1) return false;
    // An agent that is not root cannot write to its own read-only file.
    await found.chmod(mode | 0o200);
    if (owner) await found.chown(owner.uid, owner.gid);
    const writer = await open(descriptorPath(found), constants.O_WRONLY);
    try {
      // Truncating comes last, so that a reader never finds the file empty.
      await writer.writeFile(content);
      await writer.truncate(Buffer.byteLength(content));
    } finally {
      await writer.close();
    }
    await found.chmod(mode);
    if (isDurable) await found.sync();
    return true;
  } finally {
    await found.close();
  }
}
