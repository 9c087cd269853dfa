import { chmod, lchown, mkdir, realpath, rename, symlink } from "node:fs/promises";
import * as path from "node:path";
import { addAbortSignal, type Readable } from "node:stream";

import { isWithin, joinBytes, joinInside, linuxErrors } from "@steppe/linux";
import type { ReadEntry } from "tar";

import { errors } from "../errors/index.js";
import { type AllocationDirectory, exists } from "./allocation-directory.js";
import { archiveTrees, rawNamesOf } from "./disk-archive.js";

/** The umask and the extractor remove the other bits of a file's mode. */
const USUAL_MODE_BITS = 0o755;

/** An entry of the archive that needs more than the extractor does, and where that has put it. */
interface Unfinished {
  readonly file: string;
  readonly entry: ReadEntry;
  /** The extractor changes that of the entry. */
  readonly mode: number | undefined;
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
  const modes = new Map<string, number>();
  const filter = (name: string, entry: ReadEntry): boolean => {
    const file = joinInside(incoming.root, name);
    if (!wanted.some((part) => isWithin(part, file))) return false;
    const { type, mode = 0 } = entry;
    if (type === "File" && (mode & ~USUAL_MODE_BITS) !== 0) modes.set(file, mode);
    const isPlainFile = type === "File" && rawNamesOf(entry).name === undefined;
    if (!isPlainFile && !wanted.includes(file)) unfinished.push({ file, entry, mode: entry.mode });
    return type !== "SymbolicLink";
  };
  // Only root can preserve the files' owners.
  const preserveOwner = process.getuid?.() === 0;
  try {
    const input = addAbortSignal(signal, source);
    await tar.extract({ input, cwd: incoming.root, strict: true, preserveOwner, filter });
  } catch (error) {
    source.destroy();
    throw signal.aborted ? errors.migrationAborted() : error;
  }
  // No symlink exists yet that `chmod` could follow.
  for (const [file, mode] of modes) await chmod(file, mode);
  // A directory's contents come first, while it still has its temporary name.
  for (const one of unfinished.reverse()) await finish(one);
}

/**
 * Gives a directory its mode regardless of the umask, and a file its name. A task's symlinks can point anywhere, so
 * they are created only now, and no file is written through one.
 */
async function finish({ file, entry, mode }: Unfinished): Promise<void> {
  const { type, uid, gid, linkpath = "" } = entry;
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
