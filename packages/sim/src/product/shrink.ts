import { LOG_VERSION } from "@steppe/state";

import { type ProductResult, simulateProduct } from "./run.js";
import { drawScript, type Script } from "./steps/script.js";

/** How a script differs from the one that its seed gives. */
export interface ScriptChanges {
  readonly seconds?: number;
  readonly servers?: number;
  readonly logVersion?: number;
  readonly jobs?: readonly string[];
  /** The numbers of the steps that remain. */
  readonly steps?: readonly number[];
}

export function scriptOf(seed: number, { steps, ...changes }: ScriptChanges = {}): Script {
  const drawn = drawScript(seed, changes.seconds);
  return { ...drawn, ...changes, steps: drawn.steps.filter(({ number }) => steps?.includes(number) ?? true) };
}

/** Leaves out steps, jobs and servers for as long as the run breaks the same promise, or `shouldContinue` allows. */
export async function shrinkScript(
  seed: number,
  given: ScriptChanges,
  first: ProductResult,
  shouldContinue: (runs: number) => boolean,
): Promise<{ changes: ScriptChanges; result: ProductResult; runs: number }> {
  const best = { changes: given, result: first, runs: 0 };
  const attempt = async (more: ScriptChanges): Promise<boolean> => {
    if (!shouldContinue(best.runs++)) return false;
    const changes = { ...best.changes, ...more };
    const result = await simulateProduct(scriptOf(seed, changes));
    const isSame = result.violation?.rule === first.violation?.rule;
    if (isSame) Object.assign(best, { changes, result });
    return isSame;
  };
  const current = (): Script => scriptOf(seed, best.changes);
  if (current().servers > 1) await attempt({ servers: 1 });
  if (current().logVersion < LOG_VERSION) await attempt({ logVersion: LOG_VERSION });
  for (const job of current().jobs)
    if (current().jobs.length > 1) await attempt({ jobs: current().jobs.filter((other) => other !== job) });
  for (let size = Math.ceil(current().steps.length / 2); size >= 1 && shouldContinue(best.runs);) {
    let hasShrunk = false;
    for (let end = current().steps.length; end > 0; end -= size) {
      const kept = current().steps.filter((_step, index) => index < end - size || index >= end);
      hasShrunk = (await attempt({ steps: kept.map(({ number }) => number) })) || hasShrunk;
    }
    if (size > 1 || !hasShrunk) size = Math.floor(size / 2);
  }
  if (current().servers > 1) await attempt({ servers: 1 });
  return best;
}

/** The command that repeats a run. */
export function replayCommand(seed: number, changes: ScriptChanges): string {
  const flags = Object.entries(changes).map(
    ([name, value]) => ` --${name.replace("logVersion", "log-version")} ${String(value) || "none"}`,
  );
  return `npm run sim -- --seed ${seed} --replay${flags.join("")}`;
}
