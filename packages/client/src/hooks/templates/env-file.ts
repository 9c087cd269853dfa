import { errorMessage } from "@steppe/shared";
import { decodeText } from "@steppe/shared/text";
import { bytesOf, trimSpace } from "@steppe/template";

import { errors } from "../../errors/index.js";

/** The escapes inside double quotes. They are JSON's, so that the output of `toJSON` can be read back. */
const ESCAPES: Readonly<Record<string, string>> = {
  '"': '"',
  "\\": "\\",
  "/": "/",
  b: "\b",
  f: "\f",
  n: "\n",
  r: "\r",
  t: "\t",
};

/**
 * Parses lines of `NAME=value` by the rules of hashicorp/go-envparse: quoted and unquoted pieces can be concatenated,
 * an unquoted `#` starts a comment, and double quotes support escapes. @throws `templateFailed`, with the line number
 */
export function parseVariables(text: string): Record<string, string> {
  const variables = new Map<string, string>();
  for (const [i, raw] of linesOf(text).entries()) {
    const line = trimSpace(raw);
    if (line === "" || line === DOS_EOF || line.startsWith("#")) continue;
    try {
      const equals = line.indexOf("=");
      if (equals < 0) throw new Error("there is no =");
      variables.set(nameOf(line.slice(0, equals)), new Value(line.slice(equals + 1)).read());
    } catch (error) {
      throw errors.templateFailed({ reason: `variables, line ${i + 1}: ${(error as Error).message}` }, error);
    }
  }
  return Object.fromEntries(variables);
}

/** The DOS end-of-file marker. */
const DOS_EOF = "\x1a";

/** Splits into lines. A template can produce any bytes, but variables must be valid text. */
function linesOf(text: string): string[] {
  // A source file's BOM was already removed. One from a value is rejected as in go-envparse, and named since it is
  // invisible.
  if (text.startsWith("\uFEFF"))
    throw errors.templateFailed({
      reason: "variables, line 1: the file begins with a byte-order mark (U+FEFF); delete it",
    });
  let known: string;
  try {
    known = decodeText(bytesOf(text), "variables");
  } catch (error) {
    throw errors.templateFailed({ reason: errorMessage(error) }, error);
  }
  // Old Macs ended lines with a carriage return alone.
  return known.split(known.includes("\n") ? "\n" : "\r");
}

function nameOf(text: string): string {
  const name = trimSpace(text).replace(/^export\s+/, "");
  if (name === "") throw new Error("there is no name before =");
  if (!/^[A-Za-z_]/.test(name))
    throw new Error(`a name begins with a letter or _, not with ${JSON.stringify(name[0])}`);
  const wrong = /[^A-Za-z0-9_./]/.exec(name)?.[0];
  if (wrong !== undefined) throw new Error(`a name has letters, digits, _, . and /, not ${JSON.stringify(wrong)}`);
  return name;
}

class Value {
  readonly #text: string;
  #at = 0;

  constructor(text: string) {
    this.#text = trimSpace(text);
  }

  read(): string {
    let value = "";
    /** The end of the value without trailing whitespace. */
    let end = 0;
    for (let char = this.#next(); char !== "" && char !== "#"; char = this.#next()) {
      if (char === "'") value += this.#literal();
      else if (char === '"') value += this.#escaped();
      else value += assertPrintable(char);
      if (!/\s/.test(char)) end = value.length;
    }
    return value.slice(0, end);
  }

  #next(): string {
    return this.#text[this.#at++] ?? "";
  }

  #literal(): string {
    const end = this.#text.indexOf("'", this.#at);
    if (end < 0) throw new Error("a ' is not closed");
    const found = this.#text.slice(this.#at, end);
    this.#at = end + 1;
    return found;
  }

  #escaped(): string {
    let found = "";
    for (let char = this.#next(); char !== '"'; char = this.#next()) {
      if (char === "") throw new Error('a " is not closed');
      found += char === "\\" ? this.#escape() : assertPrintable(char);
    }
    return found;
  }

  #escape(): string {
    const letter = this.#next();
    if (letter !== "u") {
      const found = ESCAPES[letter];
      if (found === undefined) throw new Error(`\\${letter} is not a valid escape sequence`);
      return found;
    }
    const code = this.#hex();
    if (code < 0xd800 || code > 0xdfff) return String.fromCharCode(code);
    const isPair = code < 0xdc00 && this.#next() === "\\" && this.#next() === "u";
    const second = isPair ? this.#hex() : 0;
    if (second < 0xdc00 || second > 0xdfff) throw new Error("half of a \\u pair is missing");
    return String.fromCharCode(code, second);
  }

  #hex(): number {
    const digits = this.#text.slice(this.#at, this.#at + 4);
    if (!/^[0-9a-fA-F]{4}$/.test(digits)) throw new Error("\\u needs four hexadecimal digits");
    this.#at += 4;
    return Number.parseInt(digits, 16);
  }
}

function assertPrintable(char: string): string {
  if (char < " " && char !== "\t") throw new Error(`${JSON.stringify(char)} cannot be in a value`);
  return char;
}
