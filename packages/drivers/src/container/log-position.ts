/** How far a log has been copied: the last entry's timestamp, and the number of bytes copied with that timestamp. */
export interface StoredPosition {
  readonly time: string;
  readonly bytes: number;
  /** The latest timestamp so far, since entries are not sorted by time. Missing in files of older agents. */
  readonly newest?: string;
}

/** How far the clock can be set back while the log is not being read, without losing output. */
const MARGIN_SECONDS = 600;
/** How many timestamps are tracked. The parts of a long line share one, and other entries can come between them. */
const TIMESTAMPS_TRACKED = 32;
const NOTHING = Buffer.alloc(0);

/**
 * Separates new log entries from those that the engine repeats after a reconnect. The log's order is stable, but it is
 * not sorted by time: stdout and stderr are stamped before they are written, and clocks can be set back. So the last
 * copied entry is identified by its timestamp and by the byte count with that timestamp (Podman's have a resolution of
 * one second). Everything after it is new, whatever its timestamp.
 */
export class LogPosition {
  #stored: StoredPosition;
  /** Byte counts by timestamp, for the latest entries received on this connection. */
  readonly #received = new Map<string, number>();
  #repeating = false;
  #time = "";

  constructor(stored: StoredPosition = { time: "", bytes: 0 }) {
    this.#stored = stored;
  }

  get stored(): StoredPosition {
    return this.#stored;
  }

  /** Call this before each connection. Returns its `since` parameter in seconds, or undefined for the whole log. */
  reconnect(): number | undefined {
    this.#received.clear();
    this.#repeating = this.#stored.time !== "";
    return this.#repeating ? Math.max(0, Math.floor(Date.parse(this.#stored.time) / 1000) - MARGIN_SECONDS) : undefined;
  }

  /**
   * Consumes the next entry and returns the part that is new. An entry without a timestamp continues the previous one.
   */
  take(known: string | undefined, text: Buffer): Buffer {
    const time = known ?? this.#time;
    this.#time = time;
    const bytes = (this.#received.get(time) ?? 0) + text.length;
    this.#received.delete(time);
    this.#received.set(time, bytes);
    if (this.#received.size > TIMESTAMPS_TRACKED) this.#received.delete(this.#received.keys().next().value as string);
    if (!this.#repeating) return this.#advance(time, bytes, text);
    const { time: last, bytes: copied, newest = last } = this.#stored;
    // The engine has rotated the last copied entry out of its log.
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
