import { constants } from "node:fs";
import { copyFile, link, mkdir, readdir } from "node:fs/promises";
import { join } from "node:path";

import { storageErrors } from "./errors.js";

/**
 * Makes a temporary copy of a closed database, because even opening one for reading writes to its directory. Tables
 * never change, so they are hard-linked where the file system allows it. Throws `databaseMissing`.
 */
export async function copyDatabase(from: string, to: string): Promise<void> {
  const names = await readdir(from).catch((error: unknown) => {
    if ((error as NodeJS.ErrnoException).code === "ENOENT") throw storageErrors.databaseMissing({ path: from }, error);
    throw error;
  });
  if (!names.includes("CURRENT")) throw storageErrors.databaseMissing({ path: from });
  await mkdir(to, { recursive: true });
  for (const name of names.filter((one) => /^(CURRENT|MANIFEST-\d+|\d+\.(log|ldb|sst))$/.test(one))) {
    const [source, target] = [join(from, name), join(to, name)];
    if (/\.(ldb|sst)$/.test(name)) await link(source, target).catch(() => copy(source, target));
    else await copy(source, target);
  }
}

/** Shares the blocks where the file system can. */
const copy = (source: string, target: string): Promise<void> => copyFile(source, target, constants.COPYFILE_FICLONE);
