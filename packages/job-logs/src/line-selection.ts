import { lineEnd, lineStarts } from "./lines.js";
import type { LogFile, LogSource } from "./log-source.js";
import type { LogQuery } from "./query.js";

/** How far beyond a block a match is looked for. */
const NEIGHBOUR_BYTES = 64 * 1024;

/** Returns the offsets of the lines of a block that match the query's pattern. */
export type MatchLines = (data: Buffer) => Promise<Uint32Array>;

/** Whole lines of one file. */
export interface FileBlock {
  readonly file: LogFile;
  readonly offset: number;
  readonly data: Buffer;
}

/**
 * The offsets of a block's lines that match, or are the context of a match. That match may be outside the block, so the
 * result does not depend on where blocks end, or on the direction in which they are read.
 */
export async function selectLines(
  source: LogSource,
  { file, offset, data }: FileBlock,
  match: MatchLines,
  { before = 0, after = 0 }: LogQuery,
): Promise<Uint32Array> {
  if (before + after === 0) return await match(data);
  const headStart = after === 0 ? offset : Math.max(0, offset - NEIGHBOUR_BYTES);
  const readHead = await source.read(file.index, headStart, offset - headStart);
  const head = readHead.subarray(headStart === 0 ? 0 : lineEnd(readHead, 0));
  const tailBytes = before === 0 ? 0 : Math.min(NEIGHBOUR_BYTES, file.size - offset - data.length);
  const whole = Buffer.concat([head, data, await source.read(file.index, offset + data.length, tailBytes)]);
  const starts = lineStarts(whole);
  const matches = new Set(await match(whole));
  const selected: number[] = [];
  let next = 0;
  for (const [line, start] of starts.entries()) {
    if (!matches.has(start)) continue;
    for (const near of starts.slice(Math.max(next, line - before), line + after + 1)) selected.push(near - head.length);
    next = line + after + 1;
  }
  return Uint32Array.from(selected.filter((start) => start >= 0 && start < data.length));
}
