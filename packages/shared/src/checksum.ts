import { crc32 } from "node:zlib";

const prefixOf = (json: string): string => `{"crc":"${crc32(json).toString(16).padStart(8, "0")}",`;
const PREFIX_LENGTH = prefixOf("").length;

/** The JSON of an object that is not empty, with a checksum of the other fields as its first. */
export function withChecksum(record: object): string {
  const json = JSON.stringify(record);
  return prefixOf(json) + json.slice(1);
}

/** Parses what `withChecksum` returned. Undefined if the text is damaged. */
export function parseChecked<T>(text: string): T | undefined {
  const json = `{${text.slice(PREFIX_LENGTH)}`;
  return text.startsWith(prefixOf(json)) ? (JSON.parse(json) as T) : undefined;
}
