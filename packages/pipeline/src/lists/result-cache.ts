import { type ReadView, type StateStore, tracked } from "@steppe/state";

const CACHED_BYTES_MAX = 64 * 1024 * 1024;
/** The approximate memory of an entry without its result, and of each key that it watches. */
const ENTRY_BYTES = 1024;
const WATCH_KEY_BYTES = 400;

interface Entry<R> {
  readonly result: R;
  readonly sizeBytes: number;
  readonly unwatch: () => void;
}

/**
 * An LRU cache of reads that combine rows of several tables, which `ListCache` cannot divide into segments. An entry
 * watches what its read has looked at, as a blocking query does. The state wakes watchers while it applies a log entry,
 * so no reader ever sees a result that is older than the state.
 */
export class ResultCache<R> {
  readonly #state: StateStore;
  readonly #bytesMax: number;
  readonly #entries = new Map<string, Entry<R>>();
  #sizeBytes = 0;

  constructor(state: StateStore, bytesMax = CACHED_BYTES_MAX) {
    this.#state = state;
    this.#bytesMax = bytesMax;
  }

  get(key: string): R | undefined {
    const entry = this.#entries.get(key);
    if (entry === undefined) return undefined;
    // A Map iterates in insertion order, so move the most recently used entry to the end.
    this.#entries.delete(key);
    this.#entries.set(key, entry);
    return entry.result;
  }

  /** Runs a read whose key is not cached, and caches its result. An error is not cached. */
  add(key: string, read: (view: ReadView) => { readonly result: R; readonly sizeBytes: number }): R {
    const view = tracked(this.#state, { withIndexes: true });
    const { result, sizeBytes: resultBytes } = read(view);
    const sizeBytes = resultBytes + 2 * key.length + ENTRY_BYTES + view.watchKeys.size * WATCH_KEY_BYTES;
    if (sizeBytes > this.#bytesMax) return result;
    const unwatch = this.#state.watch(view.watchKeys, () => this.#delete(key));
    this.#entries.set(key, { result, sizeBytes, unwatch });
    this.#sizeBytes += sizeBytes;
    for (const oldest of this.#entries.keys()) {
      if (this.#sizeBytes <= this.#bytesMax) break;
      this.#delete(oldest);
    }
    return result;
  }

  #delete(key: string): void {
    const entry = this.#entries.get(key);
    if (entry === undefined) return;
    entry.unwatch();
    this.#entries.delete(key);
    this.#sizeBytes -= entry.sizeBytes;
  }
}
