import type { LogLine } from "./frames.js";
import { EXACT_WITHIN_MS } from "./log-source.js";

/** How late a line can reach its file, such as from a container engine that is busy. */
const OVERLAP_MS = 30_000;
/** Outputs without recent lines are forgotten when there are more than this. */
const OUTPUTS_MAX = 10_000;

interface LastLine {
  readonly file: number;
  readonly offset: number;
  readonly timeMs: number;
  readonly connection: number;
}

/**
 * Continues a followed log on a new connection, with each line once. The new request starts somewhat before the point
 * that was reached, and repeated lines are recognized by their position in their file. So neither a server nor a node
 * has to remember a reader, and any server can continue.
 */
export class LogResume {
  readonly #last = new Map<string, LastLine>();
  #connection = 0;
  /** Lines before this time were not requested. */
  #firstMs: number | undefined;
  #throughMs = 0;

  /** Call this before each request. Returns its `since`, or undefined if the first request is to be repeated. */
  reconnect(): number | undefined {
    this.#connection++;
    return this.#firstMs === undefined ? undefined : Math.max(this.#firstMs, this.#throughMs - OVERLAP_MS);
  }

  /** Records that every line before this time has been received. */
  reach(throughMs: number): void {
    this.#firstMs ??= throughMs;
    this.#throughMs = throughMs;
    if (this.#last.size <= OUTPUTS_MAX) return;
    for (const [key, { timeMs }] of this.#last) if (timeMs < throughMs - OVERLAP_MS) this.#last.delete(key);
  }

  /** Records a line. Returns false if an earlier connection has delivered it. */
  accept({ AllocID, Task, Type, File: file, Offset: offset, Estimated }: LogLine, timeMs: number): boolean {
    const key = `${AllocID} ${Type} ${Task}`;
    const last = this.#last.get(key);
    this.#firstMs = Math.min(this.#firstMs ?? timeMs, timeMs);
    if (last !== undefined && last.connection < this.#connection) {
      const isBehind = file < last.file || (file === last.file && offset <= last.offset);
      // A later line at an earlier position is from a file that was truncated.
      if (isBehind && (Estimated || timeMs <= last.timeMs + EXACT_WITHIN_MS)) return false;
    }
    this.#last.set(key, { file, offset, timeMs, connection: this.#connection });
    return true;
  }
}
