import { crc32 } from "node:zlib";

/** The count and the checksum of a set of rows. Neither depends on their order. */
export interface RowTotals {
  readonly count: number;
  /** The sum of the rows' CRC-32s, as a signed 32-bit number. */
  readonly checksum: number;
}

const LONE_SURROGATES = /\p{Surrogate}/gu;

/**
 * The totals of the stored rows, updated with every write. It caches each row's checksum, because reading the old row
 * back would cost a disk access for every write.
 */
export class RowChecksums {
  readonly #tables = new Map<string, Map<string, number>>();
  #count = 0;
  #checksum = 0;

  get totals(): RowTotals {
    return { count: this.#count, checksum: this.#checksum };
  }

  /** `value` null deletes the row. */
  set(table: string, givenKey: string, value: string | null): void {
    // The key as it is read back from UTF-8.
    const key = givenKey.replace(LONE_SURROGATES, "\uFFFD");
    let rows = this.#tables.get(table);
    if (!rows) this.#tables.set(table, (rows = new Map<string, number>()));
    const before = rows.get(key);
    const after = value === null ? undefined : crc32(value, crc32(`${table}\0${key}\0`)) | 0;
    if (after === undefined) rows.delete(key);
    else rows.set(key, after);
    this.#count += Number(after !== undefined) - Number(before !== undefined);
    this.#checksum = (this.#checksum - (before ?? 0) + (after ?? 0)) | 0;
  }
}
