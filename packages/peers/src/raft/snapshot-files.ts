import { createReadStream } from "node:fs";
import { mkdir, open, rm } from "node:fs/promises";
import { join } from "node:path";

/** Where snapshots are kept between their arrival and their installation. The simulator has them in memory. */
export interface SnapshotFiles {
  /** Removes everything that is there. */
  clear(): Promise<void>;
  /** Writes a new file, and resolves when all chunks are written. After a failure, the caller must `remove` it. */
  write(name: string, chunks: AsyncIterable<Uint8Array>): Promise<void>;
  read(name: string): AsyncIterable<Uint8Array>;
  /** No error if it is not there. */
  remove(name: string): Promise<void>;
}

const READ_BYTES = 256 * 1024;

/** Stores snapshots as files in the directory `path`, which must not be used for anything else. */
export function snapshotDirectory(path: string): SnapshotFiles {
  return {
    async clear() {
      await rm(path, { recursive: true, force: true });
      await mkdir(path, { recursive: true });
    },
    async write(name, chunks) {
      const handle = await open(join(path, name), "wx", 0o600);
      try {
        for await (const chunk of chunks) await handle.writeFile(chunk);
      } finally {
        await handle.close();
      }
    },
    read: (name) => createReadStream(join(path, name), { highWaterMark: READ_BYTES }),
    remove: (name) => rm(join(path, name), { force: true }),
  };
}
