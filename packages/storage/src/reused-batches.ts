import type { DatabaseBatch } from "./database.js";

type Bytes = Uint8Array | string;

/** The methods that `abstract-level` documents for implementations of a batch. Unlike `write`, none closes it. */
interface NativeBatch {
  _put(key: Bytes, value: Bytes): void;
  _del(key: Bytes): void;
  _clear(): void;
  _write(options: { readonly sync: boolean }): Promise<void>;
}

/**
 * Returns a replacement for `database.batch` that uses LevelDB's batches again.
 *
 * The binding frees a batch's copy of the data only when V8 collects the batch, and V8 does not know its size. With a
 * large heap, full collections are rare, and written batches would take gigabytes. A reused batch keeps the memory of
 * its largest write instead.
 */
export function reusedBatches(database: { readonly status: string; batch(): object }): () => DatabaseBatch {
  const createBatch = database.batch.bind(database);
  const unused: NativeBatch[] = [];
  return () => {
    const batch = unused.pop() ?? (createBatch() as NativeBatch);
    return {
      put: (key: Bytes, value: Bytes) => batch._put(key, value),
      del: (key: Bytes) => batch._del(key),
      async write(options = { sync: false }) {
        // The binding would crash the process.
        if (database.status !== "open") throw new Error("Database is not open");
        await batch._write(options);
        batch._clear();
        unused.push(batch);
      },
    };
  };
}
