import { type Clock, errorMessage, EventLoopSlices, pause, Semaphore, SteppeError } from "@steppe/shared";

import {
  allocationLabel,
  BATCH_BYTES,
  FRAME_BYTES,
  type LogLine,
  type LogOrigin,
  type NodeLogFrame,
} from "./frames.js";
import { lineMatcherOf } from "./line-matcher.js";
import type { MatchLines } from "./line-selection.js";
import { LogReader, type ReadLine } from "./log-reader.js";
import { EXACT_WITHIN_MS, type LogSource } from "./log-source.js";
import type { LogQuery } from "./query.js";
import { TimeQueue } from "./time-queue.js";

/** A followed line is held for this long, so that the lines before it have reached their files and have their marks. */
const HOLD_MS = 500;
const POLL_MS = 250;
/** How many outputs are read at once. */
const READS_MAX = 8;

export interface NodeLogsOptions {
  /** The wanted outputs. It is called again while following, to find new allocations. */
  readonly sources: () => readonly LogSource[];
  readonly query: LogQuery;
  /** The namespace of the job. */
  readonly namespace?: string | undefined;
  readonly clock: Clock;
  readonly signal: AbortSignal;
  /** How often a followed log is checked for new output. */
  readonly pollMs?: number;
}

const keyOf = ({ AllocID, Task, Type }: LogOrigin): string => `${AllocID} ${Type} ${Task}`;

/** Merges the outputs of one node in order of time. It reads only as fast as its batches of frames are consumed. */
export async function* readNodeLogs(options: NodeLogsOptions): AsyncGenerator<NodeLogFrame[]> {
  try {
    yield* new NodeLogs(options).batches();
  } catch (error) {
    // Other errors concern one node. This one would come from every node, and again after a retry.
    if (!(error instanceof SteppeError && error.code.endsWith("LogPattern"))) throw error;
    yield [{ Error: errorMessage(error) }];
  }
}

class NodeLogs {
  readonly #options: NodeLogsOptions;
  readonly #reads = new Semaphore(READS_MAX);
  readonly #slices: EventLoopSlices;
  readonly #match: MatchLines | undefined;
  #readers = new Map<string, LogReader>();
  /** Each output starts at its own last `lines`. So many of the oldest are not among the last of all outputs. */
  #surplus = 0;

  constructor(options: NodeLogsOptions) {
    const { query, clock, signal } = options;
    const { pattern } = query;
    this.#options = options;
    this.#slices = new EventLoopSlices(clock);
    this.#match = pattern && ((data) => lineMatcherOf(clock).match(pattern, data, signal, options.namespace));
  }

  async *batches(): AsyncGenerator<NodeLogFrame[]> {
    const { query, clock, signal, pollMs = POLL_MS } = this.#options;
    const total = await this.#openNew(query);
    const Count = Math.min(total, query.lines ?? 0);
    this.#surplus = total - Count;
    const rotatedMs = [...this.#readers.values()].reduce((ms, one) => Math.max(ms, one.rotatedThroughMs ?? 0), 0);
    yield [{ Count, ...(rotatedMs > 0 && { RotatedThrough: new Date(rotatedMs).toISOString() }) }];
    if (!query.follow) return yield* this.#merge(Infinity);
    while (!signal.aborted) {
      const throughMs = Math.floor(clock.nowMs()) - HOLD_MS;
      await this.#openNew({ ...query, lines: undefined });
      for (const reader of this.#readers.values()) reader.refresh();
      yield* this.#merge(throughMs);
      yield [{ Through: new Date(throughMs).toISOString() }];
      await pause(clock, pollMs, signal);
    }
  }

  /** Opens the outputs that are new, and forgets those that were collected. Returns the sum of their counts. */
  async #openNew(query: LogQuery): Promise<number> {
    const known = this.#readers;
    const added: LogReader[] = [];
    this.#readers = new Map();
    for (const source of this.#options.sources()) {
      const key = keyOf(source.origin);
      const reader = known.get(key) ?? new LogReader(source, query, this.#match);
      if (!known.has(key)) added.push(reader);
      this.#readers.set(key, reader);
    }
    const counts = await this.#forEach(added, (reader) => reader.open());
    return counts.reduce((sum, count) => sum + count, 0);
  }

  /** After one reader has failed, no further reader is started: each could take a pattern's whole timeout. */
  async #forEach<T>(readers: readonly LogReader[], step: (reader: LogReader) => Promise<T>): Promise<T[]> {
    const failed = new AbortController();
    const run = async (reader: LogReader): Promise<T> => {
      failed.signal.throwIfAborted();
      this.#options.signal.throwIfAborted();
      if (this.#slices.isOver()) await this.#slices.next();
      return await step(reader);
    };
    return await Promise.all(readers.map((reader) => this.#reads.run(() => run(reader)))).catch((error: unknown) => {
      failed.abort(error);
      throw error;
    });
  }

  /** Yields the lines before `throughMs`. */
  async *#merge(throughMs: number): AsyncGenerator<NodeLogFrame[], void> {
    const readers = [...this.#readers.values()];
    // A time in the future is from before the clock was set back. Waiting for it would stop the output.
    const isDue = (line: ReadLine | undefined): line is ReadLine =>
      line !== undefined && (line.timeMs < throughMs || line.timeMs > this.#options.clock.nowMs() + EXACT_WITHIN_MS);
    const queue = new TimeQueue<{ reader: LogReader; line: ReadLine }>();
    for (const { reader, line } of await this.#forEach(readers, async (one) => ({
      reader: one,
      line: await one.peek(),
    })))
      if (isDue(line)) queue.add(line.timeMs, { reader, line });
    let batch: NodeLogFrame[] = [];
    let bytes = 0;
    for (let first = queue.take(); first !== undefined; first = queue.take()) {
      const { reader } = first;
      let line: ReadLine | undefined = first.line;
      for (; isDue(line) && line.timeMs <= queue.earliestMs; line = await reader.peek()) {
        reader.advance(line);
        if (this.#surplus > 0) this.#surplus--;
        else batch.push(lineFrame(reader.source.origin, line));
        bytes += FRAME_BYTES + line.data.length;
        if (bytes < BATCH_BYTES) continue;
        yield batch;
        [batch, bytes] = [[], 0];
        if (this.#slices.isOver()) await this.#slices.next();
      }
      if (isDue(line)) queue.add(line.timeMs, { reader, line });
    }
    yield [...batch, ...readers.flatMap(skipNotice)];
  }
}

function lineFrame(origin: LogOrigin, { data, file, offset, timeMs, isEstimated }: ReadLine): LogLine {
  const { JobID, AllocID, AllocName, Task, Type } = origin;
  const Time = new Date(timeMs).toISOString();
  const line = { Time, JobID, AllocID, AllocName, Task, Type, File: file, Offset: offset, Data: data.toString() };
  return isEstimated ? Object.assign(line, { Estimated: true as const }) : line;
}

function skipNotice(reader: LogReader): NodeLogFrame[] {
  if (!reader.hasSkipped) return [];
  reader.hasSkipped = false;
  const { origin } = reader.source;
  const name = `${origin.AllocID.slice(0, 8)} ${allocationLabel(origin.JobID, origin)} ${origin.Task} ${origin.Type}`;
  return [{ Kind: "skipped", Notice: `Some lines of ${name} were removed before they could be read` }];
}
