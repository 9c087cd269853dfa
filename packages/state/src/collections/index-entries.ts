import { assert } from "@steppe/shared";
import { OrderedMap, type RangeOptions } from "./ordered-map.js";

/** What an index holds for a row: its key, or the row itself. */
export type IndexItem = string | object;

/** The pairs of value and row in a secondary index. `clone` is O(1), as for an `OrderedMap`. */
export interface IndexEntries {
  clone(): IndexEntries;
  /** Adds the row, or replaces the one with this key. */
  add(value: string, key: string, row: object): void;
  delete(value: string, key: string): void;
  /** The rows with this value, in the order of their keys. */
  withValue(value: string): readonly IndexItem[];
  /** `[index entry, row key]` in order. The same array may be reused for each step. */
  range(options: RangeOptions): Iterable<[string, string]>;
}

/** A map from `value NUL key` (or the value alone, if values are unique) to the row's key. */
export class FlatEntries implements IndexEntries {
  constructor(
    private readonly unique: boolean,
    private readonly keys = new OrderedMap<string>(),
  ) {}

  clone(): FlatEntries {
    return new FlatEntries(this.unique, this.keys.clone());
  }

  add(value: string, key: string): void {
    this.keys.set(this.entryKey(value, key), key);
  }

  delete(value: string, key: string): void {
    this.keys.delete(this.entryKey(value, key));
  }

  withValue(value: string): readonly string[] {
    if (!this.unique) return this.keys.withPrefix(`${value}\0`);
    const key = this.keys.get(value);
    return key === undefined ? [] : [key];
  }

  range(options: RangeOptions): Iterable<[string, string]> {
    // The entries of the value `from` sort after the bare value, so a reverse scan must start above all of them.
    if (options.reverse && options.from !== undefined && !this.unique) {
      return this.keys.entries({ ...options, from: `${options.from}\x01` });
    }
    return this.keys.entries(options);
  }

  private entryKey(value: string, key: string): string {
    return this.unique ? value : `${value}\0${key}`;
  }
}

/** A longer list is too slow to copy at every write, and becomes a tree. */
const LIST_LENGTH_MAX = 256;

/** The items of one value, in the order of their keys. Clones share groups, so a write replaces its group. */
type Group = readonly IndexItem[] | OrderedMap<IndexItem>;

/** A map from each value to its items. An entry costs a pointer, where `FlatEntries` needs a string of 100 bytes. */
export class GroupedEntries implements IndexEntries {
  constructor(
    /** With this function the items are rows, and without it their keys. */
    private readonly keyOfRow?: (row: object) => string,
    private readonly groups = new OrderedMap<Group>(),
  ) {}

  clone(): GroupedEntries {
    return new GroupedEntries(this.keyOfRow, this.groups.clone());
  }

  add(value: string, key: string, row: object): void {
    const item = this.keyOfRow ? row : key;
    const group = this.groups.get(value) ?? [];
    if (group instanceof OrderedMap || group.length >= LIST_LENGTH_MAX) {
      const tree = group instanceof OrderedMap ? group.clone() : this.treeOf(group);
      tree.set(key, item);
      return this.groups.set(value, tree);
    }
    const { at, found } = this.find(group, key);
    this.groups.set(value, group.toSpliced(at, found ? 1 : 0, item));
  }

  delete(value: string, key: string): void {
    let group = this.groups.get(value) ?? [];
    if (group instanceof OrderedMap) (group = group.clone()).delete(key);
    else {
      const { at, found } = this.find(group, key);
      if (found) group = group.toSpliced(at, 1);
    }
    if ((group instanceof OrderedMap ? group.size : group.length) === 0) this.groups.delete(value);
    else this.groups.set(value, group);
  }

  withValue(value: string): readonly IndexItem[] {
    const group = this.groups.get(value) ?? [];
    return group instanceof OrderedMap ? [...group.values()] : group;
  }

  *range(options: RangeOptions): Iterable<[string, string]> {
    assert(!Object.values(options).some(Boolean), "A grouped index can be scanned only as a whole.");
    for (const [value] of this.groups.entries())
      for (const item of this.withValue(value)) yield [value, this.keyOf(item)];
  }

  private keyOf(item: IndexItem): string {
    return this.keyOfRow ? this.keyOfRow(item as object) : (item as string);
  }

  private treeOf(items: readonly IndexItem[]): OrderedMap<IndexItem> {
    const tree = new OrderedMap<IndexItem>();
    for (const item of items) tree.set(this.keyOf(item), item);
    return tree;
  }

  /** The position of the first item whose key is not lower than `key`, and whether it has that key. */
  private find(items: readonly IndexItem[], key: string): { at: number; found: boolean } {
    let [low, high] = [0, items.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.keyOf(items[middle] as IndexItem) < key) low = middle + 1;
      else high = middle;
    }
    return { at: low, found: low < items.length && this.keyOf(items[low] as IndexItem) === key };
  }
}
