// The entry of a bundle: looks for a planted bug in whole clusters, from seed 1 on, and prints what found it as one
// line of JSON. mutants.mjs bundles it, with the bug in it.
import { contentsOf, scriptOf, simulateProduct } from "@steppe/sim";
import { processorMs } from "./processor-time.mjs";

const budgetMs = Number(process.argv[4]);
const { needs = [], seeds = Array.from({ length: 100_000 }, (_, at) => at + 1) } = JSON.parse(process.argv[5]);
const beganMs = processorMs();
let found;
let runs = 0;
for (const seed of seeds) {
  if (found !== undefined || processorMs() - beganMs >= budgetMs) break;
  const script = scriptOf(seed);
  const contents = contentsOf(script);
  if (!needs.every((name) => contents.includes(name))) continue;
  const { violation } = await simulateProduct(script);
  runs++;
  if (violation !== undefined) found = { seed, simulation: `seed ${seed} (run ${runs}): ${violation.rule}` };
}
process.stdout.write(`${JSON.stringify({ ...found, seconds: (processorMs() - beganMs) / 1000 })}\n`);
process.exit(0);
