import { FatalProblem, type Location } from "./problems.js";

/** Of the Compose file, and of each env file. */
export const FILE_BYTES_MAX = 1 << 20;
/** The Compose files of one project. A file counts each time that it is included. */
export const FILES_MAX = 200;
/** Of lists and maps, of `${A:-${B}}`, and of a chain of `extends`. */
export const DEPTH_MAX = 64;
export const VALUES_MAX = 250_000;
const CHARACTERS_MAX = 8 << 20;

/** Bounds what one step of the loader produces, since aliases, variables and ranges multiply a small file. */
export class Budget {
  values = 0;
  characters = 0;

  /** `cause` completes the sentence "The project is too large …". */
  constructor(private readonly cause: string) {}

  spend(at: Location, values: number, characters: number): void {
    this.values += values;
    this.characters += characters;
    if (this.values <= VALUES_MAX && this.characters <= CHARACTERS_MAX) return;
    const limit = this.values > VALUES_MAX ? `${VALUES_MAX} values` : `${CHARACTERS_MAX >> 20} MiB of text`;
    throw new FatalProblem(at, `The project is too large ${this.cause}: the limit is ${limit}.`);
  }
}
