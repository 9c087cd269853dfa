#!/usr/bin/env node
// `npm run sim -- --seeds N --seconds S`: runs many simulated clusters, each from its own seed. The first that breaks a promise is made
// simpler and can be run again exactly, with the command that is printed. See packages/sim/README.md.
import { parseArgs } from "node:util";

import { prepare } from "./prepare.mjs";
import { runMutants } from "./sim/mutants.mjs";

const HELP = `Usage: npm run sim -- [--seeds N] [--seconds S] [--seed X] [--options NAME=VALUE,...]
       npm run sim -- --seed X --replay [--options NAME=VALUE,...] [--quiet]
       npm run sim -- --mutants [--only REGULAR-EXPRESSION] [--budget SECONDS]
       npm run sim -- --list`;

await prepare();
const { changesOf, describeChanges, optionNames, OPTIONS, optionsOf, mutations, runSeeds, shrink, simulate } =
  await import("../packages/sim/dist/index.js");
const { values } = parseArgs({
  options: {
    seeds: { type: "string", default: "20" },
    seconds: { type: "string" },
    seed: { type: "string" },
    options: { type: "string", default: "" },
    replay: { type: "boolean", default: false },
    quiet: { type: "boolean", default: false },
    mutants: { type: "boolean", default: false },
    only: { type: "string" },
    budget: { type: "string", default: "120" },
    list: { type: "boolean", default: false },
    help: { type: "boolean", default: false },
  },
});
const changes = readOptions(values.options);
if (values.seconds !== undefined) changes.seconds = Number(values.seconds);
const firstSeed = values.seed === undefined ? Math.floor(Math.random() * 1e9) : Number(values.seed);

let lastProgressMs = 0;
let good = true;
if (values.help) console.log(HELP);
else if (values.list) list();
else if (values.mutants) {
  const only = values.only === undefined ? undefined : new RegExp(values.only);
  good = await runMutants(mutations, { only, budgetMs: Number(values.budget) * 1000 });
} else good = values.replay ? await replay(firstSeed) : await runMany(firstSeed, Number(values.seeds));
process.exit(good ? 0 : 1);

function readOptions(text) {
  const found = {};
  for (const part of text.split(",").filter((one) => one !== "")) {
    const [name, value] = part.split("=");
    if (!optionNames.includes(name) || !Number.isFinite(Number(value))) {
      console.error(`There is no option ${part}: --list shows them.`);
      process.exit(1);
    }
    found[name] = Number(value);
  }
  return found;
}

function list() {
  for (const name of optionNames) {
    const { standard, fault, description } = OPTIONS[name];
    console.log(`${name.padEnd(20)} ${String(standard).padStart(5)}  ${fault ? "fault: " : ""}${description}`);
  }
}

async function replay(seed) {
  const options = optionsOf(seed, changes);
  const result = await simulate(seed, options, values.quiet ? undefined : (line) => console.log(line));
  console.log(`\nseed ${seed}: ${result.violation?.message ?? "every promise was kept"}`);
  console.log(`${result.seconds.toFixed(1)} s of the world's time, ${result.steps} steps, ${counts(result)}`);
  return result.violation === undefined;
}

async function runMany(first, number) {
  const began = performance.now();
  const seeds = Array.from({ length: number }, (_, i) => first + i);
  const total = { done: 0, steps: 0, worldSeconds: 0 };
  for await (const { seed, options, result } of runSeeds(seeds, changes)) {
    if (result.violation !== undefined) {
      clearLine();
      await explain(seed, options, result);
      return false;
    }
    total.done++;
    total.steps += result.steps;
    total.worldSeconds += result.seconds;
    progress(
      `${total.done} of ${number} seeds, from ${first}: ${total.worldSeconds.toFixed(0)} s of faults, no promise broken`,
    );
  }
  clearLine();
  const seconds = ((performance.now() - began) / 1000).toFixed(1);
  console.log(
    `${number} seeds from ${first}: every promise was kept (${total.worldSeconds.toFixed(0)} s of the world's time, ${total.steps} steps, in ${seconds} s)`,
  );
  return true;
}

async function explain(seed, options, result) {
  console.log(`Seed ${seed} after ${result.seconds.toFixed(1)} s:\n${result.violation.message}\n`);
  console.log(`Again: ${command(seed, options)}\n\nLooking for a simpler run ...`);
  const endMs = performance.now() + 60_000;
  const mayGoOn = () => performance.now() < endMs;
  const simpler = await shrink(seed, options, result, mayGoOn, (text) => console.log(`  ${text}`));
  console.log(`\nThe simplest of ${simpler.runs} more runs ends with:`);
  console.log(simpler.result.trace.slice(-40).join("\n"));
  console.log(`\n${simpler.result.violation.message}\n\nAgain: ${command(seed, simpler.options)}`);
}

function command(seed, options) {
  const different = describeChanges(changesOf(seed, options));
  return `npm run sim -- --seed ${seed} --replay${different === "" ? "" : ` --options ${different}`}`;
}

function counts({ counts }) {
  return Object.entries(counts)
    .map(([name, count]) => `${name} ${count}`)
    .join(", ");
}

/** A line that changes in place on a terminal, and a line every ten seconds elsewhere. */
function progress(text) {
  if (process.stderr.isTTY) process.stderr.write(`\r${text}`);
  else if (performance.now() - lastProgressMs > 10_000) {
    lastProgressMs = performance.now();
    console.error(text);
  }
}

function clearLine() {
  if (process.stderr.isTTY) process.stderr.write("\r\x1b[K");
}
