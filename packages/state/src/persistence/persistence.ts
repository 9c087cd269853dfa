import type { TableSet } from "../schema/table-data.js";
import { type TableName, tableNames } from "../schema/tables.js";
import type { Change } from "../transaction.js";
import { rowText } from "./row-codec.js";
import type { LoadedRows, RowStore, RowWrite } from "./row-store.js";

/** Work between two yields: encoding this much JSON takes 1 to 2 ms. */
const SLICE_CHARACTERS = 256 * 1024;

type DirtyKeys = Map<TableName, Set<string>>;

/**
 * Writes changed rows to disk. It records only their keys, so a row that changes ten times between two flushes is
 * written once, as it is when the flush begins. One flush runs at a time.
 */
export class Persistence {
  durableIndex = 0;
  private dirty: DirtyKeys = new Map();
  private replaced = false;
  private running: Promise<void> | undefined;
  private next: Promise<void> | undefined;

  constructor(
    private readonly rowStore: RowStore | undefined,
    private readonly yieldNow: () => Promise<void>,
  ) {}

  markDirty(changes: readonly Change[]): void {
    if (!this.rowStore) return;
    for (const { table, key } of changes) addKey(this.dirty, table, key);
  }

  /** The whole state was replaced. The next flush writes all rows beside the old ones, which a crash leaves intact. */
  markReplaced(): void {
    this.dirty = new Map();
    this.replaced = true;
  }

  flush(snapshot: () => TableSet): Promise<void> {
    if (!this.running) {
      this.running = this.writeDirty(snapshot()).finally(() => {
        this.running = undefined;
      });
      return this.running;
    }
    this.next ??= this.afterRunning().then(() => {
      this.next = undefined;
      return this.flush(snapshot);
    });
    return this.next;
  }

  /** Resolves when no flush runs. A failure of that flush is reported to its own callers. */
  private async afterRunning(): Promise<void> {
    await this.running?.then(undefined, () => undefined);
  }

  private async writeDirty(snapshot: TableSet): Promise<void> {
    const { rowStore } = this;
    const dirty = this.dirty;
    const { replaced } = this;
    this.dirty = new Map();
    this.replaced = false;
    if (rowStore && (replaced || dirty.size > 0 || this.durableIndex < snapshot.appliedIndex)) {
      try {
        if (replaced) await rowStore.replaceAll(this.allRows(snapshot), snapshot.appliedIndex, snapshot.tableIndexes());
        else await rowStore.write(await this.encode(snapshot, dirty), snapshot.appliedIndex, snapshot.tableIndexes());
      } catch (error) {
        this.replaced ||= replaced;
        // The batch is atomic, so none of it was written. The next flush writes these rows again.
        for (const [table, keys] of this.dirty) for (const key of keys) addKey(dirty, table, key);
        this.dirty = dirty;
        throw error;
      }
      // The parts of a failed restore can be as large as the state.
      if (dirty.has("restoreParts") && snapshot.count("restoreParts") === 0) rowStore.reclaim?.("restoreParts");
    }
    this.durableIndex = snapshot.appliedIndex;
  }

  private async encode(snapshot: TableSet, dirty: DirtyKeys): Promise<RowWrite[]> {
    const batch: RowWrite[] = [];
    let characters = 0;
    for (const [table, keys] of dirty) {
      for (const key of keys) {
        const row = snapshot.tables[table].rows.get(key);
        const text = row && rowText(snapshot, table, row);
        batch.push({ table, key, value: text ?? null });
        characters += text?.length ?? 0;
        if (characters > SLICE_CHARACTERS) {
          characters = 0;
          await this.yieldNow();
        }
      }
    }
    return batch;
  }

  /** The stored rows, or undefined for a new store. They replace the rows in memory, so none is dirty. */
  load(): LoadedRows | undefined {
    const loaded = this.rowStore?.load();
    if (!loaded || loaded.appliedIndex === 0) return undefined;
    this.dirty = new Map();
    this.durableIndex = loaded.appliedIndex;
    return loaded;
  }

  /** Replaces all rows on disk. Dirty rows belong to the old state, and are dropped. */
  async replaceAll(tables: TableSet): Promise<void> {
    await this.afterRunning();
    const replacing =
      this.rowStore?.replaceAll(this.allRows(tables), tables.appliedIndex, tables.tableIndexes()) ?? Promise.resolve();
    // A flush that is requested meanwhile waits for this.
    this.running = replacing.finally(() => {
      this.running = undefined;
    });
    await this.running;
    this.dirty = new Map();
    this.replaced = false;
    this.durableIndex = tables.appliedIndex;
  }

  private async *allRows(tables: TableSet): AsyncGenerator<RowWrite> {
    let characters = 0;
    for (const table of tableNames) {
      for (const [key, row] of tables.tables[table].rows.entries()) {
        const text = rowText(tables, table, row);
        yield { table, key, value: text };
        characters += text.length;
        if (characters < SLICE_CHARACTERS) continue;
        characters = 0;
        await this.yieldNow();
      }
    }
  }
}

function addKey(dirty: DirtyKeys, table: TableName, key: string): void {
  const keys = dirty.get(table);
  if (keys) keys.add(key);
  else dirty.set(table, new Set([key]));
}
