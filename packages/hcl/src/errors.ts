import { SteppeError } from "@steppe/shared";

import { describeRange, excerpt, type Range } from "./source.js";

/** One error in a file. `summary` names it, and `detail` says what was expected. */
export interface Diagnostic {
  readonly summary: string;
  readonly detail: string;
  /** Absent if no line of a file is at fault, as for an unset variable. */
  readonly range?: Range | undefined;
}

/** Formats a diagnostic as Nomad's clients expect it: `job.hcl:3,5-12: Summary; Detail`. */
export function describeDiagnostic({ summary, detail, range }: Diagnostic): string {
  return `${range === undefined ? "<nil>" : describeRange(range)}: ${summary}; ${detail}`;
}

/** One or more errors in a file. The message shows each offending line with carets below the error. */
export class HclError extends SteppeError {
  readonly diagnostics: readonly Diagnostic[];

  constructor(diagnostics: readonly Diagnostic[], cause?: unknown) {
    const text = diagnostics.map((diagnostic) => {
      const headline = describeDiagnostic(diagnostic);
      return diagnostic.range === undefined ? headline : `${headline}\n\n${excerpt(diagnostic.range)}\n`;
    });
    super("hclInvalid", text.join("\n").trimEnd(), 400, cause);
    this.diagnostics = diagnostics;
  }
}

/**
 * Whether the error is a stack overflow. The parser limits the nesting of each expression, but values that are combined
 * during evaluation can nest deeper.
 */
export const isTooDeep = (error: unknown): boolean =>
  error instanceof RangeError && error.message.includes("call stack");

export function fail(range: Range | undefined, summary: string, detail: string, cause?: unknown): never {
  throw new HclError([{ summary, detail, range }], cause);
}
