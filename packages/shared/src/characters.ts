/** Invisible or easily confused characters that editors, web pages and word processors put into files. */
const NAMES: Readonly<Record<string, string>> = {
  "\0": "a zero byte",
  "\t": "a tab",
  "\n": "a line end",
  "\r": "a carriage return",
  "\x1a": "Ctrl-Z",
  "\u00a0": "a no-break space",
  "\u00ad": "a soft hyphen",
  "\u2007": "a figure space",
  "\u2009": "a thin space",
  "\u200b": "a zero-width space",
  "\u200e": "a left-to-right mark",
  "\u2028": "a line separator",
  "\u202f": "a narrow no-break space",
  "\u2013": "a dash",
  "\u2014": "a dash",
  "\u2018": "a typographic quote",
  "\u2019": "a typographic quote",
  "\u201c": "a typographic quote",
  "\u201d": "a typographic quote",
  "\u201e": "a typographic quote",
  "\u00ab": "a typographic quote",
  "\u00bb": "a typographic quote",
  "\u3000": "an ideographic space",
  "\ufeff": "a byte-order mark",
};

/**
 * Describes a character for an error message: `a no-break space (U+00A0)`, or the quoted character if it is ordinary.
 */
export function describeCharacter(character: string): string {
  const code = (character.codePointAt(0) ?? 0).toString(16).toUpperCase().padStart(4, "0");
  const name = NAMES[character] ?? (/[\p{C}\p{Z}]/u.test(character) ? "the invisible character" : undefined);
  if (name === undefined) return JSON.stringify(character);
  return /[\p{C}\p{Z}]/u.test(character) ? `${name} (U+${code})` : `${name} (${character})`;
}
