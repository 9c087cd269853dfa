import { Glob } from "@steppe/shared";

/** Whether the text matches one of the patterns, in which `*` stands for any text. */
export const matchesAny = (text: string, patterns: readonly string[]): boolean =>
  patterns.some((pattern) => new Glob(pattern).matches(text));
