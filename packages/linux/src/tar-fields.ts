// The parts of a tar header that sparse files need, which the tar library cannot read.

export const TAR_BLOCK_BYTES = 512;

/** The offsets and byte ranges of a header's fields (GNU tar's manual, "Basic Tar Format"). */
export const TAR_FIELDS = {
  name: [0, 100],
  size: [124, 136],
  checksum: [148, 156],
  type: 156,
  gnu: { from: 345, map: [386, 482], isExtended: 482, realSize: [483, 495], extensionMap: [0, 504] },
} as const;

export type PaxRecords = readonly (readonly [key: string, value: string])[];

export const paddedTarBytes = (bytes: number): number => Math.ceil(bytes / TAR_BLOCK_BYTES) * TAR_BLOCK_BYTES;

/** A numeric field is octal text, or binary if its first bit is set. */
export function tarNumberIn(field: Buffer): number {
  if (field[0] === 0x80) return field.subarray(1).reduce((sum, byte) => sum * 256 + byte, 0);
  return Number.parseInt(field.toString("latin1").replaceAll("\0", " "), 8) || 0;
}

/** Each record is `LENGTH KEY=VALUE` and a newline, where the length counts the whole record. */
export function parsePaxRecords(data: Buffer): PaxRecords {
  const records: [string, string][] = [];
  for (let at = 0; at < data.length;) {
    const length = Number.parseInt(data.toString("latin1", at, at + 12), 10);
    const [, key, value] = /^\d+ ([^=]+)=(.*)\n$/s.exec(data.toString("utf8", at, at + length)) ?? [];
    if (key === undefined || value === undefined) throw new Error("the archive is damaged");
    records.push([key, value]);
    at += length;
  }
  return records;
}
