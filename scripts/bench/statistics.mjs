// Small numbers out of many: medians, quantiles, and how they are printed.

/** The value below which the share `q` of the numbers lies; NaN for none. */
export function quantile(numbers, q) {
  const sorted = Float64Array.from(numbers).sort();
  return sorted.length === 0 ? NaN : sorted[Math.min(sorted.length - 1, Math.floor(q * sorted.length))];
}

/** The middle one of the repetitions, or the mean of the two in the middle. */
export function median(numbers) {
  const sorted = [...numbers].sort((a, b) => a - b);
  const middle = sorted.length >> 1;
  return sorted.length % 2 === 1 ? sorted[middle] : (sorted[middle - 1] + sorted[middle]) / 2;
}

/** Fewer repetitions than this give no `medianInterval`. */
export const INTERVAL_ROUNDS_MIN = 6;

/**
 * Two of the repetitions between which the true median lies with a confidence of at least 95%, whatever their
 * distribution. Each repetition is below the true median with a chance of one half, so their number is binomial.
 */
export function medianInterval(numbers) {
  const sorted = [...numbers].sort((a, b) => a - b);
  let interval;
  let chanceOfExactly = 0.5 ** sorted.length;
  let chanceOfAtMost = chanceOfExactly;
  for (let below = 0; chanceOfAtMost <= 0.025; below++) {
    interval = [sorted[below], sorted.at(-1 - below)];
    chanceOfExactly *= (sorted.length - below) / (below + 1);
    chanceOfAtMost += chanceOfExactly;
  }
  return interval;
}

/** `30,000/s`, `1,200 ms`, `97 MiB`: whole numbers from 10 on, one decimal below. */
export function formatFigure(value, unit) {
  if (value === undefined || !Number.isFinite(value)) return "-";
  if (unit === "×") return `${value.toFixed(2)} ×`;
  const number =
    Math.abs(value) >= 10 ? Math.round(value).toLocaleString("en-US") : String(Math.round(value * 10) / 10);
  return unit === "/s" || unit === "%" ? number + unit : unit === "" ? number : `${number} ${unit}`;
}
