import { parseHcl } from "./parser.js";
import { Scanner, type Token } from "./scanner.js";
import { Source } from "./source.js";

/**
 * Formats a file as `nomad fmt` and `terraform fmt` do, so that the tools never undo each other's changes. It indents
 * by two spaces, puts one space around operators, and aligns the equals signs and trailing comments of adjacent lines.
 * Strings and heredocs are left unchanged. Throws HclError if the input is not valid HCL.
 */
export function formatHcl(text: string, filename: string): string {
  parseHcl(text, filename, { hcl1: true });
  const lines = splitLines(new Source(text.replaceAll("\r\n", "\n"), filename));
  const formatted: FormattedLine[] = [];
  const levels: number[] = [];
  for (const tokens of lines) {
    const opened = openedBy(tokens);
    if (opened < 0) close(levels, -opened);
    formatted.push(formatLine(tokens, "  ".repeat(levels.length), opened > 0));
    if (opened > 0) levels.push(opened);
  }
  align(
    formatted,
    (line) => line.equals,
    (line, column) => {
      line.head = line.head.padEnd(column);
    },
  );
  return join(formatted);
}

const OPEN = new Set(["{", "[", "("]);
const CLOSE = new Set(["}", "]", ")"]);

/** A line split for alignment: an attribute's name (`head`), the remaining code (`tail`) and a trailing comment. */
interface FormattedLine {
  head: string;
  /**
   * The column of the equals sign before alignment. Undefined if the line is not aligned, because it is not an
   * attribute or its brackets close on a later line.
   */
  readonly equals: number | undefined;
  readonly tail: string;
  readonly comment: string | undefined;
}

/** Groups tokens by line. A multi-line string or heredoc belongs to the line where it starts. */
function splitLines(source: Source): Token[][] {
  const scanner = new Scanner(source);
  const lines: Token[][] = [[]];
  for (let token = scanner.next(); token.kind !== "end"; token = scanner.next()) {
    if (token.kind === "newline") lines.push([]);
    else lines.at(-1)?.push(token);
  }
  return lines;
}

/** Returns the number of brackets that a line opens, minus the number that it closes. */
function openedBy(tokens: readonly Token[]): number {
  return tokens.reduce((sum, { text }) => sum + Number(OPEN.has(text)) - Number(CLOSE.has(text)), 0);
}

/**
 * Closes `count` brackets. A line indents by one level however many brackets it opens (`object({`), and that level ends
 * when the last of them is closed.
 */
function close(levels: number[], count: number): void {
  for (let left = count; left > 0;) {
    const brackets = levels.pop();
    if (brackets === undefined) return;
    if (brackets > left) levels.push(brackets - left);
    left -= brackets;
  }
}

function formatLine(tokens: readonly Token[], indent: string, open: boolean): FormattedLine {
  const last = tokens.at(-1);
  const comment = isLineComment(last) && tokens.length > 1 ? last.text.trimEnd() : undefined;
  const code = comment === undefined ? tokens : tokens.slice(0, -1);
  const isAttribute = code[1]?.text === "=" && (code[0]?.kind === "identifier" || code[0]?.kind === "quoted");
  const head = isAttribute ? indent + (code[0]?.text ?? "") : "";
  const rest = isAttribute ? code.slice(1) : code;
  const tail = spaced(rest);
  return {
    head,
    equals: isAttribute && !open ? head.length : undefined,
    tail: isAttribute ? tail : tail === "" ? "" : indent + tail,
    comment,
  };
}

/** Whether the token is a `#` or `//` comment. */
function isLineComment(token: Token | undefined): token is Token {
  return token?.kind === "comment" && !token.text.startsWith("/*");
}

/** Joins tokens with canonical spacing. */
function spaced(tokens: readonly Token[]): string {
  let text = "";
  tokens.forEach((token, index) => {
    const before = tokens[index - 1];
    const space = before !== undefined && needsSpace(before, token, tokens[index - 2]);
    text += (space ? " " : "") + (token.kind === "comment" ? token.text.trimEnd() : token.text);
  });
  return text;
}

const TIGHT_AFTER = new Set(["(", "[", ".", "!"]);
const TIGHT_BEFORE = new Set([")", "]", ",", ".", "..."]);
const VALUE_END = new Set([")", "]", "}"]);

function needsSpace(before: Token, token: Token, earlier: Token | undefined): boolean {
  if (TIGHT_BEFORE.has(token.text) || TIGHT_AFTER.has(before.text)) return false;
  const endsValue = (one: Token | undefined): boolean =>
    one !== undefined && (["identifier", "number", "quoted"].includes(one.kind) || VALUE_END.has(one.text));
  if (token.text === "(" || token.text === "[")
    return !endsValue(before) || before.text === "in" || before.text === ":";
  // A minus after an operator is a sign.
  if (before.text === "-" && !endsValue(earlier)) return false;
  if (token.text === "*" && before.text === "[") return false;
  if (before.text === "{" && token.text === "}") return false;
  return true;
}

/** Aligns a column across adjacent lines. A line without that column ends the group. */
function align(
  lines: readonly FormattedLine[],
  columnOf: (line: FormattedLine) => number | undefined,
  set: (line: FormattedLine, column: number) => void,
): void {
  let group: FormattedLine[] = [];
  const flush = (): void => {
    const column = group.map((line) => columnOf(line) ?? 0).reduce((most, each) => Math.max(most, each), 0);
    for (const line of group) set(line, column);
    group = [];
  };
  for (const line of lines) {
    if (columnOf(line) === undefined) flush();
    else group.push(line);
  }
  flush();
}

function codeOf(line: FormattedLine): string {
  return line.head === "" ? line.tail : `${line.head} ${line.tail}`;
}

function join(lines: readonly FormattedLine[]): string {
  // Trailing comments on consecutive lines are aligned.
  const columns = new Map<FormattedLine, number>();
  align(
    lines,
    (line) => (line.comment === undefined ? undefined : codeOf(line).length),
    (line, column) => columns.set(line, column),
  );
  const text = lines
    .map((line) =>
      line.comment === undefined ? codeOf(line) : `${codeOf(line).padEnd(columns.get(line) ?? 0)} ${line.comment}`,
    )
    .join("\n");
  return text === "" ? "" : `${text.replace(/\n+$/, "")}\n`;
}
