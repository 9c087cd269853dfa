#!/usr/bin/env node
// `npm run presubmit`: what to run before a change is submitted. It is the check, `npm test`, the tests that guard
// lists, and the slower tests that concern the change.
import { spawnSync } from "node:child_process";
import { parseArgs } from "node:util";

import { root } from "./prepare.mjs";
import { listChanges } from "./test/changes.mjs";
import { estimateMinutes, readCosts } from "./test/costs.mjs";
import { planPresubmit } from "./test/presubmit-plan.mjs";
import { commandOf, inTiers, listTestFiles, tierOf } from "./test/tiers.mjs";

const USAGE = `Usage: npm run presubmit -- [--since=COMMIT] [--list]

  --since=COMMIT  takes everything after this commit as the change
  --list          lists the slower tests instead of running anything`;

function refuse(message) {
  console.error(message);
  return process.exit(1);
}

function readArguments() {
  try {
    return parseArgs({ options: { since: { type: "string" }, list: { type: "boolean" } } }).values;
  } catch {
    return refuse(USAGE);
  }
}

const { since, list } = readArguments();
const changes = listChanges(since) ?? refuse(`--since: git does not know the commit "${since}".`);
const costs = readCosts();
const { selected, leftOut } = planPresubmit(changes.files, listTestFiles(), costs);

const minutes = (files) => Math.ceil(estimateMinutes(files, costs));
console.log(
  `Changed files since ${changes.base.slice(0, 12)}: ${changes.files.length}. --since=COMMIT chooses another commit.`,
);
console.log(`The slower tests for them take about ${minutes(selected)} min:\n  ${selected.join("\n  ")}\n`);
if (leftOut.length > 0) {
  console.log(`These also concern the change, and are left out because they take ${minutes(leftOut)} min more:`);
  for (const file of leftOut) console.log(`  ${commandOf(tierOf(file))} -- ${file}`);
  console.log();
}

if (!list) {
  const isChecked = spawnSync(process.execPath, ["scripts/check.mjs"], { cwd: root, stdio: "inherit" }).status === 0;
  if (!isChecked) refuse("presubmit: the check has failed, so no test has run.");
  const { runTests } = await import("./test/run.mjs");
  const quick = inTiers(listTestFiles(), "quick");
  process.exitCode = (await runTests([...quick, ...selected], { changedFiles: changes.files })) ? 0 : 1;
}
