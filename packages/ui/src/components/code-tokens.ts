const TOKEN =
  /(?<comment>#[^\n]*|\/\/[^\n]*|\/\*[\s\S]*?\*\/)|(?<key>"(?:[^"\\\n]|\\.)*"(?=\s*:)|\b[A-Za-z_][\w-]*(?=\s*=[^=]))|(?<string>"(?:[^"\\\n]|\\.)*"|<<-?(\w+)[\s\S]*?\n\s*\4\b)|(?<number>\b\d+(?:\.\d+)?\b|\b(?:true|false|null)\b)|(?<block>\b[A-Za-z_][\w-]*(?=(?:\s+"[^"\n]*")*\s*\{))/g;

/** Splits a text into tokens with their CSS class. Text between tokens has the class "". */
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

/** A range of the text with an error. */
export interface Fault {
  readonly line: number;
  readonly start: number;
  readonly end: number;
  readonly message: string;
}

/** Like `tokens`, but split at the boundaries of errors, whose ranges get the class `fault`. */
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

/** The server's format: `FILE:LINE,COLUMN-COLUMN: message`, or `FILE:LINE,COLUMN-LINE,COLUMN: message`. */
const HCL_POSITION = /^.*?:(\d+),(\d+)-(?:(\d+),)?(\d+): (.*)$/gm;
/** The list of valid names is cut from the message, because completion offers them. */
const ALTERNATIVES = / An? \S+ block may have .*/;
/** The format of `JSON.parse` errors. */
const JSON_POSITION = /^(.*) at position (\d+)/;

/** Extracts the error ranges from a parser's message. */
export function faultsIn(text: string, message: string): Fault[] {
  const lines = text.split("\n");
  const offsetOf = (line: number, column: number): number =>
    lines.slice(0, line - 1).reduce((sum, { length }) => sum + length + 1, 0) +
    [...(lines[line - 1] ?? "")].slice(0, column - 1).join("").length;
  const fault = (line: number, start: number, end: number, what: string): Fault => ({
    line,
    message: what.replace(ALTERNATIVES, ""),
    // There is no character to mark at the end of a line, so mark the previous one.
    start: text[start] === undefined || text[start] === "\n" ? Math.max(0, start - 1) : start,
    end: Math.max(end, start + 1),
  });
  const json = JSON_POSITION.exec(message);
  if (json !== null) {
    const start = Number(json[2]);
    return [fault(text.slice(0, start).split("\n").length, start, start + 1, json[1] ?? "")];
  }
  return [...message.matchAll(HCL_POSITION)].map(([, line, from, lastLine, to, what = ""]) =>
    fault(Number(line), offsetOf(Number(line), Number(from)), offsetOf(Number(lastLine ?? line), Number(to)), what),
  );
}
