// How a row's time is taken.
import { pause } from "../api.mjs";
import { median } from "../statistics.mjs";

/** Longer than the intervals at which any of the programs batches its work, so that a sample finds it idle. */
const REST_MS = 300;

/** The time that `work` takes. */
export async function durationMs(work) {
  const startedAt = performance.now();
  await work();
  return performance.now() - startedAt;
}

/** The median of `samples` results of `measure(index)`. */
export async function medianOf(samples, measure) {
  const values = [];
  for (let index = 0; index < samples; index++) {
    await pause(REST_MS);
    values.push(await measure(index));
  }
  return median(values);
}
