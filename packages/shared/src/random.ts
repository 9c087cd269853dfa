/** A source of randomness. A seeded one is reproducible. */
export interface Random {
  /** A number in [0, 1). */
  next(): number;
  /** A version-4 UUID in lower case. */
  uuid(): string;
}

/** The machine's randomness. `uuid` is cryptographically secure, but `next` is not. */
export const systemRandom: Random = {
  next: () => Math.random(),
  // Node joins twenty strings. `toLowerCase` makes them one, which keeps JSON.stringify on V8's fast path.
  uuid: () => globalThis.crypto.randomUUID().toLowerCase(),
};

const HEX = Array.from({ length: 256 }, (_, byte) => byte.toString(16).padStart(2, "0"));

const UUID = /^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/;

/** Whether the text is a UUID in lower case with hyphens. */
export const isUUID = (text: string): boolean => UUID.test(text);

/** sfc32, seeded from one 32-bit number: the same seed gives the same sequence on every machine. */
export function seededRandom(seed: number): Random {
  let a = seed | 0;
  let b = (seed ^ 0x9e3779b9) | 0;
  let c = (seed ^ 0x243f6a88) | 0;
  let d = 1;
  const next32 = (): number => {
    const t = (((a + b) | 0) + d) | 0;
    d = (d + 1) | 0;
    a = b ^ (b >>> 9);
    b = (c + (c << 3)) | 0;
    c = ((c << 21) | (c >>> 11)) + t;
    return t >>> 0;
  };
  for (let i = 0; i < 12; i++) next32();
  return {
    next: () => next32() / 0x1_0000_0000,
    uuid: () => formatUuid([next32(), next32(), next32(), next32()]),
  };
}

function formatUuid(words: readonly number[]): string {
  const bytes = words.flatMap((word) => [word >>> 24, (word >>> 16) & 255, (word >>> 8) & 255, word & 255]);
  bytes[6] = ((bytes[6] ?? 0) & 0x0f) | 0x40;
  bytes[8] = ((bytes[8] ?? 0) & 0x3f) | 0x80;
  const hex = bytes.map((byte) => HEX[byte]).join("");
  return `${hex.slice(0, 8)}-${hex.slice(8, 12)}-${hex.slice(12, 16)}-${hex.slice(16, 20)}-${hex.slice(20)}`;
}

/** Shuffles the items in place (Fisher-Yates). */
export function shuffle<T>(items: T[], random: Pick<Random, "next">): T[] {
  for (let last = items.length - 1; last > 0; last--) {
    const other = Math.floor(random.next() * (last + 1));
    const item = items[last] as T;
    items[last] = items[other] as T;
    items[other] = item;
  }
  return items;
}
