// The format of `.env` and `env_file`. It is not that of a job's templates, which follows Nomad.
import { describeCharacter } from "@steppe/shared/characters";

import { interpolate, type InterpolationContext } from "./interpolation.js";
import type { Location } from "./problems.js";
import { type Entries, textOf } from "./tree.js";

const BLANKS = /(?:\s+|#[^\n]*)?/y;
const NAME = /(?:export[ \t]+)?([\p{L}\p{N}_.[\]-]*)[^\S\n]*/uy;
const SPACES = /[^\S\n]*/y;
const REST_OF_LINE = /[^\n]*/y;
const ESCAPES: Readonly<Record<string, string>> = {
  a: "\x07",
  b: "\b",
  f: "\f",
  n: "\n",
  r: "\r",
  t: "\t",
  v: "\v",
  $: "$$",
  '"': '"',
  "\\": "\\",
};

class Cursor {
  position = 0;
  line = 1;

  constructor(readonly text: string) {}

  get next(): string {
    const code = this.text.codePointAt(this.position);
    return code === undefined ? "" : String.fromCodePoint(code);
  }

  /** Consumes a sticky pattern that always matches, and returns its group, or else all of it. */
  take(pattern: RegExp): string {
    pattern.lastIndex = this.position;
    const [all = "", group = all] = pattern.exec(this.text) ?? [];
    this.skip(all.length);
    return group;
  }

  skip(length: number): void {
    const end = this.position + length;
    for (; this.position < end; this.position++) if (this.text[this.position] === "\n") this.line++;
  }
}

/**
 * Adds a file's variables to `variables`. A value may use those that are already there, unless `context.lookUp` knows
 * the name. A name without a value is taken from `context.lookUp`.
 */
export function parseEnvFile(text: string, file: string, variables: Entries, context: InterpolationContext): void {
  const { report, lookUp, budget } = context;
  const scope = {
    ...context,
    hidesNames: true,
    lookUp: (name: string) => lookUp(name) ?? (variables.has(name) ? textOf(variables.get(name)) : undefined),
  };
  const cursor = new Cursor(text);
  for (;;) {
    while (cursor.take(BLANKS) !== "");
    if (cursor.next === "") return;
    const at = { file, line: cursor.line };
    budget.spend(at, 1, 0);
    const name = cursor.take(NAME);
    const separator = cursor.next;
    if (separator === "\n" || separator === "") {
      setVariable(variables, name, lookUp(name), at);
    } else if (separator === "=" || separator === ":") {
      cursor.skip(1);
      const value = readValue(cursor, at, scope);
      if (name === "") report.warn(at, "This line has no name before its value, and is ignored.");
      else setVariable(variables, name, value, at);
    } else {
      // The line may be part of a secret, so the message names only characters that are easy to overlook.
      const found = /[\p{C}\u2010-\u201f]/u.test(separator) ? `, but has ${describeCharacter(separator)}` : "";
      const rule = "A name has only letters, digits and `_.-[]`, and a value of several lines needs quotes.";
      report.refuse(at, `This line must be NAME=VALUE or a comment${found}. ${rule}`);
      cursor.take(REST_OF_LINE);
    }
  }
}

/** `format: raw`: a value is the rest of its line, with any quotes and dollar signs. */
export function parseRawEnvFile(text: string, file: string, variables: Entries, context: InterpolationContext): void {
  for (const [index, line] of text.split("\n").entries()) {
    const at = { file, line: index + 1 };
    context.budget.spend(at, 1, 0);
    const statement = line.trimStart();
    if (statement === "" || statement.startsWith("#")) continue;
    const [name = ""] = statement.split("=", 1);
    if (!/^\S+$/.test(name)) context.report.refuse(at, "This line must be NAME=VALUE, without spaces in the name.");
    else setVariable(variables, name, name === statement ? context.lookUp(name) : statement.slice(name.length + 1), at);
  }
}

function setVariable(variables: Entries, name: string, value: string | undefined, at: Location): void {
  if (value !== undefined) variables.set(name, { ...at, value, isInterpolated: true });
}

function readValue(cursor: Cursor, at: Location, context: InterpolationContext): string | undefined {
  const spaces = cursor.take(SPACES);
  const quote = cursor.next;
  if (quote === "#" && spaces !== "")
    context.report.warn(at, 'Compose reads this comment as the value. For an empty value, write `""` before it.');
  if (quote !== '"' && quote !== "'") {
    const [value = ""] = cursor.take(REST_OF_LINE).split(" #", 1);
    return interpolate(value.trimEnd(), at, context).value;
  }
  const { text, position } = cursor;
  let end = position + 1;
  while (end < text.length && text[end] !== quote) end += text[end] === "\\" ? 2 : 1;
  cursor.skip(end + 1 - position);
  if (end >= text.length) {
    context.report.refuse(at, `The value begins with ${quote}, but no ${quote} ends it.`);
    return undefined;
  }
  const content = text.slice(position + 1, end);
  if (quote === "'") return content.replace(/\\./gs, (escape) => (escape === "\\'" ? "'" : escape));
  return interpolate(content.replace(/\\(0\d{0,3}|.)/gs, unescape), at, context).value;
}

function unescape(escape: string, code: string): string {
  if (!code.startsWith("0")) return ESCAPES[code] ?? escape;
  // Compose drops the zero also where no octal byte follows it.
  return /^0[0-3][0-7]{2}$/.test(code) ? String.fromCharCode(parseInt(code, 8)) : `\\${code.slice(1)}`;
}
