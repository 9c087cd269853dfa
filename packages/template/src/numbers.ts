/**
 * Wraps a float64 that JavaScript cannot distinguish from an integer, such as 1.0 or 1e6. Other numbers are not
 * wrapped.
 */
export class Float {
  readonly value: number;

  constructor(value: number) {
    this.value = value;
  }
}

/** A Go number. Integers have 64 bits, so they need a `bigint`. */
export type GoNumber =
  { readonly kind: "int"; readonly value: bigint } | { readonly kind: "float64"; readonly value: number };

/** Returns undefined if the value is not a number. */
export function asNumber(value: unknown): GoNumber | undefined {
  if (typeof value === "bigint") return { kind: "int", value };
  if (value instanceof Float) return { kind: "float64", value: value.value };
  if (typeof value !== "number") return undefined;
  return Number.isInteger(value) ? { kind: "int", value: BigInt(value) } : { kind: "float64", value };
}

export const floatOf = (value: number): unknown => (Number.isInteger(value) ? new Float(value) : value);

export function integerOf(value: bigint): number | bigint {
  const small = value >= BigInt(Number.MIN_SAFE_INTEGER) && value <= BigInt(Number.MAX_SAFE_INTEGER);
  return small ? Number(value) : value;
}

/** Wraps around on overflow, as Go's int64 does. */
export const wrapInt64 = (value: bigint): number | bigint => integerOf(BigInt.asIntN(64, value));

/** `0.DIGITS` times ten to the power of `point`. */
interface Digits {
  readonly digits: string;
  readonly point: number;
}

/** Go's strconv.FormatFloat. Without a precision, it uses the fewest digits that identify the number exactly. */
export function formatFloat(value: number, verb: "e" | "f" | "g", precision?: number): string {
  if (Number.isNaN(value)) return "NaN";
  if (!Number.isFinite(value)) return value > 0 ? "+Inf" : "-Inf";
  const sign = value < 0 || Object.is(value, -0) ? "-" : "";
  const whole = shortest(value);
  if (verb === "e") {
    const digits = precision === undefined ? whole : rounded(value, precision + 1);
    return sign + scientific(digits, precision ?? digits.digits.length - 1);
  }
  if (verb === "f") {
    const digits = precision === undefined ? whole : rounded(value, whole.point + precision);
    return sign + plain(digits, precision ?? Math.max(0, digits.digits.length - digits.point));
  }
  const digits = precision === undefined ? whole : withoutZeros(rounded(value, Math.max(1, precision)));
  const count = digits.digits.length;
  const wanted = Math.max(1, precision ?? 6);
  const limit = precision !== undefined && wanted > count && count >= digits.point ? count : wanted;
  const exponent = digits.point - 1;
  return exponent < -4 || exponent >= limit
    ? sign + scientific(digits, count - 1)
    : sign + plain(digits, Math.max(0, count - digits.point));
}

function split(text: string): Digits {
  const [mantissa = "", exponent = "0"] = text.split("e");
  return { digits: mantissa.replace(".", ""), point: Number(exponent) + 1 };
}

const shortest = (value: number): Digits => split(Math.abs(value).toExponential());

function withoutZeros({ digits, point }: Digits): Digits {
  return { digits: digits.replace(/0+$/, "") || "0", point };
}

/** Rounds to `count` significant digits, with ties to even. */
function rounded(value: number, count: number): Digits {
  const { digits, point } = split(Math.abs(value).toExponential(100));
  if (count < 0 || value === 0) return { digits: value === 0 ? "0".repeat(Math.max(1, count)) : "", point };
  if (count >= digits.length) return { digits: digits.padEnd(count, "0"), point };
  const [next = "0", ...rest] = digits.slice(count);
  const isOdd = count > 0 && Number(digits[count - 1]) % 2 === 1;
  const isUp = next > "5" || (next === "5" && (isOdd || rest.some((digit) => digit !== "0")));
  const head = String(BigInt(digits.slice(0, count) || "0") + (isUp ? 1n : 0n)).padStart(count, "0");
  if (count === 0) return isUp ? { digits: "1", point: point + 1 } : { digits: "", point };
  return head.length > count ? { digits: head, point: point + 1 } : { digits: head, point };
}

function plain({ digits, point }: Digits, precision: number): string {
  const whole = point > 0 ? digits.slice(0, point).padEnd(point, "0") : "0";
  const fraction = point >= 0 ? digits.slice(point) : "0".repeat(-point) + digits;
  return precision > 0 ? `${whole}.${fraction.slice(0, precision).padEnd(precision, "0")}` : whole;
}

function scientific({ digits, point }: Digits, precision: number): string {
  const exponent = /^0*$/.test(digits) ? 0 : point - 1;
  const fraction = precision > 0 ? `.${digits.slice(1, precision + 1).padEnd(precision, "0")}` : "";
  return `${digits[0] ?? "0"}${fraction}e${exponent < 0 ? "-" : "+"}${String(Math.abs(exponent)).padStart(2, "0")}`;
}
