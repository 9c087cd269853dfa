// `npm run sim -- --raft`: servers alone, with clients that write rows, under many faults of disks and networks.
import {
  changesOf,
  describeChanges,
  optionNames,
  OPTIONS,
  optionsOf,
  runSeeds,
  shrink,
  simulate,
} from "../../packages/sim/dist/index.js";
import { clearLine, progress } from "./progress.mjs";

export function readOptions(text) {
  const found = {};
  for (const part of text.split(",").filter((one) => one !== "")) {
    const [name, value] = part.split("=");
    if (!optionNames.includes(name) || !Number.isFinite(Number(value))) {
      console.error(`There is no option ${part}: --raft --list shows them.`);
      process.exit(2);
    }
    found[name] = Number(value);
  }
  return found;
}

export function list() {
  for (const name of optionNames) {
    const { standard, fault, description } = OPTIONS[name];
    console.log(`${name.padEnd(20)} ${String(standard).padStart(5)}  ${fault ? "fault: " : ""}${description}`);
  }
}

export async function replay(seed, changes, { quiet }) {
  const options = optionsOf(seed, changes);
  const result = await simulate(seed, options, quiet ? undefined : (line) => console.log(line));
  console.log(`\nseed ${seed}: ${result.violation?.message ?? "every promise was kept"}`);
  console.log(`${result.seconds.toFixed(1)} s of the world's time, ${result.steps} steps, ${counts(result)}`);
  return result.violation === undefined;
}

export async function runMany(first, number, changes) {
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
  return `npm run sim -- --raft --seed ${seed} --replay${different === "" ? "" : ` --options ${different}`}`;
}

function counts({ counts }) {
  return Object.entries(counts)
    .map(([name, count]) => `${name} ${count}`)
    .join(", ");
}
