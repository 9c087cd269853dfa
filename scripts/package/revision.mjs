// Finds the commit that is being built, and records it in the bundled program.
import { spawnSync } from "node:child_process";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { root } from "../prepare.mjs";

const shorten = (commit) => /^[0-9a-f]{8}(?=[0-9a-f]*\s*$)/.exec(commit)?.[0] ?? "";

/** Eight digits of the commit, with `.dirty` if the tree has uncommitted changes. Empty if the commit is unknown. */
export function findRevision(directory, environment) {
  const { STEPPE_COMMIT: given, npm_package_resolved: source = "" } = environment;
  if (given) {
    if (!shorten(given)) throw new Error(`STEPPE_COMMIT must be at least eight digits of a commit, not "${given}"`);
    return shorten(given);
  }
  // npm names the commit of a git URL. Its clone may look dirty, because npm rewrites the lock file there.
  if (/^git.*#/.test(source)) return shorten(source.split("#").at(-1));
  // Without this check, git would describe any repository that a source archive was unpacked into.
  if (existsSync(join(directory, ".git"))) return checkedOutRevision(directory);
  // `git archive` writes the commit into this file.
  return shorten(readFileSync(join(directory, "scripts/package/archived-commit.txt"), "utf8"));
}

function checkedOutRevision(cwd) {
  const git = (...args) => spawnSync("git", ["--no-optional-locks", ...args], { cwd, encoding: "utf8" }).stdout ?? "";
  const commit = shorten(git("rev-parse", "HEAD"));
  return commit && git("status", "--porcelain") ? `${commit}.dirty` : commit;
}

/** Writes the revision where the program in this directory has its version: the agent's manifest and the web pages. */
export function recordRevision(program) {
  const revision = findRevision(root, process.env);
  const edit = (path, change) => {
    const file = join(program, "packages/@steppe", path);
    writeFileSync(file, change(readFileSync(file, "utf8")));
  };
  edit("agent/package.json", (text) => JSON.stringify({ ...JSON.parse(text), revision }, null, 2));
  for (const page of ["index.html", "consul.html"])
    edit(`ui/dist/static/${page}`, (text) => text.replace(/(?<=name="steppe-revision" content=")[^"]*/, revision));
}
