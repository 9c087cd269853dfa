// Finds out whether anything in a directory has changed, without reading its files.
//
// Modification times can be set, so only the inode's change time counts. A store into a mapped page sets that only if
// the page was clean, so the file system is synced first. A file that has changed around that sync may change again
// unseen, and counts as busy.
import { createHash } from "node:crypto";
import { statfs } from "node:fs/promises";

import { systemClock } from "@steppe/shared";

import { runChild } from "./child-program.js";

/** More than the resolution of any file system's times. */
export const BUSY_SECONDS = 2;
const BLOCK_BYTES = 512;
/** ext4, XFS, Btrfs, F2FS and overlayfs. Others, such as tmpfs, may set no time for a store into a mapping. */
const WITH_RELIABLE_TIMES = [0xef53, 0x58465342, 0x9123683e, 0xf2f52010, 0x794c7630];

export interface Tree {
  readonly directory: string;
  /** A directory within it whose content is left out, as `/a/b`, or "" for all. It has no character of a pattern. */
  readonly without?: string | undefined;
}

export interface Survey {
  /** Equal in two surveys if nothing has changed between them, unless the first `isBusy`. */
  readonly fingerprint: string;
  readonly isBusy: boolean;
  /** Regular files, and the sum of their sizes. */
  readonly files: number;
  readonly fileBytes: number;
  readonly diskBytes: number;
}

export const hasReliableTimes = async (directory: string): Promise<boolean> =>
  WITH_RELIABLE_TIMES.includes((await statfs(directory)).type);

/** `find` follows no link, also if a directory becomes one meanwhile. */
export async function surveyDirectory(
  { directory, without }: Tree,
  { signal, syncs }: { readonly signal: AbortSignal; readonly syncs: boolean },
): Promise<Survey> {
  const busySince = systemClock.nowMs() / 1000 - BUSY_SECONDS;
  const survey = { isBusy: !(await hasReliableTimes(directory)), files: 0, fileBytes: 0, diskBytes: 0 };
  if (syncs) await runChild(["sync", "--file-system", directory], { signal });
  const hash = createHash("sha256");
  const onLine = (line: string): void => {
    const [type, size, blocks, inode, changed] = line.split(" ");
    hash.update(`${size} ${inode} ${changed}\n`);
    survey.isBusy ||= Number(changed) >= busySince;
    if (type !== "f") return;
    survey.files++;
    survey.fileBytes += Number(size);
    survey.diskBytes += Number(blocks) * BLOCK_BYTES;
  };
  const pruned = without === undefined ? [] : ["-path", `.${without}/*`, "-prune", "-o"];
  const find = ["find", ".", ...pruned, "-type", "f,d,l", "-printf", "%y %s %b %i %C@\n"];
  // The code is 1 if a file has vanished.
  const code = await runChild(["env", `--chdir=${directory}`, ...find], { signal, onLine, codes: [0, 1] });
  return { ...survey, isBusy: survey.isBusy || code !== 0, fingerprint: `${hash.digest("hex")} ${code}` };
}
