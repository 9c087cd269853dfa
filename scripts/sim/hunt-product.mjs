// The entry of a bundle: looks for a planted bug in whole clusters, from seed 1 on, and prints what found it as one
// line of JSON. mutants.mjs bundles it, with the bug in it.
import { contentsOf, scriptOf, simulateProduct } from "@steppe/sim";

const budgetMs = Number(process.argv[4]);
const { needs = [], firstSeed = 1, lastSeed = Infinity } = JSON.parse(process.argv[5]);
const beganMs = performance.now();
let found;
for (let seed = firstSeed; seed <= lastSeed && found === undefined && performance.now() - beganMs < budgetMs; seed++) {
  const script = scriptOf(seed);
  const contents = contentsOf(script);
  if (!needs.every((name) => contents.includes(name))) continue;
  const { violation } = await simulateProduct(script);
  if (violation !== undefined) found = { seed, simulation: `seed ${seed}: ${violation.rule}` };
}
process.stdout.write(`${JSON.stringify({ ...found, seconds: (performance.now() - beganMs) / 1000 })}\n`);
process.exit(0);
