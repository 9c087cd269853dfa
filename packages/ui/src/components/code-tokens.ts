const TOKEN =
  /(?<comment>#[^\n]*|\/\/[^\n]*|\/\*[\s\S]*?\*\/)|(?<key>"(?:[^"\\\n]|\\.)*"(?=\s*:)|\b[A-Za-z_][\w-]*(?=\s*=[^=]))|(?<string>"(?:[^"\\\n]|\\.)*"|<<-?(\w+)[\s\S]*?\n\s*\4\b)|(?<number>\b\d+(?:\.\d+)?\b|\b(?:true|false|null)\b)|(?<block>\b[A-Za-z_][\w-]*(?=(?:\s+"[^"\n]*")*\s*\{))/g;

/** The parts of a text with the class of each; what has none is between them. */
export function tokens(text: string): [kind: string, text: string][] {
  const parts: [string, string][] = [];
  let end = 0;
  for (const match of text.matchAll(TOKEN)) {
    if (match.index > end) parts.push(["", text.slice(end, match.index)]);
    const kind = Object.entries(match.groups ?? {}).find(([, found]) => found !== undefined)?.[0] ?? "";
    parts.push([kind, match[0]]);
    end = match.index + match[0].length;
  }
  if (end < text.length) parts.push(["", text.slice(end)]);
  return parts;
}

/** A place in a text that is wrong. */
export interface Fault {
  readonly line: number;
  readonly start: number;
  readonly end: number;
  readonly message: string;
}

/** The same parts, cut where faults begin and end. */
export function markedTokens(text: string, faults: readonly Fault[]): [kind: string, text: string][] {
  const cuts = faults.flatMap(({ start, end }) => [start, end]);
  const parts: [string, string][] = [];
  let at = 0;
  for (const [kind, token] of tokens(text)) {
    const inside = cuts.filter((cut) => cut > at && cut < at + token.length).sort((a, b) => a - b);
    for (const [index, from] of [at, ...inside].entries()) {
      const piece = token.slice(from - at, (inside[index] ?? Infinity) - at);
      const isFault = faults.some(({ start, end }) => from >= start && from < end);
      parts.push([isFault ? `${kind} fault` : kind, piece]);
    }
    at += token.length;
  }
  return parts;
}

/** `FILE:LINE,COLUMN-COLUMN: what is wrong`, as the servers tell it, or with a line after the second column's place. */
const PLACE = /^.*?:(\d+),(\d+)-(?:(\d+),)?(\d+): (.*)$/gm;
/** What else could stand there is offered as one writes. */
const ALTERNATIVES = / An? \S+ block may have .*/;
/** As browsers say it of JSON. */
const JSON_PLACE = /^(.*) at position (\d+)/;

/** Where a text is wrong, out of what is said of it. */
export function faultsIn(text: string, message: string): Fault[] {
  const lines = text.split("\n");
  const offsetOf = (line: number, column: number): number =>
    lines.slice(0, line - 1).reduce((sum, { length }) => sum + length + 1, 0) +
    [...(lines[line - 1] ?? "")].slice(0, column - 1).join("").length;
  const fault = (line: number, start: number, end: number, what: string): Fault => ({
    line,
    message: what.replace(ALTERNATIVES, ""),
    // At the end of a line there is nothing to mark but what is before it.
    start: text[start] === undefined || text[start] === "\n" ? Math.max(0, start - 1) : start,
    end: Math.max(end, start + 1),
  });
  const json = JSON_PLACE.exec(message);
  if (json !== null) {
    const start = Number(json[2]);
    return [fault(text.slice(0, start).split("\n").length, start, start + 1, json[1] ?? "")];
  }
  return [...message.matchAll(PLACE)].map(([, line, from, lastLine, to, what = ""]) =>
    fault(Number(line), offsetOf(Number(line), Number(from)), offsetOf(Number(lastLine ?? line), Number(to)), what),
  );
}
