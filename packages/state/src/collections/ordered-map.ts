import { compareTexts } from "@steppe/shared";
import btree from "sorted-btree";

type Tree<V> = btree.default<string, V>;

/** Where and how to walk an ordered map. */
export interface RangeOptions {
  /** Only keys that start with this text. */
  readonly prefix?: string | undefined;
  /** The first key to visit, inclusive: the lowest one, or with `reverse` the highest. */
  readonly from?: string | undefined;
  readonly reverse?: boolean | undefined;
  /** How many entries to skip before the first one. */
  readonly skip?: number | undefined;
}

/** The lowest string that sorts after all strings with this prefix. */
function prefixEnd(prefix: string): string {
  const last = prefix.length - 1;
  return prefix.slice(0, last) + String.fromCharCode(prefix.charCodeAt(last) + 1);
}

/**
 * A map in key order whose `clone` is O(1): clones share nodes and copy a node only when one of them writes to it. A
 * clone that is never written to is therefore an immutable snapshot of the map at that moment. Do not write to a map
 * while walking it; walk a clone.
 */
export class OrderedMap<V> {
  private readonly tree: Tree<V>;

  constructor(tree: Tree<V> = new btree.default<string, V>(undefined, compareTexts, 64)) {
    this.tree = tree;
  }

  get size(): number {
    return this.tree.size;
  }

  get(key: string): V | undefined {
    return this.tree.get(key);
  }

  set(key: string, value: V): void {
    this.tree.set(key, value);
  }

  delete(key: string): void {
    this.tree.delete(key);
  }

  clone(): OrderedMap<V> {
    return new OrderedMap(this.tree.clone());
  }

  /** The values whose keys start with the prefix, in key order, as an array. */
  withPrefix(prefix: string): V[] {
    const found: V[] = [];
    if (this.tree.isEmpty) return found;
    this.tree.forRange(prefix, prefixEnd(prefix), false, (_, value) => {
      found.push(value);
    });
    return found;
  }

  /** `[key, value]` pairs in key order. The same array is reused for every pair. */
  entries(options: RangeOptions = {}): IterableIterator<[string, V]> {
    const walk = this.walk(options);
    for (let left = options.skip ?? 0; left > 0; left--) if (walk.next().done === true) break;
    return walk;
  }

  private walk(options: RangeOptions): IterableIterator<[string, V]> {
    const { prefix = "", from, reverse = false } = options;
    const pair: [string, V] = ["", undefined as V];
    if (!reverse) {
      const start = from !== undefined && from > prefix ? from : prefix;
      return new PrefixIterator(this.tree.entries(start === "" ? undefined : start, pair), prefix);
    }
    const end = prefix === "" ? undefined : prefixEnd(prefix);
    const startsInside = from !== undefined && (end === undefined || from < end);
    const walk = startsInside
      ? this.tree.entriesReversed(from, pair, false)
      : this.tree.entriesReversed(end, pair, true);
    return new PrefixIterator(walk, prefix);
  }

  /** The values alone. */
  values(options: RangeOptions = {}): IterableIterator<V> {
    return new ValueIterator(this.entries(options));
  }
}

// The iterators are classes because generators cost several times as much per step, and each new filter scans lists of
// ten thousand rows.

/** An iterator for `for ... of` that needs no cleanup on an early exit. */
abstract class BaseIterator<T> implements IterableIterator<T> {
  [Symbol.iterator](): this {
    return this;
  }

  abstract next(): IteratorResult<T, undefined>;
}

/** Stops at the first key that does not start with the prefix. */
class PrefixIterator<V> extends BaseIterator<[string, V]> {
  constructor(
    private readonly walk: Iterator<[string, V]>,
    private readonly prefix: string,
  ) {
    super();
  }

  next(): IteratorResult<[string, V], undefined> {
    const step = this.walk.next();
    return step.done !== true && step.value[0].startsWith(this.prefix) ? step : END;
  }
}

class ValueIterator<V> extends BaseIterator<V> {
  constructor(private readonly entries: Iterator<[string, V]>) {
    super();
  }

  next(): IteratorResult<V, undefined> {
    const step = this.entries.next();
    return step.done === true ? END : { done: false, value: step.value[1] };
  }
}

const END: IteratorReturnResult<undefined> = Object.freeze({ done: true, value: undefined });
