import { bytesOf } from "./bytes.js";
import { asNumber } from "./numbers.js";
import { quoted } from "./printf.js";
import { isNil, mapEntries, formatGoValue, textOf, typeOf } from "./values.js";

/** Dumps a value with its types, for debugging templates (go-spew, "Sample Dump Output"). */
export function spewDump(value: unknown, margin = ""): string {
  if (isNil(value)) return "(interface {}) <nil>";
  const type = `(${typeOf(value)})`;
  if (typeof value === "boolean" || asNumber(value)) return `${type} ${formatGoValue(value)}`;
  const inner = `${margin} `;
  const list = Array.isArray(value) ? value.map((item) => `${inner}${spewDump(item, inner)}`) : undefined;
  const items = list ?? mapEntries(value)?.map(([key, item]) => `${inner}${spewDump(key)}: ${spewDump(item, inner)}`);
  if (!items) return `${type} (len=${bytesOf(textOf(value)).length}) ${quoted(textOf(value))}`;
  if (items.length === 0) return `${type} {\n${margin}}`;
  const size = list ? `(len=${items.length} cap=${items.length})` : `(len=${items.length})`;
  return `${type} ${size} {\n${items.join(",\n")}\n${margin}}`;
}
