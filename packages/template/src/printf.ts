import { bytesOf, isRawByte } from "./bytes.js";
import { formatFloat, type GoNumber, asNumber } from "./numbers.js";
import { isNil, isText, mapEntries, numericValue, formatGoValue, textOf, typeOf } from "./values.js";

const WIDTH_MAX = 1_000;

interface Flags {
  readonly plus: boolean;
  readonly minus: boolean;
  readonly sharp: boolean;
  readonly space: boolean;
  readonly zero: boolean;
  readonly width: number | undefined;
  readonly precision: number | undefined;
}

const FLAGS = /[#0+\- ]*/y;
const INDEX = /\[(\d+)\]/y;
const NUMBER = /\d+/y;

/** Go's fmt.Sprintf (pkg.go.dev/fmt, "Printing"), including its `%!` markers for errors in the format. */
export function printf(format: string, values: readonly unknown[]): string {
  return new Format(format, values).toString();
}

/** Go's fmt.Sprint: it adds a space between two operands if neither is a string. */
export function print(values: readonly unknown[]): string {
  return values
    .map((value, i) => (i > 0 && !isText(value) && !isText(values[i - 1]) ? " " : "") + formatGoValue(value))
    .join("");
}

class Format {
  readonly #format: string;
  readonly #values: readonly unknown[];
  #at = 0;
  #next = 0;
  #reordered = false;
  #isIndexGood = true;

  constructor(format: string, values: readonly unknown[]) {
    this.#format = format;
    this.#values = values;
  }

  toString(): string {
    let text = "";
    for (;;) {
      const percent = this.#format.indexOf("%", this.#at);
      text += this.#format.slice(this.#at, percent < 0 ? undefined : percent);
      if (percent < 0) break;
      this.#at = percent + 1;
      text += this.#verb();
    }
    if (this.#reordered || this.#next >= this.#values.length) return text;
    const extra = this.#values.slice(this.#next);
    return `${text}%!(EXTRA ${extra.map((value) => (isNil(value) ? "<nil>" : `${typeOf(value)}=${formatGoValue(value)}`)).join(", ")})`;
  }

  #verb(): string {
    const given = this.#take(FLAGS)?.[0] ?? "";
    let minus = given.includes("-");
    this.#isIndexGood = true;
    this.#index();
    let errorMarker = "";
    let width = this.#size();
    if (width === "bad") [width, errorMarker] = [undefined, "%!(BADWIDTH)"];
    if (width !== undefined && width < 0) [width, minus] = [-width, true];
    let precision: number | undefined;
    if (this.#format[this.#at] === ".") {
      this.#at++;
      this.#index();
      const size = this.#size() ?? 0;
      if (size === "bad" || size < 0) errorMarker += "%!(BADPREC)";
      else precision = size;
    }
    this.#index();
    const verb = String.fromCodePoint(this.#format.codePointAt(this.#at) ?? 0);
    if (this.#at >= this.#format.length) return `${errorMarker}%!(NOVERB)`;
    this.#at += verb.length;
    if (verb === "%") return `${errorMarker}%`;
    if (!this.#isIndexGood) return `${errorMarker}%!${verb}(BADINDEX)`;
    if (this.#next >= this.#values.length) return `${errorMarker}%!${verb}(MISSING)`;
    const flags = {
      plus: given.includes("+"),
      sharp: given.includes("#"),
      space: given.includes(" "),
      minus,
      zero: given.includes("0") && !minus,
      width,
      precision,
    };
    return errorMarker + formatValue(verb, this.#values[this.#next++], flags);
  }

  /** Parses `[n]`, which selects the next argument. */
  #index(): void {
    if (this.#format[this.#at] !== "[") return;
    this.#reordered = true;
    const found = this.#take(INDEX);
    const index = Number(found?.[1] ?? 0);
    if (found && index >= 1 && index <= this.#values.length) this.#next = index - 1;
    else this.#isIndexGood = false;
    if (!found) this.#at = Math.max(this.#at + 1, this.#format.indexOf("]", this.#at) + 1);
  }

  /** Parses a width or precision: digits, or `*` to take it from an argument. */
  #size(): number | "bad" | undefined {
    if (this.#format[this.#at] !== "*") {
      const digits = this.#take(NUMBER)?.[0];
      return digits === undefined ? undefined : Math.min(WIDTH_MAX, Number(digits));
    }
    this.#at++;
    const number = asNumber(this.#values[this.#next++]);
    if (number?.kind !== "int" || Math.abs(Number(number.value)) > 1e6) return "bad";
    return Math.max(-WIDTH_MAX, Math.min(WIDTH_MAX, Number(number.value)));
  }

  #take(pattern: RegExp): RegExpExecArray | null {
    pattern.lastIndex = this.#at;
    const found = pattern.exec(this.#format);
    if (found) this.#at = pattern.lastIndex;
    return found;
  }
}

function formatValue(verb: string, value: unknown, flags: Flags): string {
  if (verb === "T") return padded(typeOf(value), flags);
  if (isNil(value)) return verb === "v" ? padded("<nil>", flags) : `%!${verb}(<nil>)`;
  if (verb === "v" && flags.sharp) return goSyntaxOf(value);
  // In `%+v` the plus requests field names, not a sign.
  if (verb === "v" && flags.plus) return formatValue(verb, value, { ...flags, plus: false });
  const number = asNumber(value);
  if (number) return formatNumber(verb, number, flags) ?? badVerb(verb, value, flags);
  if (typeof value === "boolean")
    return verb === "t" || verb === "v" ? padded(String(value), flags) : badVerb(verb, value, flags);
  if (Array.isArray(value)) return `[${value.map((item) => formatValue(verb, item, flags)).join(" ")}]`;
  const entries = mapEntries(value);
  if (entries)
    return `map[${entries.map(([key, item]) => `${formatValue(verb, key, flags)}:${formatValue(verb, item, flags)}`).join(" ")}]`;
  // For a Vault number with `%d`, Go would put an error text into the file.
  const ofVault = asNumber(numericValue(value));
  return (
    text(verb, textOf(value), flags) ?? (ofVault && formatNumber(verb, ofVault, flags)) ?? badVerb(verb, value, flags)
  );
}

const formatNumber = (verb: string, { kind, value }: GoNumber, flags: Flags): string | undefined =>
  kind === "int" ? integer(verb, value, flags) : float(verb, value, flags);

/** Go applies the width and the precision to the value inside its error text. */
const badVerb = (verb: string, value: unknown, flags: Flags): string =>
  `%!${verb}(${typeOf(value)}=${formatValue("v", value, { ...flags, sharp: false })})`;

const BASES: Readonly<Record<string, readonly [number, string]>> = {
  d: [10, ""],
  v: [10, ""],
  b: [2, "0b"],
  o: [8, "0"],
  O: [8, "0o"],
  x: [16, "0x"],
  X: [16, "0X"],
};

function integer(verb: string, value: bigint, flags: Flags): string | undefined {
  if (verb === "c") return padded(characterOf(value), flags);
  if (verb === "q") return padded(quoted(characterOf(value), "'", flags.plus), flags);
  if (verb === "U") {
    const shown = `U+${value
      .toString(16)
      .toUpperCase()
      .padStart(flags.precision ?? 4, "0")}`;
    return padded(flags.sharp ? `${shown} '${characterOf(value)}'` : shown, { ...flags, zero: false });
  }
  const base = BASES[verb];
  if (!base) return undefined;
  const sign = value < 0n ? "-" : flags.plus ? "+" : flags.space ? " " : "";
  let digits = (value < 0n ? -value : value).toString(base[0]);
  if (flags.precision === 0 && value === 0n) return " ".repeat(flags.width ?? 0);
  const zeros = flags.precision ?? (flags.zero && flags.width !== undefined ? flags.width - sign.length : 0);
  digits = digits.padStart(zeros, "0");
  if (verb === "X") digits = digits.toUpperCase();
  const isPrefixed = verb === "O" || (flags.sharp && !(verb === "o" && digits.startsWith("0")));
  return padded(`${sign}${isPrefixed ? base[1] : ""}${digits}`, { ...flags, zero: false });
}

function characterOf(value: bigint): string {
  const isCharacter = value >= 0n && value <= 0x10ffffn && !(value >= 0xd800n && value <= 0xdfffn);
  return String.fromCodePoint(isCharacter ? Number(value) : 0xfffd);
}

function float(verb: string, value: number, flags: Flags): string | undefined {
  const style = verb === "v" ? "g" : verb.toLowerCase();
  if (style !== "e" && style !== "f" && style !== "g") return undefined;
  const precision = flags.precision ?? (style === "g" ? undefined : 6);
  const found = formatFloat(value, style, precision);
  const shown = verb === "E" || verb === "G" ? found.toUpperCase() : found;
  const digits = shown.replace(/^[+-]/, "");
  const sign = shown.startsWith("-") ? "-" : flags.plus ? "+" : flags.space ? " " : shown.startsWith("+") ? "+" : "";
  if (!flags.zero || !Number.isFinite(value)) return padded(sign + digits, { ...flags, zero: false });
  return sign + digits.padStart((flags.width ?? 0) - sign.length, "0");
}

function text(verb: string, value: string, flags: Flags): string | undefined {
  const cut = flags.precision === undefined ? value : [...value].slice(0, flags.precision).join("");
  switch (verb) {
    case "s":
    case "v":
      return padded(cut, flags);
    case "q":
      return padded(
        flags.sharp && !/[`\p{Cc}\uFEFF]/u.test(cut.replaceAll("\t", "")) ? `\`${cut}\`` : quoted(cut, '"', flags.plus),
        flags,
      );
    case "x":
    case "X": {
      const bytes = bytesOf(value).subarray(0, flags.precision);
      const pairs = [...bytes].map((byte) => byte.toString(16).padStart(2, "0"));
      const prefix = flags.sharp ? "0x" : "";
      const hex = flags.space
        ? pairs.map((pair) => prefix + pair).join(" ")
        : (pairs.length > 0 ? prefix : "") + pairs.join("");
      return padded(verb === "X" ? hex.toUpperCase() : hex, flags);
    }
    default:
      return undefined;
  }
}

function padded(shown: string, { width = 0, minus, zero }: Flags): string {
  const missing = width - [...shown].length;
  if (missing <= 0) return shown;
  return minus ? shown + " ".repeat(missing) : (zero ? "0" : " ").repeat(missing) + shown;
}

const ESCAPES: Readonly<Record<string, string>> = {
  "\x07": "\\a",
  "\b": "\\b",
  "\f": "\\f",
  "\n": "\\n",
  "\r": "\\r",
  "\t": "\\t",
  "\v": "\\v",
  "\\": "\\\\",
};
const PRINTABLE = /^[\p{L}\p{M}\p{N}\p{P}\p{S} ]$/u;

/** Go's strconv.Quote. */
export function quoted(value: string, mark = '"', asciiOnly = false): string {
  const hex = (code: number, digits: number): string => code.toString(16).padStart(digits, "0");
  const shown = [...value].map((char) => {
    const code = char.codePointAt(0) ?? 0;
    if (char === mark) return `\\${mark}`;
    if (isRawByte(char)) return `\\x${hex(code - 0xdc00, 2)}`;
    const escape = ESCAPES[char];
    if (escape !== undefined) return escape;
    if (PRINTABLE.test(char) && (!asciiOnly || code < 0x80)) return char;
    if (code < 0x20 || code === 0x7f) return `\\x${hex(code, 2)}`;
    return code > 0xffff ? `\\U${hex(code, 8)}` : `\\u${hex(code, 4)}`;
  });
  return mark + shown.join("") + mark;
}

/** Formats a value in Go syntax, for `%#v`. */
function goSyntaxOf(value: unknown): string {
  if (isNil(value)) return "interface {}(nil)";
  const number: GoNumber | undefined = asNumber(value);
  if (number) return formatGoValue(value);
  if (typeof value === "boolean") return String(value);
  if (Array.isArray(value)) return `[]interface {}{${value.map(goSyntaxOf).join(", ")}}`;
  const entries = mapEntries(value);
  if (entries)
    return `map[string]interface {}{${entries.map(([key, item]) => `${quoted(key)}:${goSyntaxOf(item)}`).join(", ")}}`;
  return quoted(textOf(value));
}
