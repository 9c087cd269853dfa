/** A pattern in which `*` matches any text, slashes included. */
export class Glob {
  readonly text: string;
  /** The number of characters other than `*`. A higher number means a more specific pattern. */
  readonly literalLength: number;
  readonly #first: string;
  readonly #middle: readonly string[];
  /** Undefined if the pattern has no `*`. */
  readonly #last: string | undefined;

  constructor(text: string) {
    const [first = "", ...rest] = text.split("*");
    this.text = text;
    this.literalLength = text.length - rest.length;
    this.#first = first;
    this.#last = rest.pop();
    this.#middle = rest;
  }

  /** Needs no backtracking: the leftmost occurrence of each literal part is as good as any other. */
  matches(name: string): boolean {
    const first = this.#first;
    const last = this.#last;
    if (last === undefined) return name === first;
    if (!name.startsWith(first) || !name.endsWith(last) || name.length < first.length + last.length) return false;
    let at = first.length;
    const end = name.length - last.length;
    for (const part of this.#middle) {
      const found = name.indexOf(part, at);
      if (found < 0 || found + part.length > end) return false;
      at = found + part.length;
    }
    return true;
  }
}

/** Matches a pattern that is used once. See `Glob`. */
export function matchesGlob(name: string, pattern: string): boolean {
  // The scheduler calls this for every node, mostly with one of these two kinds.
  if (pattern === "*") return true;
  return pattern.includes("*") ? new Glob(pattern).matches(name) : name === pattern;
}
