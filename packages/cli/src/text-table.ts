import { isUUID } from "@steppe/shared";

/** Lays out rows in aligned columns within `total` characters. Long cells wrap, and are never truncated. */
export function tableLines(rows: readonly (readonly string[])[], total: number): string[][] {
  const widths = fittingWidths(rows, total);
  const join = (texts: readonly string[]): string =>
    texts
      .map((text, column) => text.padEnd(widths[column] ?? 0))
      .join(GAP)
      .trimEnd();
  return rows.map((row) => {
    if (row.every((cell, column) => cell.length <= (widths[column] ?? Infinity))) return [join(row)];
    const cells = row.map((cell, column) => wrapped(cell, widths[column] ?? cell.length));
    const height = Math.max(1, ...cells.map((lines) => lines.length));
    return Array.from({ length: height }, (_, line) => join(cells.map((lines) => lines[line] ?? "")));
  });
}

const GAP = "  ";
/** Narrower columns are unreadable. */
const COLUMN_MIN = 6;
/** An RFC 3339 timestamp. It may wrap between the date and the time. */
const TIME = /^\d{4}-\d\d-\d\dT[\d:.]+Z$/;
/** The position between the version and the commit in the name of a build, which wraps like two words. */
const BEFORE_COMMIT = /(?<=^\d+\.\d+\.\d+\+)/;

/** An ID is copied into the next command, so such a column never wraps, even if the table is then too wide. */
const ID_HEADING = /(^| )ID$|^(Job|Run)$/;

/** Narrows the widest column until the table fits: to its longest word, to its longest part of one, and further. */
function fittingWidths(rows: readonly (readonly string[])[], total: number): number[] {
  const columns = rows[0]?.map((_, column) => rows.map((row) => row[column] ?? "")) ?? [];
  const widths = columns.map((cells) => longest(cells));
  let excess = widths.reduce((sum, width) => sum + width, 0) + GAP.length * (widths.length - 1) - total;
  if (excess <= 0) return widths;
  const words = columns.map((cells) => longest(cells.flatMap((cell) => cell.replace(BEFORE_COMMIT, " ").split(" "))));
  const parts = columns.map((cells) => Math.max(0, ...cells.map(smallestWidth)));
  const pieces = columns.map((cells, column) =>
    Math.max(longest(cells.flatMap((cell) => cell.split(/ |(?<=[-_./:,])/))), parts[column] ?? 0),
  );
  const ids = columns.map(([heading = "", ...cells]) => (ID_HEADING.test(heading) ? longest(cells) : 0));
  const piecesFit = pieces.reduce((sum, width) => sum + width + GAP.length, -GAP.length) <= total;
  for (const limits of [words, ...(piecesFit ? [pieces] : []), parts]) {
    const least = limits.map((width, column) => Math.max(width, ids[column] ?? 0));
    while (excess > 0) {
      const shrinking = widths.map((width, column) => (width > (least[column] ?? 0) ? width : 0));
      const widest = Math.max(0, ...shrinking);
      if (widest === 0) break;
      widths[shrinking.lastIndexOf(widest)] = widest - 1;
      excess--;
    }
  }
  return widths;
}

const longest = (texts: readonly string[]): number => Math.max(0, ...texts.map((text) => text.length));

/** The minimum width of a cell. A UUID never wraps, so that it can be copied. */
function smallestWidth(cell: string): number {
  if (isUUID(cell)) return cell.length;
  return Math.min(cell.length, TIME.test(cell) ? cell.indexOf("T") + 1 : COLUMN_MIN);
}

/** Wraps a cell to `width`, between words if possible. */
export function wrapped(cell: string, width: number): string[] {
  if (cell.length <= width) return [cell];
  if (TIME.test(cell)) return [cell.slice(0, cell.indexOf("T") + 1), cell.slice(cell.indexOf("T") + 1)];
  const lines: string[] = [];
  let rest = cell.replace(BEFORE_COMMIT, " ");
  while (rest.length > width) {
    const end = lineEnd(rest, width);
    lines.push(rest.slice(0, end).trimEnd());
    rest = rest.slice(end).trimStart();
  }
  return rest === "" ? lines : [...lines, rest];
}

/** The position of the line break: at a space, or else after punctuation, or else at `width`. */
function lineEnd(text: string, width: number): number {
  const space = text.lastIndexOf(" ", width);
  if (space > 0) return space;
  const sign = Math.max(...["-", "_", ".", "/", ":", ","].map((one) => text.lastIndexOf(one, width - 1)));
  return sign > width / 2 || (sign > 0 && text.length - sign - 1 <= width) ? sign + 1 : width;
}
