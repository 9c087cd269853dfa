/** The most characters that a filter's repetitions may expand to. Compiling that many takes about 20 ms. */
export const REPEATED_CHARACTERS_MAX = 10_000;

const REPEAT = /\{([0-9]{1,4})(?:,([0-9]{0,4}))?\}/y;

/**
 * How many characters a filter grows by if its repetitions (`x{1000}`, `(ab){2,5}`) are expanded. The whole filter is
 * read as one pattern, which can only overestimate.
 */
export function repeatedCharacters(text: string): number {
  if (!text.includes("{")) return 0;
  /** For each open group, the count before it began. */
  const outer: number[] = [];
  let [whole, last] = [0, 0];
  for (let at = 0; at < text.length; at++) {
    const char = text[at];
    REPEAT.lastIndex = at;
    const repeat = char === "{" ? REPEAT.exec(text) : null;
    if (repeat) {
      const more = last * (Math.max(Number(repeat[1]), Number(repeat[2] ?? 0), 1) - 1);
      whole += more;
      last += more;
      at += repeat[0].length - 1;
    } else if (char === "(") {
      outer.push(whole);
      whole = 0;
    } else if (char === ")") {
      last = whole + 1;
      whole = (outer.pop() ?? 0) + last;
    } else {
      if (char === "\\") at++;
      last = 1;
      whole++;
    }
  }
  return outer.reduce((sum, one) => sum + one, whole) - text.length;
}
