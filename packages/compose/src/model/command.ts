export interface SplitCommand {
  readonly words: string[];
  /** The shell operator at which Compose stops reading, if there is one. */
  readonly operator?: string;
}

const ESCAPES: Readonly<Record<string, string>> = { n: "\n", t: "\t" };

/**
 * Splits a command into words as Compose does, which runs no shell. Backquotes and `$(…)` stay in their word. Returns
 * undefined if a quote is not closed, or if a parenthesis is outside of quotes.
 */
export function splitCommand(command: string): SplitCommand | undefined {
  const words: string[] = [];
  let word: string[] | undefined;
  let quote: string | undefined;
  let inBackquotes = false;
  let inSubstitution = false;
  let operator: string | undefined;
  const append = (text: string): number => (word ??= []).push(text);

  for (let at = 0; at < command.length && operator === undefined; at++) {
    const character = command.charAt(at);
    const isBare = quote === undefined && !inBackquotes && !inSubstitution;
    if (character === "\\" && quote !== "'") {
      if (++at === command.length) return undefined;
      const escaped = command.charAt(at);
      append(inBackquotes || inSubstitution ? `\\${escaped}` : (ESCAPES[escaped] ?? escaped));
    } else if (isBare && " \t\r\n".includes(character)) {
      if (word !== undefined) words.push(word.join(""));
      word = undefined;
    } else if (isBare && ";&|<>".includes(character)) {
      operator = character;
      // The number of a file descriptor belongs to the redirection.
      if (character === ">" && /^\d+$/.test(word?.join("") ?? "")) word = undefined;
    } else if (character === quote || (isBare && (character === '"' || character === "'"))) {
      quote = quote === undefined ? character : undefined;
      word ??= [];
    } else {
      if (quote === undefined && character === "`" && !inSubstitution) inBackquotes = !inBackquotes;
      if (quote === undefined && !inBackquotes && (character === "(" || character === ")")) {
        const isExpected: boolean = inSubstitution ? character === ")" : character === "(" && word?.at(-1) === "$";
        if (!isExpected) return undefined;
        inSubstitution = character === "(";
      }
      append(character);
    }
  }
  if (quote !== undefined || inBackquotes || inSubstitution) return undefined;
  if (word !== undefined) words.push(word.join(""));
  return operator === undefined ? { words } : { words, operator };
}
