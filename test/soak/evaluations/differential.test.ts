import { expect } from "@jest/globals";

import { type Difference, runSequences } from "../../support/differential/driver.js";
import { explain } from "../../support/differential/explanations.js";
import { missingPrograms, missingRoot, unlessMissing } from "../../support/prerequisite.js";
import { SEARCH_SECONDS, SEED } from "../../support/search.js";

/** Larger batches are slower for each sequence, because Nomad examines all allocations of a node for each plan. */
const BATCH = 100;
/** A batch that has begun is finished. */
const BATCH_MAX_MS = 30 * 60_000;

unlessMissing(missingRoot ?? missingPrograms("nomad")).test(
  "random moves have the same outcome in Steppe and in Nomad, or a known difference",
  async () => {
    const endMs = performance.now() + SEARCH_SECONDS * 1000;
    const differences: Difference[] = [];
    let [sequences, moves] = [0, 0];
    do {
      const seeds = Array.from({ length: BATCH }, (_, at) => SEED + sequences + at);
      moves += await runSequences(seeds, (difference) => differences.push(difference));
      sequences += BATCH;
    } while (performance.now() < endMs);
    const counts = new Map<string, number>();
    for (const reason of differences.map((one) => explain(one) ?? "unexplained"))
      counts.set(reason, (counts.get(reason) ?? 0) + 1);
    const lines = [...counts].map(([reason, count]) => `${count} x ${reason}\n`);
    process.stdout.write(`${sequences} sequences, ${moves} moves\n${lines.join("")}`);
    expect(differences.filter((one) => explain(one) === undefined)).toEqual([]);
  },
  SEARCH_SECONDS * 1000 + BATCH_MAX_MS,
);
