import { lchown, lstat, mkdir, readdir, rm, symlink } from "node:fs/promises";
import * as path from "node:path";
import { finished, type Readable } from "node:stream";

import { joinInside, isWithin } from "@steppe/linux";
import type { Unpack } from "tar";

import { errors } from "../errors/index.js";
import { AllocationDirectory, exists } from "./allocation-directory.js";

/** The staging directory for a migrated disk, so that the disk is adopted either completely or not at all. */
const INCOMING = ".incoming";

const END_OF_ARCHIVE = Buffer.alloc(1024);

interface Link {
  readonly path: string;
  readonly target: string;
  readonly owner: { readonly uid: number; readonly gid: number } | undefined;
}

/**
 * Streams the ephemeral disk (`alloc/data` and every task's `local`) as a tar archive. Set `changing` for a running
 * allocation: a file that shrinks while it is read is then skipped. Otherwise such a file fails the whole stream.
 */
export async function* packDisk(
  directory: AllocationDirectory,
  tasks: readonly string[],
  options: { changing: boolean },
): AsyncGenerator<Buffer> {
  const tar = await import("tar");
  const settings = {
    cwd: directory.root,
    strict: !options.changing,
    linkCache: new Map<`${number}:${number}`, string>(),
  };
  // This walks the tree itself, because `tar.create` hangs at a socket and throws from a callback among hard links.
  async function* pack(file: string): AsyncGenerator<Buffer> {
    const stats = await lstat(file);
    // Sockets, named pipes and devices hold no data.
    if (!stats.isFile() && !stats.isDirectory() && !stats.isSymbolicLink()) return;
    yield* new tar.WriteEntry(path.relative(directory.root, file), settings);
    if (stats.isDirectory()) for (const name of await readdir(file)) yield* pack(path.join(file, name));
  }
  const parts: string[] = [];
  for (const part of partsOf(directory, tasks)) if (await exists(part)) parts.push(part);
  for (const part of parts) yield* pack(part);
  if (parts.length > 0) yield END_OF_ARCHIVE;
}

/**
 * Unpacks what `packDisk` sends from another node. The files appear only when the transfer is complete, and a failure
 * leaves none. @throws the stream's error
 */
export async function unpackDisk(
  source: Readable,
  directory: AllocationDirectory,
  tasks: readonly string[],
  signal: AbortSignal,
): Promise<void> {
  const tar = await import("tar");
  const incoming = new AllocationDirectory({
    allocationsDirectory: directory.root,
    driversDirectory: directory.root,
    allocationId: INCOMING,
  });
  const wanted = partsOf(incoming, tasks);
  const links: Link[] = [];
  await rm(incoming.root, { recursive: true, force: true });
  try {
    await mkdir(incoming.root, { recursive: true, mode: 0o700 });
    const unpacking = tar.extract({
      cwd: incoming.root,
      strict: true,
      // Only root can preserve the files' owners.
      preserveOwner: process.getuid?.() === 0,
      filter: (name, entry) => {
        const target = joinInside(incoming.root, name);
        if (!wanted.some((part) => isWithin(part, target))) return false;
        if (!("linkpath" in entry) || entry.type !== "SymbolicLink") return true;
        const { uid, gid, linkpath = "" } = entry;
        links.push({
          path: target,
          target: linkpath,
          owner: uid === undefined || gid === undefined ? undefined : { uid, gid },
        });
        return false;
      },
    });
    await extract(source, unpacking, signal);
    await makeLinks(links);
    await directory.adopt(incoming, tasks);
  } finally {
    // Retry, because writes that were in flight when the stream failed can still create files.
    await rm(incoming.root, { recursive: true, force: true, maxRetries: 5 });
  }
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
 * A task's symlinks can point anywhere. They are created last and unchanged, so that no file is written through one.
 */
async function makeLinks(links: readonly Link[]): Promise<void> {
  for (const { path: file, target, owner } of links) {
    await mkdir(path.dirname(file), { recursive: true });
    await symlink(target, file);
    if (owner && process.getuid?.() === 0) await lchown(file, owner.uid, owner.gid);
  }
}

const partsOf = (directory: AllocationDirectory, tasks: readonly string[]): string[] => [
  path.join(directory.shared, "data"),
  ...tasks.map((task) => directory.task(task).local),
];
