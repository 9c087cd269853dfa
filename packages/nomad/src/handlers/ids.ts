import { isUUID } from "@steppe/shared";

import { errors } from "../errors.js";

/** The name of an object type in the error messages of ID lookups. */
export type LookupKind = "alloc" | "node" | "eval" | "deployment";

/** Validates a full UUID and returns it in lower case. @throws 400 with Nomad's text */
export function parseID(kind: LookupKind, id: string): string {
  if (id.length !== 36) throw errors.shortID({ kind });
  const lower = id.toLowerCase();
  if (!isUUID(lower)) throw errors.invalidID({ kind, reason: invalidByte(id) });
  return lower;
}

/** Validates an ID prefix: an even number of hexadecimal digits, with hyphens anywhere. @throws 400 */
export function checkIDPrefix(kind: LookupKind, prefix: string | undefined): void {
  if (!prefix) return;
  const digits = prefix.replaceAll("-", "");
  if (digits.length % 2 !== 0) throw errors.oddPrefix({ kind });
  if (!/^[0-9a-f]*$/i.test(digits)) throw errors.invalidID({ kind, reason: invalidByte(digits) });
}

function invalidByte(text: string): string {
  const char = /[^0-9a-f-]/i.exec(text)?.[0] ?? "-";
  const code = (char.codePointAt(0) ?? 0).toString(16).toUpperCase().padStart(4, "0");
  return `encoding/hex: invalid byte: U+${code} '${char}'`;
}
