import type { Random } from "@steppe/shared";

/** Undefined if there are no items. It always draws one number. */
export const pick = <T>(random: Random, items: readonly T[]): T | undefined =>
  items[Math.floor(random.next() * items.length)];

export const oneOf = <T>(random: Random, first: T, ...others: T[]): T => pick(random, [first, ...others]) ?? first;

export const chance = (random: Random, share: number): boolean => random.next() < share;

/** Whole seconds from 1 to `most`. */
export const seconds = (random: Random, most: number): number => 1 + Math.floor(random.next() * most);

/** For a choice that must be the same whenever a release of that name is made. */
export const checksumOf = (name: string): number => Buffer.from(name).reduce((sum, byte) => sum + byte, 0);
