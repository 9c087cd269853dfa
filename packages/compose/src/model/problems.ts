import { closestName } from "@steppe/hcl/closest-name";

/** A place in the Compose file or in an env file. Lines count from 1. */
export interface Location {
  readonly file: string;
  readonly line: number;
}

/** The message names the service and the key, and says what to do. It never holds the value of a variable. */
export interface Problem extends Location {
  readonly message: string;
}

const MESSAGES_MAX = 100;
/** Aliases can repeat one problem very often, and each repeat searches for a similar name. */
const REPEATS_MAX = 1_000;
const QUOTED_CHARACTERS_MAX = 100;
/** The search for a similar name takes the square of their length for each candidate. */
const HINT_CHARACTERS_MAX = 40;
const HINT_CANDIDATES_MAX = 200;

/** Ends the loading, after a problem that leaves nothing to go on with. */
export class FatalProblem extends Error {
  readonly problem: Problem;

  constructor({ file, line }: Location, message: string) {
    super(message);
    this.problem = { file, line, message };
  }
}

/** Collects problems and warnings. Of several with the same `subject`, it keeps the first. */
export class Report {
  readonly problems: Problem[] = [];
  readonly warnings: Problem[] = [];
  readonly #subjects = new Set<string>();
  #repeats = 0;

  refuse({ file, line }: Location, message: string, subject?: string): void {
    const isNew = this.#isNew(subject ?? `${file}:${line}:${message}`);
    if (!isNew && (subject !== undefined || ++this.#repeats <= REPEATS_MAX)) return;
    if (!isNew || this.problems.length === MESSAGES_MAX)
      throw new FatalProblem({ file, line }, `There are more than ${MESSAGES_MAX} problems. Correct these first.`);
    this.problems.push({ file, line, message });
  }

  warn({ file, line }: Location, message: string, subject = `${file}:${line}:${message}`): void {
    if (this.warnings.length > MESSAGES_MAX || !this.#isNew(subject)) return;
    const isLast = this.warnings.length === MESSAGES_MAX;
    this.warnings.push({ file, line, message: isLast ? "Further warnings are not shown." : message });
  }

  #isNew(subject: string): boolean {
    return this.#subjects.size < this.#subjects.add(subject).size;
  }
}

/** A user's text for a message: short, on one line, and with invisible characters spelled out. */
export function printable(text: string): string {
  const short = text.length > QUOTED_CHARACTERS_MAX ? `${text.slice(0, QUOTED_CHARACTERS_MAX)}…` : text;
  return short.replace(/(?! )[\p{C}\p{Z}]/gu, (character) => `\\u{${character.codePointAt(0)?.toString(16)}}`);
}

export const quoted = (text: string): string => `\`${printable(text)}\``;

/** The question "Did you mean" if one of the names is close to the given one, and otherwise the advice. */
export function hint(given: string, names: Iterable<string>, advice: string): string {
  if (given.length > HINT_CHARACTERS_MAX) return advice;
  const candidates: string[] = [];
  for (const name of names) if (candidates.push(name) === HINT_CANDIDATES_MAX) break;
  const closest = closestName(given, candidates);
  return closest === undefined ? advice : `Did you mean ${quoted(closest)}?`;
}
