import { zipSync } from "fflate";

/** The zip format has no dates before 1980. */
const EARLIEST_MS = Date.UTC(1980, 0, 1);

/** A zip archive of a few short texts. They are stored uncompressed, and dated in UTC. */
export function zipArchive(files: Readonly<Record<string, string>>, nowMs: number): Buffer {
  const date = new Date(Math.max(nowMs, EARLIEST_MS));
  // fflate writes the local time of this date.
  const mtime = date.getTime() + date.getTimezoneOffset() * 60_000;
  const entries = Object.entries(files).map(([name, text]) => [name, Buffer.from(text)] as const);
  return Buffer.from(zipSync(Object.fromEntries(entries), { level: 0, mtime }));
}
