// `npm run sim`: whole clusters, with node agents, jobs and operators.
import {
  JOB_KINDS,
  replayCommand,
  scriptOf,
  shrinkScript,
  simulateProduct,
  STEPS,
} from "../../packages/sim/dist/index.js";
import { seededRandom } from "../../packages/shared/dist/index.js";
import { clearLine, progress } from "./progress.mjs";

const SHRINK_MS = 60_000;
/** A story that does not converge repeats itself, so only its beginning and its end are printed. */
const STORY_HEAD = 70;
const STORY_TAIL = 15;

export function list() {
  console.log("Jobs, with settings that a seed may give them:\n");
  for (const [name, define] of Object.entries(JOB_KINDS))
    console.log(`  ${name.padEnd(10)}${define(seededRandom(1)).summary}`);
  console.log(
    `\nSteps:\n\n${Object.keys(STEPS)
      .join(", ")
      .replace(/(.{1,100})(?: |$)/g, "  $1\n")}`,
  );
}

export async function replay(seed, changes, { quiet, trace }) {
  const result = await simulateProduct(scriptOf(seed, changes), trace ? (line) => console.log(line) : undefined);
  if (!quiet && !trace) console.log(result.story.join("\n"));
  console.log(`\nseed ${seed}: ${result.violation?.message ?? "every promise was kept"}`);
  console.log(
    `${result.seconds.toFixed(1)} s of virtual time, ${result.steps} events, ${result.taskStarts} task starts`,
  );
  return result.violation === undefined;
}

export async function runMany(first, number, changes, { "keep-going": keepsGoing }) {
  const beganMs = performance.now();
  const total = { failed: 0, seconds: 0, taskStarts: 0, commands: new Set() };
  for (let seed = first; seed < first + number; seed++) {
    const result = await simulateProduct(scriptOf(seed, changes));
    total.seconds += result.seconds;
    total.taskStarts += result.taskStarts;
    for (const name of result.commands) total.commands.add(name);
    if (result.violation !== undefined) {
      clearLine();
      total.failed++;
      console.log(`Seed ${seed}: ${result.violation.message}`);
      if (!keepsGoing) return await explain(seed, changes, result);
    }
    progress(`${seed - first + 1} of ${number} seeds, from ${first}: ${total.failed} failed`);
  }
  clearLine();
  const outcome = total.failed === 0 ? "every promise was kept" : `${total.failed} failed`;
  const work = `${(total.seconds / 60).toFixed(0)} min of virtual time, ${total.taskStarts} task starts, ${total.commands.size} commands`;
  console.log(
    `${number} seeds from ${first}: ${outcome} (${work}, in ${((performance.now() - beganMs) / 1000).toFixed(0)} s)`,
  );
  return total.failed === 0;
}

async function explain(seed, changes, first) {
  const endMs = performance.now() + SHRINK_MS;
  const shrunk = await shrinkScript(seed, changes, first, (runs) => {
    progress(`Looking for a shorter story: ${runs} runs`);
    return performance.now() < endMs;
  });
  clearLine();
  const { story, violation } = shrunk.result;
  const leftOut = story.length - STORY_HEAD - STORY_TAIL;
  const lines =
    leftOut <= 0
      ? story
      : [...story.slice(0, STORY_HEAD), `         ... ${leftOut} more lines`, ...story.slice(-STORY_TAIL)];
  console.log(`\n${lines.join("\n")}\n\n${violation.message}\n\nAgain: ${replayCommand(seed, shrunk.changes)}`);
  return false;
}
