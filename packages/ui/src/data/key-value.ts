/** Converts the values of keys between base64, bytes and the text of an editor. */

export const VALUE_BYTES_MAX = 512 * 1024;

export const bytesOf = (base64: string): Uint8Array<ArrayBuffer> =>
  Uint8Array.from(atob(base64), (character) => character.charCodeAt(0));

export const base64Of = (bytes: Uint8Array): string =>
  btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join(""));

/** A value as a text field holds it. Such a field turns every line break into `\n`. */
export interface EditableText {
  readonly text: string;
  readonly lineBreak: "\n" | "\r\n";
}

/** Control characters other than tab and line feed. */
const CONTROL = /(?![\t\n])\p{Cc}/u;

/** The value as text. Undefined if it is binary, or if a text field would change it, as it does mixed line breaks. */
export function toEditableText(bytes: Uint8Array): EditableText | undefined {
  let decoded: string;
  try {
    decoded = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(bytes);
  } catch {
    return undefined;
  }
  const text = decoded.replaceAll("\r\n", "\n");
  const lineBreak = text === decoded ? "\n" : "\r\n";
  return CONTROL.test(text) || text.replaceAll("\n", lineBreak) !== decoded ? undefined : { text, lineBreak };
}

export const fromEditableText = ({ text, lineBreak }: EditableText): Uint8Array<ArrayBuffer> =>
  new TextEncoder().encode(text.replaceAll("\n", lineBreak));

const HEX_LINE_BYTES = 16;

/** Lines with the offset, the bytes in hexadecimal, and the printable ones as characters. */
export function hexDump(bytes: Uint8Array): string {
  const lines: string[] = [];
  for (let at = 0; at < bytes.length; at += HEX_LINE_BYTES) {
    const line = [...bytes.subarray(at, at + HEX_LINE_BYTES)];
    const digits = line.map((byte) => byte.toString(16).padStart(2, "0")).join(" ");
    const characters = line.map((byte) => (byte >= 32 && byte < 127 ? String.fromCharCode(byte) : ".")).join("");
    lines.push(`${at.toString(16).padStart(4, "0")}  ${digits.padEnd(HEX_LINE_BYTES * 3)} ${characters}`);
  }
  return lines.join("\n");
}

/** The folder of a key or of another folder: `a/` for `a/b` and for `a/b/`. */
export const folderOf = (key: string): string => key.slice(0, key.slice(0, -1).lastIndexOf("/") + 1);
