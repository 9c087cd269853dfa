import type { WrittenFile } from "@steppe/linux";

/** How many closed files are remembered, because a task may open them again. */
const CLOSED_FILES_MAX = 1000;

/**
 * Counts by how much the files have grown that one allocation has open for writing. A count of written bytes cannot
 * replace this: it is the same for a task that overwrites its files as for one that adds to them.
 */
export class FileGrowth {
  readonly #sizes = new Map<number, number>();
  #total = 0;
  #lastMs = Infinity;

  /** Takes the files that are open at this time of day, and returns the growth in bytes since the first call. */
  add(files: ReadonlyMap<number, WrittenFile>, nowMs: number): number {
    for (const [inode, { bytes, createdMs }] of files) {
      const before = createdMs > this.#lastMs && !this.#sizes.has(inode) ? 0 : (this.#sizes.get(inode) ?? bytes);
      this.#total += Math.max(0, bytes - before);
      // The order of the map is that of the last use.
      this.#sizes.delete(inode);
      this.#sizes.set(inode, bytes);
    }
    for (const inode of this.#sizes.keys()) {
      if (this.#sizes.size <= files.size + CLOSED_FILES_MAX) break;
      this.#sizes.delete(inode);
    }
    this.#lastMs = nowMs;
    return this.#total;
  }
}
