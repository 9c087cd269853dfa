#!/usr/bin/env node
// `npm run release -- VERSION` makes a release of the repository in which it runs. It never pushes or publishes.
// The tag comes after all that can fail, so the same command continues after a correction.
import { execFileSync } from "node:child_process";
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

const UPGRADING = "docs/operating/upgrading.md";
const RELEASED = "test/support/processes/released.ts";
const END_OF_RELEASES = /(?<=const RELEASES = \[[^\]]*"),?\s*\]/;
const OUTPUT = "dist-packages";
const DEPENDENCIES = ["dependencies", "devDependencies", "optionalDependencies", "peerDependencies"];
const PACKAGE_TESTS = ["test/soak/packaging/arm64-package", "test/soak/packaging/package-upgrade"];

const read = (file) => readFileSync(file, "utf8");
const edit = (file, change) => writeFileSync(file, change(read(file)));
const git = (...args) => execFileSync("git", args, { encoding: "utf8" }).trim();
const tracked = (...patterns) => git("ls-files", ...patterns.map((pattern) => `:(glob)${pattern}`)).split("\n");
// With CI set, a test that lacks a program fails instead of being skipped.
const run = (command, args, cwd = ".") =>
  execFileSync(command, args, { cwd, stdio: "inherit", env: { ...process.env, CI: "1", STEPPE_COMMIT: "" } });

try {
  release(process.argv.slice(2).join(" "));
} catch (error) {
  console.error(error instanceof Error ? error.message : error);
  process.exitCode = 1;
}

function release(version) {
  if (!/^(0|[1-9]\d*)(\.(0|[1-9]\d*)){2}$/.test(version))
    throw new Error("Usage: npm run release -- MAJOR.MINOR.PATCH");
  const [tag, previous] = [`v${version}`, JSON.parse(read("package.json")).version];
  requireCleanTree();
  if (git("tag", "--list", tag)) throw new Error(`The tag ${tag} exists: choose a higher version.`);
  if (!END_OF_RELEASES.test(read(RELEASED))) throw new Error(`${RELEASED} must have the list RELEASES.`);
  const subject = `Release ${version}`;
  if (previous !== version || !git("log", "--format=%h", "--fixed-strings", `--grep=${subject}`)) {
    setVersion(previous, version);
    git("commit", "--all", "--message", subject);
  }
  const commit = git("rev-parse", "HEAD");
  const passed = `--passed=${git("rev-parse", "--git-path", `steppe-passed-${commit}`)}`;
  run("npm", ["run", "check"]);
  run("npm", ["run", "test:all", "--", passed]);
  run("npm", ["run", "test:soak", "--", passed, ...PACKAGE_TESTS]);
  requireCleanTree();
  if (git("rev-parse", "HEAD") !== commit) throw new Error("A commit was made during the tests: run this again.");
  buildPackages(version, commit);
  git("tag", "--annotate", "--message", subject, tag, commit);
  edit(RELEASED, (text) => text.replace(END_OF_RELEASES, `, "${commit.slice(0, 8)}"]`));
  git("commit", "--message", `Test the upgrade from ${version}`, RELEASED);
  console.log(`${tag} is ready. Push the branch and the tag, and publish all files of ${OUTPUT}.`);
}

function requireCleanTree() {
  const changes = git("status", "--porcelain");
  if (changes) throw new Error(`Commit or discard these changes first:\n${changes}`);
}

function setVersion(previous, version) {
  if (version.localeCompare(previous, "en", { numeric: true }) <= 0)
    throw new Error(`The version must be higher than ${previous}.`);
  if (!read(UPGRADING).includes(`## From ${previous}\n`))
    throw new Error(`Give ${UPGRADING} a section "From ${previous}" first.`);
  setManifestVersions(version);
  const minor = (text) => `(version ${text.replace(/\.\d+$/, "")})`;
  // Sample output has this commit. Recorded benchmarks and the steps of an upgrade keep their version.
  for (const page of tracked("README.md", "docs/**/*.md"))
    edit(page, (text) => text.replaceAll(`${previous}+3f9c1a7e`, `${version}+3f9c1a7e`));
  edit("README.md", (text) => text.replace(minor(previous), minor(version)));
  for (const script of ["build", "generate"]) run("npm", ["run", script]);
}

/** This also edits the lock file, because `npm install` would drop the packages of other platforms from it. */
function setManifestVersions(version) {
  const files = tracked("package.json", "packages/*/package.json");
  const own = new Set(files.map((file) => JSON.parse(read(file)).name));
  for (const file of [...files, "package-lock.json"]) {
    const content = JSON.parse(read(file));
    const locked = Object.entries(content.packages ?? {}).filter(([path]) => !path.includes("node_modules/"));
    for (const manifest of [content, ...locked.map(([, entry]) => entry)]) {
      manifest.version = version;
      for (const list of DEPENDENCIES.map((kind) => manifest[kind] ?? {}))
        for (const name of Object.keys(list)) if (own.has(name)) list[name] = version;
    }
    writeFileSync(file, `${JSON.stringify(content, null, 2)}\n`);
  }
}

/** A fresh clone has no ignored or outdated file that could get into a package. */
function buildPackages(version, commit) {
  const clone = mkdtempSync(join(tmpdir(), "steppe-release-"));
  try {
    git("clone", "--quiet", ".", clone);
    run("npm", ["ci", "--no-audit"], clone);
    run("npm", ["run", "package"], clone);
    run("sha256sum", ["-c", "SHA256SUMS"], join(clone, OUTPUT));
    const name = `steppe-${version}-linux-${process.arch}`;
    run("tar", ["-xzf", join(OUTPUT, `${name}.tar.gz`)], clone);
    const printed = execFileSync(join(clone, name, "bin/steppe"), ["version"], { encoding: "utf8" });
    const expected = [`v${version}`, commit.slice(0, 8)];
    if (!expected.every((word) => printed.split(/\s+/).includes(word)))
      throw new Error(`The packaged program must print ${expected.join(" and ")}, but prints:\n${printed}`);
    rmSync(OUTPUT, { recursive: true, force: true });
    cpSync(join(clone, OUTPUT), OUTPUT, { recursive: true });
  } finally {
    rmSync(clone, { recursive: true, force: true });
  }
}
