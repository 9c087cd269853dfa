/** How far a log has been copied: the last entry's time, how many bytes with that time there were, and the latest time of all. */
export interface StoredPosition {
  readonly time: string;
  readonly bytes: number;
  /** Entries are not in the order of their times: this may be another entry's. Positions of earlier agents lack it. */
  readonly newest?: string;
}

/** How far the machine's clock may be set back while nobody reads. */
const MARGIN_SECONDS = 600;
/** Parts of a long line have one time, and other entries may stand between them. */
const TIMES_KEPT = 32;
const NOTHING = Buffer.alloc(0);

/**
 * Tells the new entries of a container's log from those that a reconnection shows again. The log's order is always the same, but it is not that of
 * the times: two streams are stamped before they are written, and clocks are set back. So the last entry is looked for by its time and by how many
 * bytes had that time up to it (podman's times are whole seconds); everything after it is new, whatever its time.
 */
export class LogPosition {
  #stored: StoredPosition;
  /** Bytes by time, of the latest entries that were shown on this connection. */
  readonly #shown = new Map<string, number>();
  #repeating = false;
  #time = "";

  constructor(stored: StoredPosition = { time: "", bytes: 0 }) {
    this.#stored = stored;
  }

  get stored(): StoredPosition {
    return this.#stored;
  }

  /** A connection begins, which is to show entries from this second on; undefined for all. */
  reconnect(): number | undefined {
    this.#shown.clear();
    this.#repeating = this.#stored.time !== "";
    return this.#repeating ? Math.max(0, Math.floor(Date.parse(this.#stored.time) / 1000) - MARGIN_SECONDS) : undefined;
  }

  /** Takes the next entry; returns what of it is new. Without a time it goes on with the one before it. */
  take(known: string | undefined, text: Buffer): Buffer {
    const time = known ?? this.#time;
    this.#time = time;
    const bytes = (this.#shown.get(time) ?? 0) + text.length;
    this.#shown.delete(time);
    this.#shown.set(time, bytes);
    if (this.#shown.size > TIMES_KEPT) this.#shown.delete(this.#shown.keys().next().value as string);
    if (!this.#repeating) return this.#advance(time, bytes, text);
    const { time: last, bytes: copied, newest = last } = this.#stored;
    // What was copied last is no longer in the log, which the engine keeps short.
    if (compareTimes(time, newest) > 0) return this.#advance(time, bytes, text);
    if (time !== last || bytes < copied) return NOTHING;
    return this.#advance(time, bytes, text.subarray(text.length - (bytes - copied)));
  }

  #advance(time: string, bytes: number, fresh: Buffer): Buffer {
    const { time: last, newest = last } = this.#stored;
    this.#repeating = false;
    this.#stored = { time, bytes, newest: compareTimes(time, newest) > 0 ? time : newest };
    return fresh;
  }
}

/** Times in RFC 3339, with up to nine digits of a second, or none. */
function compareTimes(a: string, b: string): number {
  if (a === b) return 0;
  if (b === "") return 1;
  const [aMs, bMs] = [Date.parse(a), Date.parse(b)];
  if (aMs !== bMs) return aMs - bMs;
  const fraction = (time: string): string => (/\.(\d+)/.exec(time)?.[1] ?? "").padEnd(9, "0");
  return fraction(a) < fraction(b) ? -1 : 1;
}
