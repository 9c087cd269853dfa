import { formatDuration, parseDuration } from "@steppe/shared";

const CHARACTERS_MAX = 100;
const SIZE = /^(\+?(?:\d+\.?\d*|\.\d+)(?:e[-+]?\d+)?) ?(?:([kmgtp])(?:i?b)?|b)?$/;

/** Reads `512m`, `1.5 GiB` or `-1` into a number of bytes. All units are powers of 1024. */
export function normalizeBytes(text: string): string | undefined {
  if (text.length > CHARACTERS_MAX) return undefined;
  if (/^[-+]?\d{1,18}$/.test(text)) return String(BigInt(text));
  const [, number, unit = "b"] = SIZE.exec(text.toLowerCase()) ?? [];
  const bytes = Math.trunc(Number(number) * 1024 ** "bkmgtp".indexOf(unit));
  return bytes < 2 ** 63 ? String(BigInt(bytes)) : undefined;
}

/** Reads a duration of Go, to which Compose adds days and weeks, and prints it as Go does. */
export function normalizeDuration(text: string): string | undefined {
  if (text.length > CHARACTERS_MAX) return undefined;
  const inHours = text.replace(
    /([\d.]+)([dw])/g,
    (_, count: string, unit) => `${Number(count) * (unit === "d" ? 24 : 168)}h`,
  );
  const ns = parseDuration(inHours);
  return ns === undefined ? undefined : formatDuration(ns);
}

/** Compose keeps a fraction in 32 bits, and prints the fewest digits that identify it. */
export function normalizeDecimal(text: string): number | undefined {
  const rounded = Math.fround(Number(text));
  if (!/^[-+.\de]+$/i.test(text) || !Number.isFinite(rounded)) return undefined;
  let digits = 1;
  while (Math.fround(Number(rounded.toPrecision(digits))) !== rounded && digits < 9) digits++;
  return Number(rounded.toPrecision(digits));
}
