import { faultNames, type OptionName, type SimulationOptions } from "./options.js";
import { simulate, type SimulationResult } from "./simulation.js";

export interface ShrinkResult {
  readonly options: SimulationOptions;
  readonly result: SimulationResult;
  readonly runs: number;
}

/** Smaller values to try, the smallest first. */
const SMALLER: readonly { readonly name: OptionName; readonly values: readonly number[] }[] = [
  { name: "servers", values: [1, 3] },
  { name: "clients", values: [1, 2] },
  { name: "keys", values: [1] },
];

/**
 * Searches for a simpler run of the same seed that breaks the same rule: fewer faults, shorter, fewer servers and
 * clients. Stops when nothing more can be removed, or when `shouldContinue`, given the number of runs, returns false.
 */
export async function shrink(
  seed: number,
  options: SimulationOptions,
  first: SimulationResult,
  shouldContinue: (runs: number) => boolean,
  onProgress: (text: string) => void = () => undefined,
): Promise<ShrinkResult> {
  const rule = first.violation!.rule;
  let best: ShrinkResult = { options, result: first, runs: 0 };
  const attempt = async (changes: Partial<SimulationOptions>): Promise<boolean> => {
    if (!shouldContinue(best.runs)) return false;
    const candidate = { ...best.options, ...changes };
    const result = await simulate(seed, candidate);
    const sameFailure = result.violation?.rule === rule;
    best = sameFailure ? { options: candidate, result, runs: best.runs + 1 } : { ...best, runs: best.runs + 1 };
    if (sameFailure) onProgress(`simpler: ${describeChanges(changes)}, fails after ${result.seconds.toFixed(1)} s`);
    return sameFailure;
  };
  for (let before = -1; before !== best.runs && shouldContinue(best.runs);) {
    const simplest = best.options;
    const seconds = Math.ceil(Math.min(best.result.seconds, best.options.seconds));
    if (seconds < best.options.seconds) await attempt({ seconds });
    if (best.options.seconds > 1) await attempt({ seconds: Math.ceil(best.options.seconds / 2) });
    for (const name of faultNames) if (best.options[name] > 0) await attempt({ [name]: 0 });
    for (const { name, values } of SMALLER) {
      for (const value of values) if (value < best.options[name] && (await attempt({ [name]: value }))) break;
    }
    await skipActions(best, attempt);
    before = simplest === best.options ? best.runs : -1;
  }
  return best;
}

/** Skips as many of the first faults as possible, by binary search. */
async function skipActions(
  { options }: ShrinkResult,
  attempt: (changes: Partial<SimulationOptions>) => Promise<boolean>,
): Promise<void> {
  let low = options.skipActions;
  for (let step = 32; step >= 1; step = Math.floor(step / 2)) {
    if (await attempt({ skipActions: low + step })) low += step;
  }
}

export function describeChanges(changes: Partial<SimulationOptions>): string {
  return Object.entries(changes)
    .map(([name, value]) => `${name}=${value}`)
    .join(",");
}
