import type { SnapshotFiles } from "@steppe/peers";
import { must } from "@steppe/shared";

import type { SimulatedDisk } from "./disk.js";
import type { SimulatedProcess } from "./process.js";

/** A machine's snapshot files. Crash consistency is not simulated, because startup deletes them. */
export function simulatedFiles({ files }: SimulatedDisk, process: SimulatedProcess): SnapshotFiles {
  return {
    clear() {
      files.clear();
      return Promise.resolve();
    },
    async write(name, chunks) {
      const pieces: Uint8Array[] = [];
      for await (const chunk of chunks) {
        pieces.push(chunk);
        await process.sleep(0.1);
      }
      files.set(name, pieces);
    },
    async *read(name) {
      for (const piece of must(files.get(name), `no file ${name}`)) {
        await process.sleep(0.1);
        yield piece;
      }
    },
    remove(name) {
      files.delete(name);
      return Promise.resolve();
    },
  };
}
