import { assert } from "@steppe/shared";
import type { TableSet } from "../schema/table-data.js";
import { type TableName, tableNames, tables } from "../schema/tables.js";
import type { FreezeMode } from "../transaction.js";
import { decodeText, encodeText, type LoadTarget, rowText, TableLoader } from "./row-codec.js";

/** Chunks of a snapshot are at most this long. */
export const SNAPSHOT_CHUNK_BYTES = 256 * 1024;

/** Raised when the format changes in a way that older servers cannot read. */
const FORMAT_VERSION = 1;

/**
 * A snapshot is a stream of lines in UTF-8, cut into chunks anywhere: a header
 * `{"format","version","appliedIndex","tableIndexes"}`, then per table with rows `#name` and one line of JSON per row,
 * and last `#end COUNT`, which detects truncation.
 */
interface Header {
  format: "steppe-state";
  version: number;
  appliedIndex: number;
  tableIndexes: Record<string, number>;
}

/**
 * Encodes an immutable view of the tables. Each step does about one chunk of work (1 to 2 ms); let the event loop run
 * between steps.
 */
export function* encodeSnapshot(view: TableSet): Generator<Uint8Array> {
  let count = 0;
  let text = "";
  for (const line of lines(view, () => count++)) {
    text += line;
    if (text.length < SNAPSHOT_CHUNK_BYTES / 2) continue;
    yield* pieces(encodeText(text));
    text = "";
  }
  yield* pieces(encodeText(`${text}#end ${count}\n`));
}

function* lines(view: TableSet, counted: () => void): Generator<string> {
  const header: Header = {
    format: "steppe-state",
    version: FORMAT_VERSION,
    appliedIndex: view.appliedIndex,
    tableIndexes: view.tableIndexes(),
  };
  yield `${JSON.stringify(header)}\n`;
  for (const name of tableNames) {
    // An older server refuses a table that it does not know. A new table stays empty until all servers are upgraded.
    if (view.count(name) === 0) continue;
    yield `#${name}\n`;
    for (const [, row] of view.tables[name].rows.entries()) {
      counted();
      yield `${rowText(view, name, row)}\n`;
    }
  }
}

function* pieces(bytes: Uint8Array): Generator<Uint8Array> {
  for (let start = 0; start < bytes.length; start += SNAPSHOT_CHUNK_BYTES)
    yield bytes.subarray(start, start + SNAPSHOT_CHUNK_BYTES);
}

/** Builds tables from a snapshot's chunks. Throws like `SnapshotParser`. */
export class SnapshotDecoder {
  private readonly loader: TableLoader;
  private readonly parser: SnapshotParser;

  /** The rows of the table `without` are left out. */
  constructor(freezeMode: FreezeMode, without?: TableName) {
    this.loader = new TableLoader(freezeMode);
    this.parser = new SnapshotParser((table, text) => {
      if (table !== without) this.loader.add(table, text);
    });
  }

  add(chunk: Uint8Array): void {
    this.parser.add(chunk);
  }

  /** Returns the finished tables, in steps of bounded work. `changes` overrides the snapshot's own indexes. */
  *finish(changes: Partial<LoadTarget> = {}): Generator<void, TableSet> {
    const { appliedIndex, tableIndexes } = this.parser.finish();
    return yield* this.loader.finish({ appliedIndex, tableIndexes, ...changes });
  }
}

/** Splits a snapshot's chunks into rows. Throws `InvariantError` unless they are a whole snapshot of this format. */
export class SnapshotParser {
  private rest: Uint8Array[] = [];
  private header: Header | undefined;
  private table: TableName | undefined;
  private count = 0;
  private ended = false;

  /** Without `onRow` it only counts the rows, and accepts the tables of later releases. */
  constructor(private readonly onRow?: (table: TableName, text: string) => void) {}

  /** Takes the next chunk. */
  add(chunk: Uint8Array): void {
    let start = 0;
    for (let end = chunk.indexOf(NEWLINE); end >= 0; end = chunk.indexOf(NEWLINE, start)) {
      this.line(this.complete(chunk.subarray(start, end)));
      start = end + 1;
    }
    // The caller may use the chunk's memory again.
    if (start < chunk.length) this.rest.push(chunk.slice(start));
  }

  /** Checks that the snapshot is complete, and returns its header. */
  finish(): Header {
    assert(this.header && this.ended && this.rest.length === 0, "The snapshot is cut short.");
    return this.header;
  }

  private complete(tail: Uint8Array): string {
    if (this.rest.length === 0) return decodeText(tail);
    const parts = [...this.rest, tail];
    this.rest = [];
    const whole = new Uint8Array(parts.reduce((length, part) => length + part.length, 0));
    let offset = 0;
    for (const part of parts) {
      whole.set(part, offset);
      offset += part.length;
    }
    return decodeText(whole);
  }

  private line(text: string): void {
    assert(!this.ended, "The snapshot goes on after its end.");
    if (!this.header) {
      const header = JSON.parse(text) as Header;
      assert(header.format === "steppe-state", "This is not a snapshot of the state.");
      assert(
        header.version === FORMAT_VERSION,
        `The snapshot has format ${header.version}; this server reads ${FORMAT_VERSION}.`,
      );
      this.header = header;
    } else if (text.startsWith("#end ")) {
      assert(Number(text.slice(5)) === this.count, "The snapshot lacks rows.");
      this.ended = true;
    } else if (text.startsWith("#")) {
      assert(
        !this.onRow || Object.hasOwn(tables, text.slice(1)),
        `The snapshot has an unknown table ${text.slice(1)}.`,
      );
      this.table = text.slice(1) as TableName;
    } else {
      assert(this.table, "The snapshot has a row outside of any table.");
      this.onRow?.(this.table, text);
      this.count++;
    }
  }
}

const NEWLINE = 10;
