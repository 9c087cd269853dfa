import { open, readFile, rename, writeFile } from "node:fs/promises";
import { dirname } from "node:path";

/** Reads a small text file. Returns undefined if it does not exist. */
export async function readIfExists(file: string): Promise<string | undefined> {
  try {
    return await readFile(file, "utf8");
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "ENOENT") return undefined;
    throw error;
  }
}

/**
 * Atomically replaces a small file: after a crash it has either the old or the new content. Only its owner can read it.
 * `isShared`: other processes may write the file at the same time.
 */
export async function writeDurably(file: string, content: string, { isShared = false } = {}): Promise<void> {
  const temporary = isShared ? `${file}.${process.pid}.tmp` : `${file}.tmp`;
  await writeFile(temporary, content, { mode: 0o600, flush: true });
  await rename(temporary, file);
  const directory = await open(dirname(file), "r");
  try {
    await directory.sync();
  } finally {
    await directory.close();
  }
}
