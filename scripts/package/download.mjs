// Downloads a package that `npm ci` does not install: Node, or a native module for another processor.
import { execFileSync } from "node:child_process";
import { createHash } from "node:crypto";
import { mkdirSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";

/** Unpacks the package into the directory: all of it, or only `files`. `integrity` is as in the lock file. */
export function downloadPackage({ name, version, integrity = "" }, directory, files = []) {
  mkdirSync(directory, { recursive: true });
  const pack = ["pack", "--loglevel=error", "--pack-destination", directory, `${name}@${version}`];
  const packed = join(directory, execFileSync("npm", pack, { encoding: "utf8" }).trim());
  if (integrity && integrity !== `sha512-${createHash("sha512").update(readFileSync(packed)).digest("base64")}`)
    throw new Error(`${name} ${version} does not have the checksum that package-lock.json names`);
  const members = files.map((file) => `package/${file}`);
  execFileSync("tar", ["-C", directory, "--strip-components=1", "-xzf", packed, ...members]);
  rmSync(packed);
}
