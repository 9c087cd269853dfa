#!/usr/bin/env node
// `node scripts/compare-compose.mjs [--cache=DIRECTORY] [--verbose] PATH...`, after `npx tsc -b`: reads the given
// Compose files, and those in the given directories. It compares each model with that of Docker Compose 5, and fails if
// one differs. It also counts the files without `build` that become valid jobs. `--verbose` names the refused files.
import { createHash } from "node:crypto";
import { existsSync, mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import { parseArgs } from "node:util";

import { loadProject } from "@steppe/compose";

import { differences, referenceModel } from "./compose/reference.mjs";

const options = { cache: { type: "string" }, verbose: { type: "boolean" } };
const { values: flags, positionals } = parseArgs({ options, allowPositionals: true });
const environment = { HOME: "/home/user" };

function composeFiles(path) {
  if (!statSync(path).isDirectory()) return [resolve(path)];
  return readdirSync(path, { recursive: true })
    .map((name) => resolve(path, name))
    .filter((file) => /\.ya?ml$/.test(file) && statSync(file, { throwIfNoEntry: false })?.isFile())
    .filter((file) => /^\uFEFF?services:/m.test(readFileSync(file, "utf8")))
    .sort();
}

/** The key of an answer is the file's path and content. Delete the cache after changing an env file or Compose. */
function cachedReference(file, content) {
  if (flags.cache === undefined) return referenceModel(file, environment);
  const entry = join(flags.cache, `${createHash("sha256").update(file).update(content).digest("hex")}.json`);
  mkdirSync(flags.cache, { recursive: true });
  if (!existsSync(entry)) writeFileSync(entry, JSON.stringify(referenceModel(file, environment)));
  return JSON.parse(readFileSync(entry, "utf8"));
}

const counts = new Map();
const count = (name) => counts.set(name, (counts.get(name) ?? 0) + 1);

for (const file of positionals.flatMap(composeFiles)) {
  const content = readFileSync(file);
  const source = { content, file, directory: dirname(file), environment };
  const loaded = loadProject(source);
  const { model, error } = cachedReference(file, content);
  if (model === undefined) {
    count(`Compose refuses, Steppe ${loaded.problems.length > 0 ? "refuses" : "reads it"}`);
    if (flags.verbose && loaded.problems.length === 0) console.log(`${file}\n  Only Compose refuses: ${error}`);
  } else if (loaded.problems.some(({ message }) => message.includes("does not merge"))) {
    count("Compose accepts, Steppe refuses because it names other Compose files");
  } else {
    const lines = [...loaded.problems.map(({ line, message }) => `line ${line}: ${message}`)];
    if (lines.length === 0) lines.push(...differences(loaded.project, model));
    count(`Compose accepts, Steppe's model ${lines.length === 0 ? "is equal" : "DIFFERS"}`);
    if (lines.length > 0) {
      console.log([file, ...lines.slice(0, 5)].join("\n  "));
      process.exitCode = 1;
    }
  }
}
for (const [name, number] of [...counts].sort()) console.log(String(number).padStart(6), name);
