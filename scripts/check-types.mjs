#!/usr/bin/env node
// Type-checks every file below scripts/, except the older ones in scripts/untyped.txt. Nothing is added to that list.
// The compiler also reports an excluded file if a checked one imports it, so its errors are filtered here instead.
import { spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";

import { root } from "./prepare.mjs";

const PROJECT = "tsconfig.scripts.json";
const EXEMPT = "scripts/untyped.txt";

const cwd = process.argv[2] ?? root;
const exempt = readFileSync(join(cwd, EXEMPT), "utf8").split("\n").filter(Boolean);

const compiler = join(root, "node_modules/@typescript/native/bin/tsc");
const { status, stdout, stderr } = spawnSync(process.execPath, [compiler, "-p", PROJECT, "--pretty", "false"], {
  cwd,
  encoding: "utf8",
});
// The further lines of an error are indented.
const errors = stdout
  .split(/\n(?! )/)
  .filter(Boolean)
  .map((text) => ({ text, file: /^(.+?)\(\d+,\d+\): /.exec(text)?.[1] }));

/** An error without a file is about the project. Files outside scripts/ are read only for their types. */
const isChecked = (file) =>
  file === undefined || file === PROJECT || (file.startsWith("scripts/") && !exempt.includes(file));

function listProblems() {
  if (status !== 0 && errors.length === 0) return [`The compiler failed: ${stderr}`];
  const reported = errors.filter(({ file }) => isChecked(file));
  if (reported.length > 0) return reported.map(({ text }) => text);
  // After a syntax error in any file, the compiler checks no types.
  const syntaxErrors = errors.filter(({ text }) => /^\S+ error TS1\d{3}:/.test(text));
  if (syntaxErrors.length > 0) return syntaxErrors.map(({ text }) => text);
  return exempt
    .filter((path) => !errors.some(({ file }) => file === path))
    .map((path) => `${path} has no type errors: remove it from ${EXEMPT}`);
}

const problems = listProblems();
for (const problem of problems) console.error(problem);
process.exitCode = problems.length === 0 ? 0 : 1;
