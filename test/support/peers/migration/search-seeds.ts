import { expect } from "@jest/globals";

import { IS_SOAK, SEED } from "../../search.js";
import { startNomadCluster, startSteppeCluster } from "./search-clusters.js";
import { searchSwitches } from "./switch-search.js";

/** Seeds mostly wait, so several share the clusters. Each then also meets the others' elections. */
const CONCURRENCY = 6;

/** Runs the search over switches for so many seeds, from `SEED` on. */
export async function searchSeeds(count: number): Promise<void> {
  await using old = await startNomadCluster();
  await using own = await startSteppeCluster();
  const seeds = Array.from({ length: count }, (_, n) => SEED + n);
  const [events, failures]: string[][] = [[], []];
  const work = async () => {
    for (let seed = seeds.shift(); seed !== undefined; seed = seeds.shift()) {
      const failure = await searchSwitches(seed, old, own).then((some) => void events.push(...some), String);
      if (failure) failures.push(failure);
      if (IS_SOAK) process.stderr.write(`${failure ?? `seed ${seed} has passed`}\n`);
    }
  };
  await Promise.all(Array.from({ length: CONCURRENCY }, work));
  const counts = [...Map.groupBy(events, String)].map(([event, all]) => `${event} ${all.length}`);
  if (IS_SOAK) process.stderr.write(`events: ${counts.sort().join(", ")}\n`);
  expect(failures).toEqual([]);
  expect(events).not.toEqual([]);
}
