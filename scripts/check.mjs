#!/usr/bin/env node
// `npm run check`: everything that is looked at before a change is taken. Files that changed since the last commit come
// first. It goes on after a fault and lists all of them at the end. `npm run check -- format arrows` does only these
// steps, and `npm run check -- changed` only the quick ones. `--built` is for a caller that has just run the build.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync } from "node:fs";
import { delimiter, join } from "node:path";

import { install, root } from "./prepare.mjs";
import { listChanges } from "./test/changes.mjs";

/** Those below `build` read what it has made. */
const steps = {
  format: "prettier --check --cache --log-level warn .",
  build: "npm run --silent build",
  lint: "eslint .",
  scripts: "node scripts/check-types.mjs",
  exports: "knip --no-progress",
  arrows: "npm run --silent arrows",
  generated: "node scripts/generate.mjs --check",
  tiers: "node scripts/test/check-tiers.mjs",
};
const remedies = {
  format: "npm run format",
  exports: "remove the export, or the code if nothing in its file uses it either",
  arrows: "docs/architecture.md says which package may import which",
  generated: "npm run generate",
};

/** The steps that can look at single files, as they do it. */
const stepsForFiles = {
  format: "prettier --check --ignore-unknown --log-level warn",
  lint: "eslint --no-warn-ignored",
};

/** Lists the files that are new or changed since the last commit; none outside of a clone. */
const listChangedFiles = () => listChanges("HEAD")?.files.filter((file) => existsSync(join(root, file))) ?? [];

const isBuilt = process.argv.includes("--built");
const wanted = process.argv.slice(2).filter((word) => word !== "--built");
const isWanted = (name) => wanted.length === 0 || wanted.includes(name);
const unknown = wanted.find((name) => name !== "changed" && !(name in steps));
if (unknown !== undefined) {
  console.error(`There is no step "${unknown}"; there are: changed, ${Object.keys(steps).join(", ")}`);
  process.exit(1);
}
const failed = new Set();
/** Runs a step, and prints what it has to say once it has ended. */
async function run(name, files = []) {
  const [command, title] = files.length > 0 ? [stepsForFiles[name], `${name} of changed files`] : [steps[name], name];
  const startedMs = Date.now();
  const output = [];
  const [program = "", ...words] = command.split(" ");
  // npx would look up `node` in the registry, and wait a minute where there is no network.
  const child = spawn(program, [...words, ...files], {
    cwd: root,
    env: { ...process.env, PATH: join(root, "node_modules/.bin") + delimiter + process.env.PATH },
    stdio: ["ignore", "pipe", "pipe"],
  });
  for (const stream of [child.stdout, child.stderr]) stream.on("data", (chunk) => output.push(chunk));
  const [status] = await once(child, "close");
  const seconds = Math.round((Date.now() - startedMs) / 1000);
  if (status !== 0) process.stdout.write(Buffer.concat(output));
  console.log(`${status === 0 ? "ok    " : "FAILED"} ${title} (${seconds} s)`);
  if (status !== 0) failed.add(name);
}

async function runWanted(names) {
  for (const name of names.filter(isWanted)) await run(name);
}

await install();
const changed = isWanted("changed") ? listChangedFiles() : [];
if (changed.length > 0) await run("format", changed);
if (!isBuilt && (isWanted("build") || isWanted("changed"))) await run("build");
if (failed.has("build")) await runWanted(["format"]);
else {
  if (changed.length > 0) await run("lint", changed);
  // The linter needs one processor for as long as the others together need another.
  const others = Object.keys(steps).filter((name) => name !== "build" && name !== "lint");
  await Promise.all([runWanted(["lint"]), runWanted(others)]);
}
for (const name of failed) console.log(`check: ${name} failed${name in remedies ? `: ${remedies[name]}` : ""}`);
if (failed.has("build")) console.log("check: what needs the build was not looked at");
process.exit(failed.size === 0 ? 0 : 1);
