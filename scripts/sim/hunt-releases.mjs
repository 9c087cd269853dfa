// Like hunt-product.mjs, for the releases of a Compose project.
import { releaseScriptOf, simulateReleases } from "@steppe/sim";

const budgetMs = Number(process.argv[4]);
const { seeds = Array.from({ length: 100_000 }, (_, at) => at + 1) } = JSON.parse(process.argv[5]);
const beganMs = performance.now();
let found;
for (const seed of seeds) {
  if (found !== undefined || performance.now() - beganMs >= budgetMs) break;
  const { violation } = await simulateReleases(releaseScriptOf(seed));
  if (violation !== undefined) found = { seed, simulation: `seed ${seed}: ${violation.rule}` };
}
process.stdout.write(`${JSON.stringify({ ...found, seconds: (performance.now() - beganMs) / 1000 })}\n`);
process.exit(0);
