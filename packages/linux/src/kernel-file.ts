import { readFileSync } from "node:fs";
import { writeFile } from "node:fs/promises";

/**
 * Reads a file of /proc or of a cgroup that the kernel has in memory. Undefined if that fails. The thread pool
 * would cost ten times as much as the read.
 */
export function readKernelFile(file: string): string | undefined {
  try {
    return readFileSync(file, "utf8");
  } catch {
    return undefined;
  }
}

/** Writes the value unless the file has it. A write can wait for the kernel's lock of all cgroups. Never rejects. */
export async function setKernelFile(file: string, value: number): Promise<void> {
  if (readKernelFile(file)?.trim() !== String(value)) await writeFile(file, String(value)).catch(() => undefined);
}
