import { clearLine, progress } from "./progress.mjs";

/** The commands of a simulation that a seed alone decides. `flag` selects it on the command line. */
export function seedCommands(flag, simulate) {
  async function replay(seed, _changes, { quiet, trace }) {
    const result = await simulate(seed, trace ? (line) => console.log(line) : undefined);
    if (!quiet && !trace) console.log(result.story.join("\n"));
    console.log(`\nseed ${seed}: ${result.violation?.message ?? "every promise was kept"}`);
    return result.violation === undefined;
  }

  async function runMany(first, number, _changes, { "keep-going": keepsGoing }) {
    const beganMs = performance.now();
    let failed = 0;
    for (let seed = first; seed < first + number; seed++) {
      const { violation, story } = await simulate(seed);
      if (violation !== undefined) {
        clearLine();
        failed++;
        if (!keepsGoing) console.log(`${story.join("\n")}\n\nAgain: npm run sim -- ${flag} --seed ${seed} --replay`);
        console.log(`Seed ${seed}: ${violation.message}`);
        if (!keepsGoing) return false;
      }
      progress(`${seed - first + 1} of ${number} seeds, from ${first}: ${failed} failed`);
    }
    clearLine();
    const outcome = failed === 0 ? "every promise was kept" : `${failed} failed`;
    const seconds = ((performance.now() - beganMs) / 1000).toFixed(0);
    console.log(`${number} seeds from ${first}: ${outcome} (in ${seconds} s)`);
    return failed === 0;
  }

  return { replay, runMany };
}
