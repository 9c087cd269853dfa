/** Nanoseconds in each unit of Go's `time.ParseDuration`. */
const UNIT_NS: Readonly<Record<string, bigint>> = {
  ns: 1n,
  us: 1_000n,
  µs: 1_000n,
  μs: 1_000n,
  ms: 1_000_000n,
  s: 1_000_000_000n,
  m: 60_000_000_000n,
  h: 3_600_000_000_000n,
};
/** The largest double below 2^63. The next one would overflow the int64 of a Go client. */
const LONGEST_NS = 2 ** 63 - 1024;
const CHARACTERS_MAX = 1_000;

/** Parses a Go duration (`1h15m30.5s`, `-2ms`, `0`) into nanoseconds; undefined where Go would refuse it. */
export function parseDuration(text: string): number | undefined {
  const isNegative = text.startsWith("-");
  let rest = text.replace(/^[-+]/, "");
  if (rest === "0") return 0;
  if (rest === "" || rest.length > CHARACTERS_MAX) return undefined;
  let totalNs = 0n;
  while (rest !== "") {
    const match = /^(?=\.?\d)(\d*)\.?(\d*)(ns|us|\u00b5s|\u03bcs|ms|s|m|h)/.exec(rest);
    if (!match) return undefined;
    const [part, whole = "", fraction = "", unit = ""] = match;
    const unitNs = UNIT_NS[unit] ?? 0n;
    totalNs += BigInt(whole) * unitNs + (BigInt(fraction) * unitNs) / 10n ** BigInt(fraction.length);
    rest = rest.slice(part.length);
  }
  if (totalNs > 2n ** 63n - (isNegative ? 0n : 1n)) return undefined;
  const ns = Math.min(LONGEST_NS, Number(totalNs));
  return isNegative && ns !== 0 ? -ns : ns;
}

/** Formats nanoseconds as Go's `Duration.String` does: `1h0m0s`, `1.5s`, `200ms`, `0s`. */
export function formatDuration(ns: number): string {
  if (ns === 0) return "0s";
  const sign = ns < 0 ? "-" : "";
  const abs = Math.abs(ns);
  if (abs < 1e3) return `${sign}${abs}ns`;
  if (abs < 1e6) return `${sign}${abs / 1e3}µs`;
  if (abs < 1e9) return `${sign}${abs / 1e6}ms`;
  const hours = Math.floor(abs / 3600e9);
  const minutes = Math.floor((abs % 3600e9) / 60e9);
  const seconds = `${Number(((abs % 60e9) / 1e9).toFixed(9))}s`;
  if (hours > 0) return `${sign}${hours}h${minutes}m${seconds}`;
  return minutes > 0 ? `${sign}${minutes}m${seconds}` : `${sign}${seconds}`;
}
