import { createHash } from "node:crypto";
import { createReadStream } from "node:fs";
import * as path from "node:path";

const LENGTHS: Readonly<Record<number, string>> = { 32: "md5", 40: "sha1", 64: "sha256", 128: "sha512" };

interface Checksum {
  readonly type: string;
  readonly digits: string;
}

/** `TYPE:HEX`, or the digits alone, whose number says the type. */
function readChecksum(text: string): Checksum {
  const colon = text.indexOf(":");
  const digits = text.slice(colon + 1).toLowerCase();
  const type = colon < 0 ? LENGTHS[digits.length] : text.slice(0, colon).toLowerCase();
  if (type === undefined || !Object.values(LENGTHS).includes(type))
    throw new Error(`checksum ${text} is of no known type`);
  return { type, digits };
}

/**
 * A file of sums: `HEX  NAME` as sha256sum writes it, `SHA256 (NAME) = HEX` as BSD does, or one sum alone. Names may have directories before them:
 * the one counts that most of the artifact's path ends in.
 */
export function sumIn(text: string, place: string): string {
  const sums = text.split(/\r?\n/).flatMap((line) => {
    const [, type, ofBsd = "", digits] = /^(\w+) \((.+)\) = ([0-9a-fA-F]+)\s*$/.exec(line) ?? [];
    if (type !== undefined) return [{ name: ofBsd, sum: `${type}:${digits}` }];
    const [, sum = "", name = ""] = /^\s*([0-9a-fA-F]{32,128})(?:\s+[*?]?(?:\.\/)?(.*?))?\s*$/.exec(line) ?? [];
    return sum === "" ? [] : [{ name, sum }];
  });
  const isEnd = ({ name }: { name: string }): boolean => name !== "" && `/${place}`.endsWith(`/${name}`);
  const [longest] = sums.filter(isEnd).sort((a, b) => b.name.length - a.name.length);
  const base = path.basename(place);
  const found =
    longest ?? sums.find(({ name }) => path.basename(name) === base) ?? sums.find(({ name }) => name === "");
  if (!found) throw new Error(`the file of checksums has none for ${base}`);
  return found.sum;
}

/** @throws unless the file has that sum */
export async function verify(file: string, checksum: string): Promise<void> {
  const { type, digits } = readChecksum(checksum);
  const hash = createHash(type);
  for await (const chunk of createReadStream(file)) hash.update(chunk as Buffer);
  const found = hash.digest("hex");
  if (found !== digits) throw new Error(`checksums did not match: expected ${digits}, got ${found}`);
}
