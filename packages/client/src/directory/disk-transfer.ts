import { lchown, mkdir, rm, symlink } from "node:fs/promises";
import * as path from "node:path";
import { finished, type Readable } from "node:stream";

import { insideOf, isWithin } from "@steppe/linux";
import type { Unpack } from "tar";

import { errors } from "../errors/index.js";
import { AllocationDirectory, exists } from "./allocation-directory.js";

/** Beside the allocation's directories until all of it has come: a disk is taken over whole, or not at all. */
const INCOMING = ".incoming";

interface Link {
  readonly path: string;
  readonly target: string;
  readonly owner: { readonly uid: number; readonly gid: number } | undefined;
}

/**
 * What outlives an allocation (`alloc/data` and every task's `local`) as a tar stream. `changing` is for an allocation that runs: a
 * file that is cut short meanwhile is left out; otherwise it ends the stream with an error, and the reader has nothing.
 */
export async function* packDisk(
  directory: AllocationDirectory,
  tasks: readonly string[],
  options: { changing: boolean },
): AsyncGenerator<Buffer> {
  const tar = await import("tar");
  const kept: string[] = [];
  for (const part of partsOf(directory, tasks)) if (await exists(part)) kept.push(path.relative(directory.root, part));
  if (kept.length === 0) return;
  const archive = tar.create({ cwd: directory.root, strict: !options.changing }, kept);
  for await (const chunk of archive) yield chunk;
}

/**
 * Takes over what `packDisk` of another node sends. Nothing of it is seen before all of it is there, and a failure leaves nothing.
 * @throws what the stream fails with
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
      // Whose files they were, they stay, where this agent may say so.
      preserveOwner: process.getuid?.() === 0,
      filter: (name, entry) => {
        const target = insideOf(incoming.root, name);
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
    await pour(source, unpacking, signal);
    await makeLinks(links);
    await directory.adopt(incoming, tasks);
  } finally {
    // What was being written when the stream failed may still come up in between.
    await rm(incoming.root, { recursive: true, force: true, maxRetries: 5 });
  }
}

/** Resolves when every file has been written: only the library knows when that is. */
function pour(source: Readable, unpacking: Unpack, signal: AbortSignal): Promise<void> {
  return new Promise((resolve, reject) => {
    const fail = (error: Error): void => {
      source.destroy();
      reject(error);
    };
    unpacking.on("close", resolve);
    unpacking.on("error", fail);
    // Also of a stream that broke before anybody listened.
    finished(source, { writable: false }, (error) => error && fail(error));
    const onAbort = (): void => fail(errors.migrationAborted());
    if (signal.aborted) return onAbort();
    signal.addEventListener("abort", onAbort, { once: true });
    source.pipe(unpacking);
  });
}

/** A task may have linked to wherever it likes. Links come last and as they were: nothing is written through one. */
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
