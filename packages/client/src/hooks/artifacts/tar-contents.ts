import { createReadStream } from "node:fs";
import { mkdir, realpath, rm, symlink } from "node:fs/promises";
import * as path from "node:path";

import { isWithin, linuxErrors } from "@steppe/linux";
import type { EntryData } from "tar";

const CHUNK_BYTES = 1024 * 1024;

export interface TarContents {
  readonly file: string;
  files: number;
  hasSparseFiles: boolean;
  /** The first entry that leads out of the directory. */
  escaping?: string;
  /** The first entry that the library would skip. */
  skipped?: string;
  /** The target of each symlink that no later entry replaces, by the symlink's path. */
  readonly symlinks: Map<string, string>;
}

const leadsOut = (entry: string): boolean => path.normalize(entry).split("/")[0] === "..";

export async function inspectTar(file: string): Promise<TarContents> {
  const found: TarContents = { file, files: 0, hasSparseFiles: false, symlinks: new Map() };
  for await (const { path: entry, type, linkpath = "", ignore } of entriesOf(file)) {
    // A volume header is the archive's label, and no file.
    if (type === "TapeVolumeHeader") continue;
    found.hasSparseFiles ||= type === "SparseFile";
    if (ignore) found.skipped ??= entry;
    found.files++;
    const link = type === "SymbolicLink" ? path.join(path.dirname(entry), linkpath) : linkpath;
    const absolute = path.isAbsolute(entry) || path.isAbsolute(linkpath);
    if (absolute || leadsOut(entry) || leadsOut(link)) found.escaping ??= entry;
    const name = path.relative("/", `/${entry}`);
    if (type === "SymbolicLink") found.symlinks.set(name, linkpath);
    else found.symlinks.delete(name);
  }
  return found;
}

/** The library's own list leaves out the entries whose type it does not know. */
async function* entriesOf(file: string): AsyncGenerator<EntryData> {
  const { Parser } = await import("tar");
  const parser = new Parser();
  for await (const chunk of createReadStream(file, { highWaterMark: CHUNK_BYTES })) {
    parser.push(chunk as Buffer);
    for (let event = parser.next(); event; event = parser.next()) if (event.type === "entry") yield event.entry;
  }
}

/**
 * The library refuses a symlink to another one, as in `lib.so -> lib.so.1 -> lib.so.1.2`. So the symlinks are created
 * here, after all files. @throws `escapesDirectory`
 */
export async function createSymlinks(directory: string, symlinks: ReadonlyMap<string, string>): Promise<void> {
  const root = await realpath(directory);
  for (const name of symlinks.keys()) {
    for (let parent = path.dirname(name); parent !== "."; parent = path.dirname(parent))
      if (symlinks.has(parent)) throw new Error(`the entry ${name} is below the symbolic link ${parent}`);
  }
  for (const [name, target] of symlinks) {
    const file = path.join(root, name);
    await mkdir(path.dirname(file), { recursive: true });
    await rm(file, { force: true });
    await symlink(target, file);
  }
  // After another symlink, `..` can lead further up than the text suggests.
  for (const [name, target] of symlinks) {
    const parts = target.split("/");
    const upward = [root, path.dirname(name), ...parts.slice(0, parts.lastIndexOf("..") + 1)].join("/");
    const resolved = await realpath(upward).catch(() => root);
    if (!isWithin(root, resolved)) throw linuxErrors.escapesDirectory({ path: name });
  }
}
