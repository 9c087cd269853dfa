import type { SnapshotRow, TableName } from "@steppe/state";

/** The approximate size of one log entry of a restore. */
export const PART_BYTES = 256 * 1024;
/** Allocations take less than half of their text once they are packed. */
export const ALLOCATION_PART_BYTES = 2 * PART_BYTES;

/** The rows of one log entry. */
export interface RowsPart {
  readonly table: TableName;
  readonly rows: object[];
  /** The length of their JSON text. */
  textLength: number;
}

/** Adds the row to the last part, or to a new one. */
export function appendRow(parts: RowsPart[], { table, row, textLength }: SnapshotRow): void {
  const lengthMax = table === "allocations" ? ALLOCATION_PART_BYTES : PART_BYTES;
  let part = parts.at(-1);
  if (part?.table !== table || part.textLength >= lengthMax) parts.push((part = { table, rows: [], textLength: 0 }));
  part.rows.push(row);
  part.textLength += textLength;
}

/** Collects a snapshot's rows while they are parsed. It discards all of them if they exceed `roomBytes` of heap. */
export class SavedParts {
  #parts: RowsPart[] | undefined = [];
  #roomBytes: number;

  constructor(roomBytes: number) {
    this.#roomBytes = roomBytes;
  }

  readonly add = (row: SnapshotRow, heapBytes: number): void => {
    this.#roomBytes -= heapBytes;
    if (this.#roomBytes < 0) this.discard();
    if (this.#parts) appendRow(this.#parts, row);
  };

  discard(): void {
    this.#parts = undefined;
  }

  /** Hands over the parts, unless they were discarded. */
  take(): RowsPart[] | undefined {
    const parts = this.#parts;
    this.discard();
    return parts;
  }
}
