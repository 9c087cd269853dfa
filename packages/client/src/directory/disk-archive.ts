// Writes directories as a tar archive. `tar.create` fails at a file that changes its size, and cannot open a file whose
// name is not UTF-8.
import { isUtf8 } from "node:buffer";
import { createHash } from "node:crypto";
import { constants, type Stats } from "node:fs";
import { type FileHandle, lstat, open, readdir, readlink } from "node:fs/promises";
import * as path from "node:path";

import { joinBytes } from "@steppe/linux";
import type { HeaderData, ReadEntry } from "tar";

const BLOCK_BYTES = 512;
const CHUNK_BYTES = 1024 * 1024;

/**
 * The bytes of a file's name and of a symlink's target, where they are not UTF-8. They travel in the entry's pax
 * comment, and its path has a digest in place of the name.
 */
interface RawNames {
  readonly name?: Buffer | undefined;
  readonly target?: Buffer | undefined;
}

export function rawNamesOf({ extended }: ReadEntry): RawNames {
  const [, name, target] = /^raw:([^:]*):([^:]*)$/.exec(extended?.comment ?? "") ?? [];
  const decode = (text = ""): Buffer | undefined => (text === "" ? undefined : Buffer.from(text, "base64"));
  return { name: decode(name)?.includes("/") ? undefined : decode(name), target: decode(target) };
}

function commentOf({ name, target }: RawNames): string | undefined {
  return name || target ? `raw:${name?.toString("base64") ?? ""}:${target?.toString("base64") ?? ""}` : undefined;
}

/** `trees` are relative to `root`. With `changing`, a file that disappears is left out, one that shrinks is padded. */
export async function* archiveTrees(
  root: string,
  trees: readonly string[],
  { changing }: { changing: boolean },
): AsyncGenerator<Buffer> {
  /** The path in the archive of each file that has hard links, by its inode. */
  const linked = new Map<string, string>();

  async function* archive(file: Buffer, archived: string, name?: Buffer): AsyncGenerator<Buffer> {
    const stats = await lstat(file);
    const { mode, uid, gid, mtime, size } = stats;
    const common = { path: archived, mode: mode & 0o7777, uid, gid, mtime, size: 0 };
    const linkpath = linked.get(inodeOf(stats));
    if (stats.isDirectory()) {
      yield await header({ ...common, type: "Directory" }, { name });
      for (const inner of await readdir(file, "buffer")) yield* archiveInner(file, archived, inner);
    } else if (stats.isSymbolicLink()) {
      const target = await readlink(file, "buffer");
      const raw = { name, target: isPlain(target) ? undefined : target };
      yield await header({ ...common, type: "SymbolicLink", linkpath: archivedName(target) }, raw);
    } else if (linkpath !== undefined) yield await header({ ...common, type: "Link", linkpath }, { name });
    // Sockets, named pipes and devices hold no data.
    else if (stats.isFile()) {
      const handle = await open(file, constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK);
      try {
        if (stats.nlink > 1) linked.set(inodeOf(stats), archived);
        yield await header({ ...common, type: "File", size }, { name });
        yield* content(handle, size, changing);
      } finally {
        await handle.close();
      }
    }
  }

  async function* archiveInner(directory: Buffer, archived: string, name: Buffer): AsyncGenerator<Buffer> {
    try {
      yield* archive(joinBytes(directory, name), `${archived}/${archivedName(name)}`, isPlain(name) ? undefined : name);
    } catch (error) {
      if (!changing || (error as NodeJS.ErrnoException).code !== "ENOENT") throw error;
    }
  }

  for (const tree of trees) yield* archive(Buffer.from(path.join(root, tree)), tree);
  yield Buffer.alloc(2 * BLOCK_BYTES);
}

const inodeOf = ({ dev, ino }: Stats): string => `${dev}:${ino}`;

/** The extractor also misreads a newline in a pax header, and refuses `..` between backslashes. */
const isPlain = (name: Buffer): boolean => isUtf8(name) && !name.includes("\n") && !name.includes("\\");

const archivedName = (name: Buffer): string =>
  isPlain(name) ? name.toString() : createHash("sha256").update(name).digest("hex");

async function header({ mtime, ...data }: HeaderData & { mtime: Date }, raw: RawNames): Promise<Buffer> {
  const tar = await import("tar");
  const block = Buffer.alloc(BLOCK_BYTES);
  const needsPax = new tar.Header({ ...data, mtime }).encode(block);
  const comment = commentOf(raw);
  return needsPax || comment
    ? Buffer.concat([new tar.Pax({ ...data, ...(comment && { comment }) }).encode(), block])
    : block;
}

async function* content(handle: FileHandle, size: number, changing: boolean): AsyncGenerator<Buffer> {
  for (let position = 0; position < size;) {
    const chunk = Buffer.alloc(Math.min(CHUNK_BYTES, size - position));
    const { bytesRead } = await handle.read(chunk, 0, chunk.length, position);
    if (bytesRead === 0 && !changing) throw new Error("a file has shrunk while it was read");
    const length = bytesRead || chunk.length;
    yield chunk.subarray(0, length);
    position += length;
  }
  if (size % BLOCK_BYTES > 0) yield Buffer.alloc(BLOCK_BYTES - (size % BLOCK_BYTES));
}
