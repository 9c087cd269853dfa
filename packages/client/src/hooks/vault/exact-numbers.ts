// JSON.parse rounds numbers, but templates get Vault's digits. The marked form is plain JSON, so it can be stored.

const MARK = "\0digits";
const STRING_OR_NUMBER = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g;

/** The `data` of a valid response, with a marker for each number that JavaScript would print differently, if any. */
export function exactData(response: string): Readonly<Record<string, unknown>> | undefined {
  const marked = response.replace(STRING_OR_NUMBER, (token) =>
    token.startsWith('"') || String(Number(token)) === token ? token : JSON.stringify({ [MARK]: token }),
  );
  return marked === response ? undefined : (JSON.parse(marked) as { data?: Record<string, unknown> }).data;
}

/** The digits of a number or of its marker. Undefined for any other value. */
export function digitsOf(value: unknown): string | undefined {
  if (typeof value === "number") return String(value);
  const digits = (value as Record<string, unknown> | null | undefined)?.[MARK];
  return typeof digits === "string" ? digits : undefined;
}

/** Like JSON.stringify, with the digits in place of their markers. */
export function exactJson(value: unknown): string {
  const digits = digitsOf(value);
  if (digits !== undefined || typeof value !== "object" || value === null) return digits ?? JSON.stringify(value);
  if (Array.isArray(value)) return `[${value.map(exactJson).join()}]`;
  const members = Object.entries(value).map(([key, item]) => `${JSON.stringify(key)}:${exactJson(item)}`);
  return `{${members.join()}}`;
}
