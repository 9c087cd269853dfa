// Frees the disk of an allocation that was stopped for filling it. None of its tasks runs any more.
import { execFile } from "node:child_process";
import { constants } from "node:fs";
import { readdir, rm } from "node:fs/promises";
import * as path from "node:path";
import { promisify } from "node:util";

import { isWithin, openFileNoFollow, readMountTable } from "@steppe/linux";

import type { AllocationDirectory } from "./allocation-directory.js";
import { LogDirectory } from "./log-directory.js";
import { logFile, logFileIndexes, type LogStream } from "./log-files.js";

const LOG_END_BYTES = 256 * 1024;
const PATHS_PER_CALL = 200;

/** Removes all of the allocation's directory but the end of the tasks' logs, and `kept`, which is relative to it. */
export async function removeEvictedFiles(
  directory: AllocationDirectory,
  tasks: readonly string[],
  kept: readonly string[],
): Promise<void> {
  const root = await directory.resolveRoot();
  if (root === undefined) return;
  const logs = await shortenLogs(directory, tasks);
  // What is mounted here belongs to a volume or to the node.
  const mounts = (await readMountTable()).map(({ point }) => point).filter((point) => isWithin(root, point));
  const doomed = await entriesExcept(root, [...[...kept, ...logs].map((file) => path.join(root, file)), ...mounts]);
  // A removal of millions of files in this process would occupy the threads that write Raft's log.
  for (let from = 0; from < doomed.length; from += PATHS_PER_CALL)
    await promisify(execFile)("/bin/rm", ["-rf", "--", ...doomed.slice(from, from + PATHS_PER_CALL)]);
}

async function entriesExcept(directory: string, kept: readonly string[]): Promise<string[]> {
  let found: string[] = [];
  for (const entry of await readdir(directory, { withFileTypes: true })) {
    const file = path.join(directory, entry.name);
    if (kept.includes(file)) continue;
    const hasKept = entry.isDirectory() && kept.some((one) => isWithin(file, one));
    if (hasKept) found = found.concat(await entriesExcept(file, kept));
    else found.push(file);
  }
  return found;
}

/** Returns the files that now hold the end of the logs, relative to the allocation's directory. */
async function shortenLogs(directory: AllocationDirectory, tasks: readonly string[]): Promise<string[]> {
  const logs = await LogDirectory.open(directory);
  if (!logs) return [];
  const kept: string[] = [];
  const shorten = async (task: string, stream: LogStream): Promise<void> => {
    // The newest file may have just been begun.
    for (const index of (await logFileIndexes(logs.path, task, stream)).slice(-2).reverse()) {
      const isCut = await keepEnd(logFile(logs.path, task, stream, index));
      kept.push(path.relative(directory.root, logFile(directory.logs, task, stream, index)));
      // The recorded times are those of the former offsets.
      if (isCut) return await rm(path.join(directory.logTimesDirectory(task), stream, String(index)), { force: true });
    }
  };
  // A log that the task has replaced with something else is not kept.
  for (const task of tasks) await Promise.allSettled([shorten(task, "stdout"), shorten(task, "stderr")]);
  await logs.close();
  return kept;
}

/** Moves the end of the file to its beginning, which needs no free space. Returns false if the file is short. */
async function keepEnd(file: string): Promise<boolean> {
  const handle = await openFileNoFollow(file, constants.O_RDWR);
  try {
    const { size, nlink } = await handle.stat();
    if (nlink > 1) throw new Error("the file has another name, which may be in a volume");
    if (size <= LOG_END_BYTES) return false;
    const { buffer } = await handle.read(Buffer.alloc(LOG_END_BYTES), 0, LOG_END_BYTES, size - LOG_END_BYTES);
    const lines = buffer.subarray(buffer.subarray(0, -1).indexOf("\n") + 1);
    await handle.truncate(lines.length);
    await handle.write(lines, 0, lines.length, 0);
    return true;
  } finally {
    await handle.close();
  }
}
