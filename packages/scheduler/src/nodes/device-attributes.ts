/**
 * Compares device attributes: plain values, strings with a unit (`11 GiB`), or Nomad's structured form (`{ "Int": 11,
 * "Unit": "GiB" }`).
 */
import { attributeText } from "@steppe/structs";

interface Quantity {
  readonly amount: number;
  /** What the unit measures; "" without a unit. Quantities of different kinds do not compare. */
  readonly kind: string;
}

const UNITS: Readonly<Record<string, { readonly kind: string; readonly factor: number }>> = {
  "": { kind: "", factor: 1 },
  ...powers("bytes", ["kB", "MB", "GB", "TB", "PB", "EB"], 1000),
  ...powers("bytes", ["KiB", "MiB", "GiB", "TiB", "PiB", "EiB"], 1024),
  ...powers("bytes/s", ["kB/s", "MB/s", "GB/s", "TB/s", "PB/s", "EB/s"], 1000),
  ...powers("bytes/s", ["KiB/s", "MiB/s", "GiB/s", "TiB/s", "PiB/s", "EiB/s"], 1024),
  Hz: { kind: "hertz", factor: 1 },
  KHz: { kind: "hertz", factor: 1e3 },
  MHz: { kind: "hertz", factor: 1e6 },
  GHz: { kind: "hertz", factor: 1e9 },
  mW: { kind: "watt", factor: 1e-3 },
  W: { kind: "watt", factor: 1 },
  kW: { kind: "watt", factor: 1e3 },
  MW: { kind: "watt", factor: 1e6 },
  GW: { kind: "watt", factor: 1e9 },
};

function powers(
  kind: string,
  units: readonly string[],
  base: number,
): Record<string, { kind: string; factor: number }> {
  return Object.fromEntries(units.map((unit, i) => [unit, { kind, factor: base ** (i + 1) }]));
}

const QUANTITY = /^\s*(-?\d+(?:\.\d+)?)\s*([A-Za-z]*(?:\/s)?)\s*$/;

/** A comparator; undefined for values that cannot be compared. Non-numeric values compare as strings. */
export function compareAttributes(a: unknown, b: unknown): number | undefined {
  if (a === undefined || b === undefined) return undefined;
  const left = quantity(a);
  const right = quantity(b);
  if (left && right) return left.kind === right.kind ? left.amount - right.amount : undefined;
  if (left || right) return undefined;
  const [textA, textB] = [attributeText(a), attributeText(b)];
  return textA === textB ? 0 : textA < textB ? -1 : 1;
}

function quantity(value: unknown): Quantity | undefined {
  const match = QUANTITY.exec(attributeText(value));
  const unit = match && UNITS[match[2] ?? ""];
  return unit ? { amount: Number(match[1]) * unit.factor, kind: unit.kind } : undefined;
}
