import { NS_PER_MS, NS_PER_SECOND } from "@steppe/shared";

export const SHORT_ID_LENGTH = 8;

export const shortId = (id: string | undefined | null): string => (id ?? "").slice(0, SHORT_ID_LENGTH);

/** The full ID with -verbose, and otherwise its first eight characters. */
export const idText = (id: string | undefined | null, verbose: boolean): string => (verbose ? (id ?? "") : shortId(id));

/** RFC 3339 in UTC, in whole seconds. An unset time becomes "". */
export function timeText(ns: number | undefined | null): string {
  if (ns === undefined || ns === null || ns <= 0) return "";
  return `${new Date(ns / NS_PER_MS).toISOString().slice(0, -".000Z".length)}Z`;
}

/** The current time, for progress lines. */
export const nowText = (): string => timeText(Date.now() * NS_PER_MS);

/** RFC 3339 in the given time zone: `2026-07-01T08:00:00+02:00`. */
export function zonedTimeText(ms: number, zoneName: string): string {
  // "Local" is Go's name for the machine's time zone.
  const timeZone = zoneName === "Local" ? undefined : zoneName;
  const [date, time] = [
    { year: "numeric", month: "2-digit", day: "2-digit" } as const,
    { hour: "2-digit", minute: "2-digit", second: "2-digit", hourCycle: "h23" } as const,
  ].map((fields) => new Intl.DateTimeFormat("sv-SE", { ...fields, timeZone }).format(ms));
  const zone = new Intl.DateTimeFormat("en-US", { timeZone, timeZoneName: "longOffset" }).formatToParts(ms);
  const offset = zone.find(({ type }) => type === "timeZoneName")?.value.replace(/^GMT(\+00:00)?/, "");
  return `${date}T${time}${offset || "Z"}`;
}

const UNITS: readonly (readonly [string, number])[] = [
  ["d", 86400],
  ["h", 3600],
  ["m", 60],
  ["s", 1],
];

/** Formats a duration with its two largest units: `3h12m`. */
export function spanText(ns: number): string {
  let seconds = Math.max(0, Math.round(ns / NS_PER_SECOND));
  const parts: string[] = [];
  for (const [unit, size] of UNITS) {
    const count = Math.floor(seconds / size);
    if (count > 0 || (parts.length === 0 && unit === "s")) parts.push(`${count}${unit}`);
    else if (parts.length > 0) break;
    seconds -= count * size;
    if (parts.length === 2) break;
  }
  return parts.join("");
}

/** Formats the age of a timestamp in nanoseconds: `5m3s ago`. */
export function ageText(ns: number | undefined | null): string {
  return ns === undefined || ns === null || ns <= 0 ? "" : `${spanText(Date.now() * NS_PER_MS - ns)} ago`;
}

const SIZES = ["B", "KiB", "MiB", "GiB", "TiB"];

export function sizeText(bytes: number): string {
  let value = bytes;
  let unit = 0;
  while (value >= 1024 && unit < SIZES.length - 1) {
    value /= 1024;
    unit++;
  }
  return unit === 0 ? `${bytes} B` : `${value.toFixed(value < 10 ? 1 : 0)} ${SIZES[unit]}`;
}

export const shellQuoted = (text: string): string => `'${text.replaceAll("'", "'\\''")}'`;
