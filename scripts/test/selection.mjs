// Chooses the test files of a run from the command line of scripts/test.mjs.
import { existsSync, readFileSync } from "node:fs";
import { relative, resolve } from "node:path";

import { root } from "../prepare.mjs";
import { headCommit } from "./changes.mjs";
import {
  costOf,
  divideIntoParts,
  estimateMinutes,
  PART_MINUTES,
  SAMPLE_CPU_SECONDS,
  SMALL_PART_MINUTES,
} from "./costs.mjs";
import { commandOf, inTiers, listTestFiles, tierOf } from "./tiers.mjs";

/** An error in the command line. Its message says what to do. */
export class UsageError extends Error {}

/** The files whose path contains one of these texts, or all without any. */
function filterByPath(files, texts) {
  if (texts.length === 0) return files;
  const selected = texts.flatMap((text) => {
    const part = /^\.{0,2}\//.test(text) && resolve(text).startsWith(root) ? relative(root, text) : text;
    const found = files.filter((file) => file.includes(part));
    if (found.length > 0) return found;
    const elsewhere = listTestFiles().find((file) => file.includes(part));
    if (elsewhere === undefined) throw new UsageError(`No test file has "${text}" in its path.`);
    const tier = tierOf(elsewhere);
    const remedy = tier === undefined ? "run npm run check -- tiers" : `run ${commandOf(tier)} -- ${text}`;
    throw new UsageError(`${text} is not in this tier of tests: ${remedy}`);
  });
  return [...new Set(selected)];
}

const describePart = (title, part, costs) =>
  [`${title}, about ${Math.ceil(estimateMinutes(part, costs))} min:`, ...part.map((file) => `  ${file}`)].join("\n");

const releaseFiles = () => inTiers(listTestFiles(), "release");

export function describeParts(costs) {
  const parts = divideIntoParts(releaseFiles(), costs, PART_MINUTES);
  return parts.map((part, index) => describePart(`Part ${index + 1} of ${parts.length}`, part, costs)).join("\n");
}

/** The parts of which CI runs one. */
export function smallParts(costs) {
  const files = releaseFiles().filter((file) => costOf(file, costs).cpuSeconds <= SAMPLE_CPU_SECONDS);
  return divideIntoParts(files, costs, SMALL_PART_MINUTES);
}

/** `sample` is a small part that the commit chooses, so each commit tries another and always the same. */
function choosePart(wanted, costs) {
  const isSample = wanted === "sample";
  const parts = isSample ? smallParts(costs) : divideIntoParts(releaseFiles(), costs, PART_MINUTES);
  const number = isSample ? (parseInt(headCommit()?.slice(0, 8) ?? "0", 16) % parts.length) + 1 : Number(wanted);
  const files = parts[number - 1];
  if (files === undefined) throw new UsageError(`--part takes a number from 1 to ${parts.length}, or "sample".`);
  const title = `The release tier's ${isSample ? "small part" : "part"} ${number} of ${parts.length}`;
  return { files, description: describePart(title, files, costs) };
}

/** Returns the files to run, and a description of the release tier's part if only that runs. */
export function selectFiles({ tiers, paths, part, passedList }, costs) {
  if (part !== undefined && !tiers.includes("release"))
    throw new UsageError(`Only the release tier has parts: run ${commandOf("release")} -- --part=${part}`);
  const chosen = part === undefined ? undefined : choosePart(part, costs);
  const isWanted = (file) => chosen === undefined || tierOf(file) !== "release" || chosen.files.includes(file);
  const files = inTiers(listTestFiles(), ...tiers).filter(isWanted);
  const passed = passedList && existsSync(passedList) ? readFileSync(passedList, "utf8").split("\n") : [];
  return {
    files: filterByPath(files, paths).filter((file) => !passed.includes(file)),
    description: chosen?.description,
  };
}
