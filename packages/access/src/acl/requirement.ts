/** One parsed capability from the endpoint table. */
export interface Capability {
  /** The prefix before the colon, or `namespace` if there is none. Each of the `KEYWORDS` is its own scope. */
  readonly scope: string;
  readonly name: string;
}

/** Alternatives, of which one must be granted in full. */
export type Requirement = readonly (readonly Capability[])[];

const requirements = new Map<string, Requirement>();

/** Parses an endpoint's `capability`: `a|b` needs either, and `a+b` needs both. */
export function requirementOf(text: string): Requirement {
  let requirement = requirements.get(text);
  if (requirement === undefined) {
    requirement = text.split("|").map((all) => all.split("+").map(parseCapability));
    requirements.set(text, requirement);
  }
  return requirement;
}

function parseCapability(text: string): Capability {
  const colon = text.indexOf(":");
  if (colon < 0) return { scope: KEYWORDS.has(text) ? text : "namespace", name: text };
  return { scope: text.slice(0, colon), name: text.slice(colon + 1) };
}

/**
 * Capabilities with a special meaning:
 * - `none`: no permission is needed.
 * - `any`: any caller, and the handler filters the response.
 * - `any-namespace`: any capability in the namespace.
 * - `management`: a management token.
 */
const KEYWORDS: ReadonlySet<string> = new Set(["none", "any", "any-namespace", "management"]);
