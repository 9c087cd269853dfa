import type { Constraint } from "../objects/constraint.js";
import { formatErrors } from "./text.js";

/** Appends the errors in a list of constraints. */
export function validateConstraints(constraints: Constraint[] | null, errors: string[]): void {
  constraints?.forEach((constraint, i) => {
    const problems = constraintErrors(constraint);
    if (problems.length > 0) errors.push(`Constraint ${i + 1} validation failed: ${formatErrors(problems)}`);
  });
}

function constraintErrors({ LTarget, RTarget, Operand }: Constraint): string[] {
  const problems: string[] = [];
  if (Operand === "") problems.push("Missing constraint operand");
  const needsNoValue = Operand === "distinct_hosts" || Operand === "is_set" || Operand === "is_not_set";
  if (Operand === "distinct_property" && RTarget !== "" && !(Number(RTarget) > 0)) {
    problems.push(`Distinct Property must have an integer RTarget of 1 or greater: ${RTarget}`);
  }
  if (Operand !== "distinct_hosts" && LTarget === "")
    problems.push("No LTarget provided but is required by constraint");
  if (!needsNoValue && Operand !== "distinct_property" && RTarget === "")
    problems.push(`Operator "${Operand}" requires an RTarget`);
  if (!OPERANDS.has(Operand) && Operand !== "") problems.push(`Unknown constraint type "${Operand}"`);
  return problems;
}

export const OPERANDS: ReadonlySet<string> = new Set([
  "=",
  "==",
  "is",
  "!=",
  "not",
  "<",
  "<=",
  ">",
  ">=",
  "distinct_hosts",
  "distinct_property",
  "regexp",
  "version",
  "semver",
  "is_set",
  "is_not_set",
  "set_contains",
  "set_contains_all",
  "set_contains_any",
]);
