/** The length limit for job and group names, which every allocation repeats. */
export const NAME_CHARACTERS_MAX = 1024;

/** Formats errors as Go's multierror does: `2 errors occurred:\n\t* a\n\t* b\n\n`. Returns "" if there are none. */
export function formatErrors(errors: readonly string[]): string {
  if (errors.length === 0) return "";
  const count = errors.length === 1 ? "1 error occurred" : `${errors.length} errors occurred`;
  return `${count}:\n\t* ${errors.join("\n\t* ")}\n\n`;
}

/** Formats warnings as `1 warning:\n\n* a`. Returns "" if there are none. */
export function formatWarnings(warnings: readonly string[]): string {
  if (warnings.length === 0) return "";
  const count = warnings.length === 1 ? "1 warning" : `${warnings.length} warnings`;
  return `${count}:\n\n${warnings.map((warning) => `* ${warning}`).join("\n")}`;
}

/** Appends the inner errors as one error under a heading. */
export function nest(errors: string[], heading: string, inner: readonly string[]): void {
  if (inner.length > 0) errors.push(`${heading}: ${formatErrors(inner)}`);
}

const QUOTED_CHARACTERS_MAX = 80;

/** A value from a job in quotes, shortened so that a message stays readable. */
export const quote = (text: string): string =>
  `"${text.length > QUOTED_CHARACTERS_MAX ? `${text.slice(0, QUOTED_CHARACTERS_MAX)}...` : text}"`;
