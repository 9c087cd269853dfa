import { processorMs } from "./processor-time.mjs";

/** Runs seeds until one fails or the budget is spent, prints the result for mutants.mjs, and exits. */
export async function huntSeeds(simulate) {
  const budgetMs = Number(process.argv[4]);
  const { seeds = Array.from({ length: 100_000 }, (_, at) => at + 1) } = JSON.parse(process.argv[5]);
  const beganMs = processorMs();
  let found;
  for (const seed of seeds) {
    if (found !== undefined || processorMs() - beganMs >= budgetMs) break;
    const { violation } = await simulate(seed);
    if (violation !== undefined) found = { seed, simulation: `seed ${seed}: ${violation.rule}` };
  }
  process.stdout.write(`${JSON.stringify({ ...found, seconds: (processorMs() - beganMs) / 1000 })}\n`);
  process.exit(0);
}
