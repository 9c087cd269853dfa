import { compileExpression } from "./evaluate.js";
import { filterErrors } from "./errors.js";
import { parseFilter } from "./parser.js";
import { REPEATED_CHARACTERS_MAX, repeatedCharacters } from "./pattern-size.js";
import type { RowSchema } from "./row-schema.js";

/** A compiled `?filter=` expression. */
export interface Filter {
  readonly text: string;
  /**
   * Whether a row matches. Selectors name the fields of the stored objects, not those of list stubs.
   * @throws SteppeError filterEvaluation (400) for an unknown field, a failed conversion or a bad regular expression
   */
  matches(row: object): boolean;
}

/**
 * Compiles a filter expression. An empty text means no filter, and the caller must skip it. `schema` describes the rows
 * (`filterRowSchemas`). Without it, a field has the type of its namesake in jobs, nodes and other tables.
 * @throws SteppeError filterSyntax (400)
 */
export function compileFilter(text: string, schema?: RowSchema): Filter {
  if (repeatedCharacters(text) > REPEATED_CHARACTERS_MAX)
    throw filterErrors.filterTooLarge({ max: REPEATED_CHARACTERS_MAX });
  const predicate = compileExpression(parseFilter(text), schema);
  return { text, matches: predicate };
}
