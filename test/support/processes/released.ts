import { execFileSync, spawnSync } from "node:child_process";
import { existsSync, mkdirSync, readdirSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

import { build, stop } from "esbuild";

import { IS_RELEASE } from "../search.js";

/** The releases that store format 2. They all have the version 0.1.0. */
export const FORMAT_2_RELEASES = ["b0c3332", "06cd51e", "71f135ec"];
/** The versions that clusters are upgraded from. What they have stored must open, and their servers must work with today's. */
const RELEASES = [...FORMAT_2_RELEASES, "4a4472b5", "7ab7389b"];
export const NEWEST_RELEASE = RELEASES.at(-1)!;
/** Every run of CI upgrades from the newest release, and the release tier from the others. */
export const RELEASES_OF_THIS_TIER = IS_RELEASE ? RELEASES.slice(0, -1) : [NEWEST_RELEASE];
const root = fileURLToPath(new URL("../../../", import.meta.url));

/** Why the released versions cannot be had: an archive or a shallow clone has no history. */
export const withoutReleased = RELEASES.every(
  (commit) => spawnSync("git", ["cat-file", "-e", `${commit}^{commit}`], { cwd: root }).status === 0,
)
  ? undefined
  : `the repository's history does not have the released versions, ${RELEASES.join(", ")}`;

/** Takes a released version out of the history, compiles it into the directory, and returns its program. */
export async function buildReleased(commit: string, directory: string): Promise<string> {
  mkdirSync(directory, { recursive: true });
  const archive = execFileSync("git", ["archive", commit, "packages"], { cwd: root, maxBuffer: 2 ** 28 });
  execFileSync("tar", ["-x", "-C", directory], { input: archive });
  const packages = readdirSync(join(directory, "packages"));
  // No types are checked and nothing is bundled: this takes seconds where a build takes minutes.
  await Promise.all(
    packages.map((name) => {
      const source = join(directory, "packages", name, "src");
      const files = readdirSync(source, { recursive: true, encoding: "utf8" });
      return build({
        entryPoints: files.filter((file) => file.endsWith(".ts")).map((file) => join(source, file)),
        outbase: source,
        outdir: join(directory, "packages", name, "dist"),
        format: "esm",
        target: "node26",
        logLevel: "error",
      });
    }),
  );
  await stop();
  linkModules(directory, packages);
  return join(directory, "packages/cli/dist/process.js");
}

/** The releases use an API that today's version lacks. `fzstd`, too, is installed only for them. */
const OLDER_LIBRARIES = new Map([["tar", "tar-7"]]);

/** Its own packages, and those of others as they are installed here. */
function linkModules(directory: string, packages: readonly string[]): void {
  const modules = join(directory, "node_modules");
  mkdirSync(join(modules, "@steppe"), { recursive: true });
  for (const name of packages) {
    const link = name === "raft-ts" ? name : `@steppe/${name}`;
    symlinkSync(join(directory, "packages", name), join(modules, link));
    const nested = join("packages", name, "node_modules");
    if (existsSync(join(root, nested))) symlinkSync(join(root, nested), join(directory, nested));
  }
  for (const name of readdirSync(join(root, "node_modules")))
    if (name !== "@steppe" && name !== "raft-ts")
      symlinkSync(join(root, "node_modules", OLDER_LIBRARIES.get(name) ?? name), join(modules, name));
}
