import { chmod, lchown, mkdir, realpath, rename, symlink } from "node:fs/promises";
import * as path from "node:path";
import { finished, type Readable } from "node:stream";

import { isWithin, joinBytes, joinInside, linuxErrors } from "@steppe/linux";
import type { ReadEntry, Unpack } from "tar";

import { errors } from "../errors/index.js";
import { type AllocationDirectory, exists } from "./allocation-directory.js";
import { archiveTrees, rawNamesOf } from "./disk-archive.js";

/** An entry of the archive that needs more than the extractor does, and where that has put it. */
interface Unfinished {
  readonly file: string;
  readonly entry: ReadEntry;
}

/**
 * Streams the ephemeral disk (`alloc/data` and every task's `local`) as a tar archive. Set `changing` for a running
 * allocation, whose files may shrink or disappear meanwhile. Otherwise such a file fails the whole stream.
 */
export async function* packDisk(
  directory: AllocationDirectory,
  tasks: readonly string[],
  options: { changing: boolean },
): AsyncGenerator<Buffer> {
  const parts: string[] = [];
  for (const part of partsOf(directory, tasks)) if (await exists(part)) parts.push(path.relative(directory.root, part));
  if (parts.length > 0) yield* archiveTrees(directory.root, parts, options);
}

/**
 * Unpacks what `packDisk` sends from another node. The files appear only when the transfer is complete, and a failure
 * leaves none. @throws the stream's error
 */
export function unpackDisk(
  source: Readable,
  directory: AllocationDirectory,
  tasks: readonly string[],
  signal: AbortSignal,
): Promise<void> {
  return directory.receive(source, tasks, (archive, incoming) => unpackInto(archive, incoming, tasks, signal));
}

async function unpackInto(
  source: Readable,
  incoming: AllocationDirectory,
  tasks: readonly string[],
  signal: AbortSignal,
): Promise<void> {
  const tar = await import("tar");
  const wanted = partsOf(incoming, tasks);
  const unfinished: Unfinished[] = [];
  const unpacking = tar.extract({
    cwd: incoming.root,
    strict: true,
    // Only root can preserve the files' owners.
    preserveOwner: process.getuid?.() === 0,
    filter: (name, given) => {
      const [file, entry] = [joinInside(incoming.root, name), given as ReadEntry];
      if (!wanted.some((part) => isWithin(part, file))) return false;
      const isPlainFile = entry.type === "File" && rawNamesOf(entry).name === undefined;
      if (!isPlainFile && !wanted.includes(file)) unfinished.push({ file, entry });
      return entry.type !== "SymbolicLink";
    },
  });
  await extract(source, unpacking, signal);
  // A directory's contents come first, while it still has its temporary name.
  for (const one of unfinished.reverse()) await finish(one);
}

/** Pipes the archive into the extractor. Its "close" event is the only sign that every file has been written. */
function extract(source: Readable, unpacking: Unpack, signal: AbortSignal): Promise<void> {
  return new Promise((resolve, reject) => {
    const fail = (error: Error): void => {
      source.destroy();
      reject(error);
    };
    unpacking.on("close", resolve);
    unpacking.on("error", fail);
    // `finished` also reports a stream that failed before this listener was added.
    finished(source, { writable: false }, (error) => error && fail(error));
    const onAbort = (): void => fail(errors.migrationAborted());
    if (signal.aborted) return onAbort();
    signal.addEventListener("abort", onAbort, { once: true });
    source.pipe(unpacking);
  });
}

/**
 * Gives a directory its mode regardless of the umask, and a file its name. A task's symlinks can point anywhere, so
 * they are created only now, and no file is written through one.
 */
async function finish({ file, entry }: Unfinished): Promise<void> {
  const { type, mode, uid, gid, linkpath = "" } = entry;
  const { name, target } = rawNamesOf(entry);
  const parent = path.dirname(file);
  await mkdir(parent, { recursive: true });
  if ((await realpath(parent)) !== parent) throw linuxErrors.escapesDirectory({ path: entry.path });
  if (type === "SymbolicLink") {
    await symlink(target ?? linkpath, file);
    if (uid !== undefined && gid !== undefined && process.getuid?.() === 0) await lchown(file, uid, gid);
  } else if (type === "Directory" && mode !== undefined) await chmod(file, mode);
  if (name) await rename(file, joinBytes(parent, name));
}

const partsOf = (directory: AllocationDirectory, tasks: readonly string[]): string[] => [
  path.join(directory.shared, "data"),
  ...tasks.map((task) => directory.task(task).local),
];
