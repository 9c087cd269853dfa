// This module imports nothing, so that the command line can load it without the schemas.

const BROKEN_STATES: readonly string[] = ["failed", "crashing", "degraded"];

/** Whether a job with this `Health` needs attention. */
export function hasProblem({ State, Problems }: { readonly State: string; readonly Problems?: unknown }): boolean {
  return Boolean(Problems) || BROKEN_STATES.includes(State);
}
