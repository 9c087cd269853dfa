/** Source text with its file name. Positions are offsets. Lines and columns are computed on demand. */
export class Source {
  #lineStarts: number[] | undefined;

  constructor(
    readonly text: string,
    readonly filename: string,
  ) {}

  /** Returns the 1-based line and column of an offset. Columns count code points, not UTF-16 units. */
  position(offset: number): { line: number; column: number } {
    const starts = (this.#lineStarts ??= lineStarts(this.text));
    let low = 0;
    let high = starts.length - 1;
    while (low < high) {
      const middle = (low + high + 1) >> 1;
      if ((starts[middle] ?? 0) <= offset) low = middle;
      else high = middle - 1;
    }
    const start = starts[low] ?? 0;
    return { line: low + 1, column: [...this.text.slice(start, offset)].length + 1 };
  }

  /** Returns a line by its 1-based number, without the newline. */
  line(number: number): string {
    const starts = (this.#lineStarts ??= lineStarts(this.text));
    const start = starts[number - 1] ?? this.text.length;
    return this.text.slice(start, starts[number] ?? this.text.length).replace(/\r?\n$/, "");
  }
}

function lineStarts(text: string): number[] {
  const starts = [0];
  for (let at = text.indexOf("\n"); at !== -1; at = text.indexOf("\n", at + 1)) starts.push(at + 1);
  return starts;
}

/** A piece of a source: [start, end). */
export interface Range {
  readonly source: Source;
  readonly start: number;
  readonly end: number;
}

export function rangeBetween(first: Range, last: Range): Range {
  return { source: first.source, start: first.start, end: last.end };
}

/** `job.hcl:3,5-12`, or `job.hcl:3,5-4,2` where it spans lines. */
export function describeRange(range: Range): string {
  const from = range.source.position(range.start);
  const to = range.source.position(range.end);
  const end = from.line === to.line ? String(to.column) : `${to.line},${to.column}`;
  return `${range.source.filename}:${from.line},${from.column}-${end}`;
}

const EXCERPT_COLUMNS_MAX = 160;

/** The line that a range starts in, with carets below the range. */
export function excerpt(range: Range): string {
  const from = range.source.position(range.start);
  const to = range.source.position(range.end);
  const whole = [...range.source.line(from.line).replace(/[\t\r]/g, " ")];
  // Show only the part of a very long line, such as minified JSON, that surrounds the error.
  const cut = Math.max(0, from.column - 1 - EXCERPT_COLUMNS_MAX / 2);
  const line = whole.slice(cut, cut + EXCERPT_COLUMNS_MAX);
  const column = from.column - 1 - cut;
  const end = to.line === from.line ? to.column - 1 - cut : line.length;
  const carets = "^".repeat(Math.max(1, Math.min(end, line.length) - column));
  const gutter = String(from.line);
  return `  ${gutter} | ${line.join("")}\n  ${" ".repeat(gutter.length)} | ${" ".repeat(column)}${carets}`;
}
