// What an unquoted scalar means to Compose, whose YAML library mixes the versions 1.1 and 1.2: `010` is 8 and `1_000`
// is 1000, but `yes` and `22:22` are texts.
import type { Node } from "./tree.js";

type Meaning = Pick<Node, "value" | "printed">;

/** No number of 64 bits needs more, and the limit keeps the patterns below cheap. */
const CHARACTERS_MAX = 400;
const INTEGER = /^([-+]?)(0x[\da-f]+|0b[01]+|0o?[0-7]+|[1-9]\d*|0)$/i;
const FLOAT = /^[-+]?(\.\d+|\d+(\.\d*)?)(e[-+]?\d+)?$/i;
const TIMESTAMP = /^(\d{4})-(\d\d?)-(\d\d?)(?:([Tt]| +)(\d\d?):(\d\d?):(\d\d?)(\.\d+)?(Z|[-+]\d\d:\d\d)?)?$/;

export function resolvePlainScalar(text: string): Meaning {
  if (/^(|~|null|Null|NULL)$/.test(text)) return { value: null };
  if (/^(true|True|TRUE)$/.test(text)) return { value: true, printed: "true" };
  if (/^(false|False|FALSE)$/.test(text)) return { value: false, printed: "false" };
  if (text.length > CHARACTERS_MAX || !/^[-+.\d]/.test(text)) return { value: text };
  const digits = text.startsWith(".") ? text.replace(/(?<=\d)_(?=\d)/g, "") : text.replaceAll("_", "");
  return resolveTimestamp(text) ?? resolveNumber(digits) ?? { value: text };
}

function resolveNumber(text: string): Meaning | undefined {
  const [, sign, digits] = INTEGER.exec(text) ?? [];
  if (digits !== undefined && text !== "-0") {
    const integer = BigInt(digits.replace(/^0(?=\d)/, "0o")) * (sign === "-" ? -1n : 1n);
    if (integer >= -(2n ** 63n) && integer < 2n ** 64n) return { value: Number(integer), printed: String(integer) };
  }
  const value = Number(text);
  return FLOAT.test(text) && Number.isFinite(value) ? { value, printed: formatFloat(value) } : undefined;
}

/** As Go's `%v`: with an exponent of at least two digits below 0.0001 and from a million on. */
function formatFloat(value: number): string {
  if (Object.is(value, -0)) return "-0";
  const size = Math.abs(value);
  if (size === 0 || (size >= 1e-4 && size < 1e6)) return String(value);
  return value.toExponential().replace(/e([-+])(\d)$/, "e$10$2");
}

function resolveTimestamp(text: string): Meaning | undefined {
  const match = TIMESTAMP.exec(text);
  if (match === null) return undefined;
  const [, year, month, day, separator = " ", hour, minute, second, fraction = "", zone] = match;
  if (separator.startsWith(" ") !== (zone === undefined)) return undefined;
  const pad = (digits = "0"): string => digits.padStart(2, "0");
  const date = `${year}-${pad(month)}-${pad(day)}`;
  const time = `${pad(hour)}:${pad(minute)}:${pad(second)}`;
  const parsed = new Date(`${date}T${time}Z`);
  if (Number.isNaN(parsed.getTime()) || !parsed.toISOString().startsWith(date)) return undefined;
  const exactTime = time + fraction.slice(0, 10).replace(/\.?0*$/, "");
  const offset = zone === undefined || /^(Z|.00:00)$/.test(zone) ? undefined : zone;
  const zoneName = offset === undefined ? "+0000 UTC" : `${offset} ${offset}`.replaceAll(":", "");
  return { value: `${date}T${exactTime}${offset ?? "Z"}`, printed: `${date} ${exactTime} ${zoneName}` };
}
