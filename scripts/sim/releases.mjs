// `npm run sim -- --releases`: the releases of a Compose project on a whole cluster.
import { CHANGES, INTERRUPTIONS, releaseScriptOf, simulateReleases } from "../../packages/sim/dist/index.js";
import { clearLine, progress } from "./progress.mjs";

export function list() {
  console.log(`Changes: ${Object.keys(CHANGES).join(", ")}\n\nInterruptions: ${INTERRUPTIONS.join(", ")}`);
}

export async function replay(seed, _changes, { quiet, trace }) {
  const result = await simulateReleases(releaseScriptOf(seed), trace ? (line) => console.log(line) : undefined);
  if (!quiet && !trace) console.log(result.story.join("\n"));
  console.log(`\nseed ${seed}: ${result.violation?.message ?? "every promise was kept"}`);
  return result.violation === undefined;
}

export async function runMany(first, number, _changes, { "keep-going": keepsGoing }) {
  const beganMs = performance.now();
  const total = { failed: 0, releases: 0 };
  for (let seed = first; seed < first + number; seed++) {
    const { violation, story, outcomes } = await simulateReleases(releaseScriptOf(seed));
    total.releases += outcomes.length;
    if (violation !== undefined) {
      clearLine();
      total.failed++;
      if (!keepsGoing) console.log(`${story.join("\n")}\n\nAgain: npm run sim -- --releases --seed ${seed} --replay`);
      console.log(`Seed ${seed}: ${violation.message}`);
      if (!keepsGoing) return false;
    }
    progress(`${seed - first + 1} of ${number} seeds, from ${first}: ${total.failed} failed`);
  }
  clearLine();
  const outcome = total.failed === 0 ? "every promise was kept" : `${total.failed} failed`;
  const seconds = ((performance.now() - beganMs) / 1000).toFixed(0);
  console.log(`${number} seeds from ${first}: ${outcome} (${total.releases} releases, in ${seconds} s)`);
  return total.failed === 0;
}
