import { createReadStream } from "node:fs";
import { mkdir, realpath, rm, symlink } from "node:fs/promises";
import * as path from "node:path";

import { isWithin, linuxErrors } from "@steppe/linux";
import type { EntryData, ParseEvent } from "tar";

import { damagedHeader, entryError, notTar, SPECIAL_TYPES, truncated, unsupportedType } from "./tar-errors.js";

const CHUNK_BYTES = 1024 * 1024;
const BLOCK_BYTES = 512;
const REPLACEMENT_CHARACTER = "\uFFFD";

export interface TarContents {
  readonly file: string;
  files: number;
  hasSparseFiles: boolean;
  /** The first entry that leads out of the directory. */
  escaping?: string;
  /** About the first entry that the library would skip or refuse for its type. */
  unsupported?: Error;
  /** The target of each symlink that no later entry replaces, by the symlink's path. */
  readonly symlinks: Map<string, string>;
}

const leadsOut = (entry: string): boolean => path.normalize(entry).split("/")[0] === "..";

const nameOf = (entry: string): string => path.relative("/", `/${entry}`);

export async function inspectTar(file: string): Promise<TarContents> {
  const found: TarContents = { file, files: 0, hasSparseFiles: false, symlinks: new Map() };
  const undecodable = new Set<string>();
  for await (const { path: entry, type, linkpath = "", ignore } of entriesOf(file)) {
    // A volume header is the archive's label, and no file.
    if (type === "TapeVolumeHeader") continue;
    found.hasSparseFiles ||= type === "SparseFile";
    if (ignore || type in SPECIAL_TYPES) found.unsupported ??= unsupportedType({ path: entry, type });
    found.files++;
    if (type !== "Link" && undecodable.has(entry))
      throw new Error(`two entries would get the name ${entry}, because their names are not UTF-8: rename them`);
    if (entry.includes(REPLACEMENT_CHARACTER)) undecodable.add(entry);
    // A hard link to a symlink is another symlink with the same target.
    const target =
      type === "Link" ? found.symlinks.get(nameOf(linkpath)) : type === "SymbolicLink" ? linkpath : undefined;
    const link = target === undefined ? linkpath : path.join(path.dirname(entry), target);
    const absolute = path.isAbsolute(entry) || path.isAbsolute(linkpath);
    if (absolute || leadsOut(entry) || leadsOut(link)) found.escaping ??= entry;
    if (target === undefined) found.symlinks.delete(nameOf(entry));
    else found.symlinks.set(nameOf(entry), target);
  }
  return found;
}

/**
 * The library's own list leaves out the entries whose type it does not know, and accepts an archive without its end
 * marker. GNU tar, BusyBox, Python, Go, Git and npm all write that marker, and only it shows that no entry is missing.
 */
async function* entriesOf(file: string): AsyncGenerator<EntryData> {
  const { Parser } = await import("tar");
  const onwarn = (code: string, message: string): void => {
    if (code === "TAR_ENTRY_INVALID") throw new Error(message);
  };
  const parser = new Parser({ onwarn });
  let previous: string | undefined;
  const next = (): ParseEvent | undefined => {
    try {
      return parser.next();
    } catch (error) {
      const isFirstBlock = parser.offset <= BLOCK_BYTES && (error as NodeJS.ErrnoException).code === "TAR_BAD_ARCHIVE";
      throw isFirstBlock ? notTar(error) : damagedHeader(previous, error);
    }
  };
  for await (const chunk of createReadStream(file, { highWaterMark: CHUNK_BYTES })) {
    parser.push(chunk as Buffer);
    for (let event = next(); event; event = next()) {
      if (event.type === "end") return;
      if (event.type !== "entry") continue;
      previous = event.entry.path;
      yield event.entry;
    }
  }
  throw parser.offset === 0 ? notTar() : truncated();
}

/** Returns whether the library is to extract the entry. */
export function prepareEntry(entry: EntryData, { symlinks }: TarContents): boolean {
  const { type, path: name, linkpath = "" } = entry;
  if (type === "SymbolicLink") return false;
  // GNU tar stores a file that it is given twice as a hard link to itself.
  if (type === "Link" && (nameOf(linkpath) === nameOf(name) || symlinks.has(nameOf(name)))) return false;
  // The library would take the start of `c:name` for a drive letter.
  entry.path = `./${name}`;
  if (type === "Link") entry.linkpath = `./${linkpath}`;
  return true;
}

/**
 * The library refuses a symlink to another one, as in `lib.so -> lib.so.1 -> lib.so.1.2`. So the symlinks are created
 * here, after all files. @throws `escapesDirectory`
 */
export async function createSymlinks(directory: string, symlinks: ReadonlyMap<string, string>): Promise<void> {
  const root = await realpath(directory);
  for (const name of symlinks.keys()) {
    for (let parent = path.dirname(name); parent !== "."; parent = path.dirname(parent))
      if (symlinks.has(parent))
        throw new Error(`the entry ${name} is below the symbolic link ${parent}: pack it under its real name`);
  }
  for (const [name, target] of symlinks) {
    const file = path.join(root, name);
    try {
      await mkdir(path.dirname(file), { recursive: true });
      await rm(file, { force: true });
      await symlink(target, file);
    } catch (error) {
      throw entryError(error, { path: name, type: "SymbolicLink" });
    }
  }
  // After another symlink, `..` can lead further up than the text suggests.
  for (const [name, target] of symlinks) {
    const parts = target.split("/");
    const upward = [root, path.dirname(name), ...parts.slice(0, parts.lastIndexOf("..") + 1)].join("/");
    const resolved = await realpath(upward).catch(() => root);
    if (!isWithin(root, resolved)) throw linuxErrors.escapesDirectory({ path: name });
  }
}
