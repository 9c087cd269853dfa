import { RE2JS } from "re2js";
import { errorMessage } from "@steppe/shared";
import { evaluationError } from "./errors.js";
import { translatePattern } from "./translate.js";

/** Steps that JavaScript's backtracking engine may take on one text at worst: about 0.2 ms. */
const MAX_STEPS = 100_000;

/**
 * Compiles an RE2 pattern into an unanchored test with RE2's semantics. JavaScript's RegExp is five to ten times faster
 * than the linear-time engine. It is used if the pattern provably has the same meaning there and the text is so short
 * that the worst case stays below MAX_STEPS.
 *
 * @throws SteppeError filterEvaluation for a pattern that RE2 rejects
 */
export function compilePattern(pattern: string): (text: string) => boolean {
  let linear: RE2JS;
  try {
    linear = RE2JS.compile(pattern);
  } catch (error) {
    throw evaluationError(`failed to compile regular expression ${JSON.stringify(pattern)}: ${errorMessage(error)}`);
  }
  const translated = translatePattern(pattern);
  if (translated === undefined) return (text) => linear.test(text);
  const { regExp, weight, degree } = translated;
  const maxLength = degree === 0 ? Number.MAX_SAFE_INTEGER : Math.floor((MAX_STEPS / weight) ** (1 / degree));
  return (text) => (text.length <= maxLength ? regExp.test(text) : linear.test(text));
}
