#!/usr/bin/env node
// `node scripts/compare-compose.mjs [--cache=DIRECTORY] [--verbose] PATH...`, after `npx tsc -b`: reads the given
// Compose files, and those in the given directories. It compares each model with that of Docker Compose 5, and fails if
// one differs. It also counts the files without `build` that become valid jobs. `--verbose` names the refused files.
import { createHash } from "node:crypto";
import { existsSync, mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import { parseArgs } from "node:util";

import { loadProject } from "@steppe/compose";

import { reasonOf, refusals, refusalsWithInputs } from "./compose/acceptance.mjs";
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

const increment = (counts, name) => counts.set(name, (counts.get(name) ?? 0) + 1);

function compare(source, reference) {
  const { project, problems } = loadProject(source);
  if (reference === undefined) return `Compose refuses it, and Steppe ${problems.length > 0 ? "too" : "reads it"}`;
  if (problems.some(({ message }) => message.includes("does not merge")))
    return "Compose reads it, and Steppe refuses it because it names other Compose files";
  const lines =
    problems.length > 0
      ? problems.map(({ line, message }) => `line ${line}: ${message}`)
      : differences(project, reference);
  if (lines.length === 0) return "the models are equal";
  console.log([source.file, ...lines.slice(0, 5)].join("\n  "));
  process.exitCode = 1;
  return "THE MODELS DIFFER";
}

const comparisons = new Map();
const withoutBuild = [];
for (const file of positionals.flatMap(composeFiles)) {
  const content = readFileSync(file);
  const source = { content, file, directory: dirname(file), environment };
  const { model } = cachedReference(file, content);
  increment(comparisons, compare(source, model));
  if (/^\s+build:/m.test(content.toString())) continue;
  const isAccepted = refusals(source).length === 0;
  const [remaining] = isAccepted ? [] : refusalsWithInputs(source);
  withoutBuild.push({ isValid: model !== undefined, isAccepted, remaining });
  if (flags.verbose && remaining !== undefined) console.log(`${file}\n  ${remaining}`);
}

function printCounts(heading, counts) {
  console.log(heading);
  for (const [name, count] of [...counts].sort((a, b) => b[1] - a[1])) console.log(String(count).padStart(6), name);
}

function printShare(name, files, isCounted) {
  const count = files.filter(isCounted).length;
  const share = files.length === 0 ? "" : ` (${((100 * count) / files.length).toFixed(1)}%)`;
  console.log(`${String(count).padStart(6)} of ${files.length}${share} ${name}`);
}

printCounts("All files:", comparisons);
console.log("Files without build that become valid jobs:");
printShare("as they are", withoutBuild, ({ isAccepted }) => isAccepted);
printShare(
  "once the variables that Steppe asks for are set, and missing env files exist",
  withoutBuild,
  ({ remaining }) => remaining === undefined,
);
printShare(
  "as they are, of those that Compose reads",
  withoutBuild.filter(({ isValid }) => isValid),
  ({ isAccepted }) => isAccepted,
);
const reasons = new Map();
for (const { isValid, remaining } of withoutBuild)
  if (remaining !== undefined)
    increment(reasons, `${reasonOf(remaining)}${isValid ? "" : " (Compose refuses it too)"}`);
printCounts("The first problem of those that are refused even with variables and env files:", reasons);
