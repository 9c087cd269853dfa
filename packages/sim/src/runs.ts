import { seededRandom } from "@steppe/shared";

import { drawOptions, optionNames, type SimulationOptions } from "./options.js";
import { simulate, type SimulationResult } from "./simulation.js";

export interface Run {
  readonly seed: number;
  readonly options: SimulationOptions;
  readonly result: SimulationResult;
}

/** The options for a seed: drawn from the seed, then overridden by `changes`. */
export function optionsOf(seed: number, changes: Partial<SimulationOptions> = {}): SimulationOptions {
  return drawOptions(seededRandom(seed), changes);
}

/** The overrides that reproduce `options` from the seed. */
export function changesOf(seed: number, options: SimulationOptions): Partial<SimulationOptions> {
  const drawn = optionsOf(seed);
  const different = optionNames.filter((name) => drawn[name] !== options[name]);
  return Object.fromEntries(different.map((name) => [name, options[name]]));
}

/** Runs the seeds one after another, and yields each result. */
export async function* runSeeds(
  seeds: Iterable<number>,
  changes: Partial<SimulationOptions> = {},
): AsyncGenerator<Run> {
  for (const seed of seeds) {
    const options = optionsOf(seed, changes);
    yield { seed, options, result: await simulate(seed, options) };
  }
}
