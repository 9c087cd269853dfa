/** The cached JSON of one row as clients see it, and its derived forms. */
export interface RowBody {
  readonly json: string;
  readonly lengthBytes: number;
  gzip: Buffer | undefined;
  /** The cached response to an uncompressed read from the leader. */
  response: unknown;
}

type Render = (row: never) => unknown;

/** The size limit of each of the two generations. */
const GENERATION_BYTES_MAX = 24 * 1024 * 1024;

/**
 * Caches the JSON of rows by object identity. Rows are immutable, so an entry never goes stale, and it is collected
 * with its row. When the young generation is full, the old one is dropped, which evicts rows that are not read again.
 */
export class RowBodies {
  #young = new Map<Render | undefined, WeakMap<object, RowBody>>();
  #old = new Map<Render | undefined, WeakMap<object, RowBody>>();
  #youngBytes = 0;

  get(row: object, render: Render | undefined): RowBody {
    return this.#young.get(render)?.get(row) ?? this.#add(row, render);
  }

  #add(row: object, render: Render | undefined): RowBody {
    const body = this.#old.get(render)?.get(row) ?? makeBody(render === undefined ? row : render(row as never));
    this.#youngBytes += body.lengthBytes + (body.gzip?.length ?? 0) + 300;
    if (this.#youngBytes > GENERATION_BYTES_MAX) {
      this.#old = this.#young;
      this.#young = new Map();
      this.#youngBytes = 0;
    }
    let rows = this.#young.get(render);
    if (rows === undefined) this.#young.set(render, (rows = new WeakMap()));
    rows.set(row, body);
    return body;
  }
}

function makeBody(value: unknown): RowBody {
  const json = JSON.stringify(value);
  return { json, lengthBytes: Buffer.byteLength(json), gzip: undefined, response: undefined };
}
