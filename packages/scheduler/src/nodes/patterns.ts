import { RE2JS } from "re2js";

/** The cache of compiled expressions is cleared at this size, which bounds memory without LRU bookkeeping. */
const CACHE_LIMIT = 1024;
const compiled = new Map<string, RE2JS | null>();

/**
 * Whether the text contains a match of an RE2 expression. Matching takes linear time: users write these expressions,
 * and JavaScript's own engine can backtrack catastrophically. An expression that does not compile matches nothing.
 */
export function matchesRegex(text: string, expression: string): boolean {
  return cachedPattern(expression)?.matcher(text).find() ?? false;
}

export const isValidRegex = (expression: string): boolean => cachedPattern(expression) !== null;

function cachedPattern(expression: string): RE2JS | null {
  let pattern = compiled.get(expression);
  if (pattern === undefined) {
    if (compiled.size >= CACHE_LIMIT) compiled.clear();
    pattern = compile(expression);
    compiled.set(expression, pattern);
  }
  return pattern;
}

function compile(expression: string): RE2JS | null {
  try {
    return RE2JS.compile(expression);
  } catch {
    return null; // Registration only warns about these, and a node attribute can supply one too.
  }
}
