/**
 * Like JSON.stringify, but for any nesting depth. JSON.stringify overflows the stack, and deeply nested values that
 * earlier versions accepted must still be written to disk.
 */
export function jsonText(value: unknown): string {
  try {
    return JSON.stringify(value);
  } catch (error) {
    if (error instanceof RangeError) return deepJsonText(value);
    throw error;
  }
}

/** Like `jsonText`, for an object of which some fields are text already: `knownText` returns it for those. */
export function objectText(object: object, knownText: (field: string) => string | undefined): string {
  const parts: string[] = [];
  for (const field of Object.keys(object)) {
    const text: string | undefined = knownText(field) ?? jsonText((object as Record<string, unknown>)[field]);
    if (text !== undefined) parts.push(`${JSON.stringify(field)}:${text}`);
  }
  return `{${parts.join(",")}}`;
}

/** The slower fallback, which uses an explicit stack instead of recursion. */
export function deepJsonText(value: unknown): string {
  const parts: string[] = [];
  const stack: (string | { readonly value: unknown })[] = [{ value }];
  for (let next = stack.pop(); next !== undefined; next = stack.pop()) {
    if (typeof next === "string") parts.push(next);
    else if (Array.isArray(next.value)) {
      parts.push("[");
      stack.push("]");
      for (let i = next.value.length - 1; i >= 0; i--) {
        stack.push({ value: next.value[i] as unknown });
        if (i > 0) stack.push(",");
      }
    } else if (typeof next.value === "object" && next.value !== null) {
      parts.push("{");
      stack.push("}");
      const fields = Object.entries(next.value).filter(([, field]) => field !== undefined);
      for (const [i, [key, field]] of [...fields.entries()].reverse())
        stack.push({ value: field as unknown }, `${i > 0 ? "," : ""}${JSON.stringify(key)}:`);
    } else parts.push(JSON.stringify(next.value) ?? "null");
  }
  return parts.join("");
}
