import { createHash } from "node:crypto";
import { createReadStream } from "node:fs";
import * as path from "node:path";

const LENGTHS: Readonly<Record<number, string>> = { 32: "md5", 40: "sha1", 64: "sha256", 128: "sha512" };

interface Checksum {
  readonly type: string;
  readonly digits: string;
}

/** Parses `TYPE:HEX`, or only the hex digits, whose length then determines the type. */
function readChecksum(text: string): Checksum {
  const colon = text.indexOf(":");
  const digits = text.slice(colon + 1).toLowerCase();
  const type = colon < 0 ? LENGTHS[digits.length] : text.slice(0, colon).toLowerCase();
  if (type === undefined || !Object.values(LENGTHS).includes(type))
    throw new Error(`checksum ${text} has an unknown type`);
  return { type, digits };
}

/**
 * Finds an artifact's checksum in a checksum file. A line is `HEX  NAME` as from sha256sum, `SHA256 (NAME) = HEX` as on
 * BSD, or a bare checksum. Names can include directories: the longest one that the artifact's path ends with wins.
 */
export function findChecksum(text: string, artifactPath: string): string {
  const sums = text.split(/\r?\n/).flatMap((line) => {
    const [, type, ofBsd = "", digits] = /^(\w+) \((.+)\) = ([0-9a-fA-F]+)\s*$/.exec(line) ?? [];
    if (type !== undefined) return [{ name: ofBsd, sum: `${type}:${digits}` }];
    const [, sum = "", name = ""] = /^\s*([0-9a-fA-F]{32,128})(?:\s+[*?]?(?:\.\/)?(.*?))?\s*$/.exec(line) ?? [];
    return sum === "" ? [] : [{ name, sum }];
  });
  const isSuffix = ({ name }: { name: string }): boolean => name !== "" && `/${artifactPath}`.endsWith(`/${name}`);
  const [longest] = sums.filter(isSuffix).sort((a, b) => b.name.length - a.name.length);
  const base = path.basename(artifactPath);
  const found =
    longest ?? sums.find(({ name }) => path.basename(name) === base) ?? sums.find(({ name }) => name === "");
  if (!found) throw new Error(`the checksum file has no entry for ${base}`);
  return found.sum;
}

/** @throws if the file's checksum differs */
export async function verify(file: string, checksum: string): Promise<void> {
  const { type, digits } = readChecksum(checksum);
  const hash = createHash(type);
  for await (const chunk of createReadStream(file)) hash.update(chunk as Buffer);
  const found = hash.digest("hex");
  if (found !== digits) throw new Error(`checksums did not match: expected ${digits}, got ${found}`);
}
