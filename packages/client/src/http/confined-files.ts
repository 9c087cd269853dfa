import { type BigIntStats, constants } from "node:fs";
import { type FileHandle, lstat, open, readdir, readlink, realpath } from "node:fs/promises";
import * as path from "node:path";

import { isWithin } from "@steppe/linux";

import { errors } from "../errors/index.js";

/** A file in the responses of `ls` and `stat`. */
export interface FileInfo {
  Name: string;
  IsDir: boolean;
  Size: number;
  /** As Go prints it: `drwxrwxrwx`, `-rw-r--r--`. */
  FileMode: string;
  /** RFC 3339, to the nanosecond. */
  ModTime: string;
  /** Empty in the response of `ls`. */
  ContentType: string;
}

/** How many bytes are read to detect a file's content type. */
const SNIFF_BYTES = 512;

/**
 * Gives API clients access to the files of one allocation. A task can create and swap symlinks at any moment, so a file
 * is opened first, and then its real path is read from the kernel and checked.
 */
export class ConfinedFiles {
  readonly #root: string;

  constructor(root: string) {
    this.#root = root;
  }

  async list(relative: string): Promise<FileInfo[]> {
    const handle = await this.#open(relative);
    try {
      if (!(await handle.stat()).isDirectory()) throw errors.notADirectory({ path: relative });
      const directory = `/proc/self/fd/${handle.fd}`;
      const names = (await readdir(directory)).sort();
      const infos = await Promise.all(
        names.map(async (name) => {
          const stats = await lstat(`${directory}/${name}`, { bigint: true }).catch(() => undefined);
          return stats && fileInfo(name, stats, "");
        }),
      );
      // Skip entries that were deleted meanwhile.
      return infos.filter((info) => info !== undefined);
    } finally {
      await handle.close();
    }
  }

  async stat(relative: string): Promise<FileInfo> {
    const handle = await this.#open(relative);
    try {
      const stats = await handle.stat({ bigint: true });
      return fileInfo(
        path.basename(path.resolve(this.#root, `./${relative}`)),
        stats,
        await contentType(handle, stats, relative),
      );
    } finally {
      await handle.close();
    }
  }

  /** Opens a regular file. The caller closes it. */
  async file(relative: string): Promise<FileHandle> {
    const handle = await this.#open(relative);
    const stats = await handle.stat();
    if (stats.isFile()) return handle;
    await handle.close();
    throw stats.isDirectory() ? errors.isADirectory({ path: relative }) : errors.notAFile({ path: relative });
  }

  async #open(relative: string): Promise<FileHandle> {
    if (relative.includes("\0")) throw errors.pathEscapes();
    const target = path.resolve(this.#root, `./${relative}`);
    if (!isWithin(this.#root, target)) throw errors.pathEscapes();
    let handle: FileHandle;
    try {
      // O_NONBLOCK, so that a named pipe without a writer does not block a thread.
      handle = await open(target, constants.O_RDONLY | constants.O_NONBLOCK);
    } catch (error) {
      throw openError(error, relative);
    }
    try {
      this.#check(await realpath(this.#root), await readlink(`/proc/self/fd/${handle.fd}`));
      return handle;
    } catch (error) {
      await handle.close();
      throw error;
    }
  }

  #check(root: string, opened: string): void {
    if (!isWithin(root, opened)) throw errors.pathEscapes();
    const [, directory] = opened.slice(root.length + 1).split(path.sep);
    if (directory === "secrets" || directory === "private") throw errors.secretFile();
  }
}

function openError(error: unknown, relative: string): unknown {
  const { code } = error as NodeJS.ErrnoException;
  if (code === "ENOENT" || code === "ENOTDIR") return errors.noSuchFile({ path: relative }, error);
  if (code === "ENXIO") return errors.notAFile({ path: relative }, error);
  return error;
}

function fileInfo(name: string, stats: BigIntStats, type: string): FileInfo {
  return {
    Name: name,
    IsDir: stats.isDirectory(),
    Size: Number(stats.size),
    FileMode: goFileMode(Number(stats.mode)),
    ModTime: rfc3339(stats.mtimeNs),
    ContentType: type,
  };
}

/**
 * Formats a mode like Go's `fs.FileMode`: type, set-id and sticky letters (a dash if there are none), then permissions.
 */
function goFileMode(mode: number): string {
  const kinds: Record<number, string> = {
    [constants.S_IFDIR]: "d",
    [constants.S_IFLNK]: "L",
    [constants.S_IFBLK]: "D",
    [constants.S_IFIFO]: "p",
    [constants.S_IFSOCK]: "S",
    [constants.S_IFCHR]: "Dc",
  };
  let letters = kinds[mode & constants.S_IFMT] ?? "";
  if (mode & 0o4000) letters += "u";
  if (mode & 0o2000) letters += "g";
  if (mode & 0o1000) letters += "t";
  const permissions = [..."rwxrwxrwx"].map((letter, bit) => (mode & (0o400 >> bit) ? letter : "-"));
  return (letters === "" ? "-" : letters) + permissions.join("");
}

function rfc3339(ns: bigint): string {
  const seconds = ns / 1_000_000_000n;
  const fraction = (ns % 1_000_000_000n).toString().padStart(9, "0").replace(/0+$/, "");
  const date = new Date(Number(seconds) * 1000).toISOString().slice(0, 19);
  return `${date}${fraction === "" ? "" : `.${fraction}`}Z`;
}

const TYPES: Readonly<Record<string, string>> = {
  ".css": "text/css; charset=utf-8",
  ".gif": "image/gif",
  ".htm": "text/html; charset=utf-8",
  ".html": "text/html; charset=utf-8",
  ".jpeg": "image/jpeg",
  ".jpg": "image/jpeg",
  ".js": "text/javascript; charset=utf-8",
  ".json": "application/json",
  ".pdf": "application/pdf",
  ".png": "image/png",
  ".svg": "image/svg+xml",
  ".wasm": "application/wasm",
  ".xml": "text/xml; charset=utf-8",
};

/** Detects the content type from the extension, or else from whether the first bytes are text. */
async function contentType(handle: FileHandle, stats: BigIntStats, name: string): Promise<string> {
  const known = TYPES[path.extname(name).toLowerCase()];
  if (!stats.isFile()) return "application/octet-stream";
  if (known !== undefined) return known;
  const { bytesRead, buffer } = await handle.read(Buffer.alloc(SNIFF_BYTES), 0, SNIFF_BYTES, 0);
  for (const byte of buffer.subarray(0, bytesRead)) {
    if (byte < 0x09 || byte === 0x0b || (byte > 0x0d && byte < 0x20 && byte !== 0x1b))
      return "application/octet-stream";
  }
  return "text/plain; charset=utf-8";
}
