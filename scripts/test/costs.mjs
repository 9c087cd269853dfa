// The recorded cost of each slow test file. It decides the order of a run, the parts of the release tier, and how much
// `npm run presubmit` takes on.
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { root } from "../prepare.mjs";
import { isComplete } from "./summary.mjs";
import { tierOf } from "./tiers.mjs";

export const COSTS_FILE = "test/costs.tsv";
const HEADING = "file\twall seconds\tprocessor seconds";

/** The time that CI has for the cluster and system tiers together. Its other steps take 11 of its 40 minutes. */
export const BUDGET_MINUTES = 26;
/** The limit of a part of the release tier. It leaves a margin to the 15 minutes that a part may take. */
export const PART_MINUTES = 12;
/** The limit of the part that CI runs. */
export const SMALL_PART_MINUTES = 1;

/** CI leaves out a file that needs more processor time than this, which its other tests would have to wait for. */
export const SAMPLE_CPU_SECONDS = 350;

/** Costs are recorded on two processors, with three files at a time. */
const [PROCESSORS, AT_ONCE] = [2, 3];
const NEW_FILE = { seconds: 60, cpuSeconds: 30 };

/** @returns {Map<string, { seconds: number, cpuSeconds: number }>} */
export function readCosts() {
  const rows = readFileSync(join(root, COSTS_FILE), "utf8").trim().split("\n").slice(1);
  return new Map(
    rows
      .map((row) => row.split("\t"))
      .map(([file = "", seconds, cpuSeconds]) => [file, { seconds: Number(seconds), cpuSeconds: Number(cpuSeconds) }]),
  );
}

/** Updates the rows of the files whose tests have all passed, and removes those of files that no longer exist. */
export function recordCosts(results) {
  const costs = readCosts();
  for (const [file, result] of Object.entries(results)) {
    if (isComplete(result) && !["quick", "soak"].includes(tierOf(file) ?? "")) costs.set(file, result);
  }
  const rows = [...costs]
    .filter(([file]) => existsSync(join(root, file)))
    .map(([file, { seconds, cpuSeconds }]) => [file, Math.ceil(seconds), Math.ceil(cpuSeconds)].join("\t"));
  writeFileSync(join(root, COSTS_FILE), `${[HEADING, ...rows.sort()].join("\n")}\n`);
}

export const costOf = (file, costs) => costs.get(file) ?? NEW_FILE;

/** How long these files take together: the longest file, the processors or the waiting decides. */
export function estimateMinutes(files, costs) {
  const rows = files.map((file) => costOf(file, costs));
  const sum = (key) => rows.reduce((total, row) => total + row[key], 0);
  return Math.max(sum("cpuSeconds") / PROCESSORS, sum("seconds") / AT_ONCE, ...rows.map((row) => row.seconds)) / 60;
}

/** Divides the files into parts of at most so many minutes. A file that takes longer is a part by itself. */
export function divideIntoParts(files, costs, minutes) {
  const parts = [];
  for (const file of files.toSorted()) {
    const part = parts.find((others) => estimateMinutes([...others, file], costs) <= minutes);
    if (part === undefined) parts.push([file]);
    else part.push(file);
  }
  return parts;
}
