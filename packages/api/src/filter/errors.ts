import { defineErrors, errorMessage } from "@steppe/shared";

/**
 * Errors of the filter language. The texts were recorded from a Nomad agent, because tools match on their prefixes. A
 * list that responds with another status (`/v1/jobs/statuses`: 500) keeps the text.
 */
export const filterErrors = defineErrors({
  /** The text is not a valid filter expression. */
  filterSyntax: {
    message:
      "failed to create result paginator: failed to read filter expression: {line}:{column} ({offset}): {problem}",
    status: 400,
  },
  filterTooLarge: {
    message:
      "the filter's regular expressions repeat too much: the limit is {max} characters with all repetitions expanded",
    status: 400,
  },
  /** The expression cannot be evaluated on a row: raised while rows are read, so an empty list never raises it. */
  filterEvaluation: { message: "failed to read result page: {problem}", status: 400 },
});

const PREFIX = /^failed to (?:create result paginator: failed to read filter expression|read result page): /;

/** The error's message without Nomad's prefix, for the Consul and Controller APIs. */
export function filterProblem(error: unknown): string {
  return errorMessage(error).replace(PREFIX, "");
}

/** An evaluation error with the given text. */
export function evaluationError(problem: string): Error {
  return filterErrors.filterEvaluation({ problem });
}
