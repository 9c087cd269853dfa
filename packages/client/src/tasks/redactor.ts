/** Shorter values would match ordinary words and line numbers. */
const LENGTH_MIN = 4;
/** Bounds the memory of a task whose credentials rotate for months. */
const VALUES_MAX = 10_000;

/** Remembers secrets and removes them from messages: the error of a template function or a plugin may quote one. */
export class Redactor {
  readonly #values = new Set<string>();

  /** Remembers every string and number in a JSON value. */
  add(value: unknown): void {
    if (typeof value === "object" && value !== null) return Object.values(value).forEach((item) => this.add(item));
    if (typeof value !== "string" && typeof value !== "number") return;
    // An error in an environment file quotes one line, and other errors quote a value with escapes.
    for (const text of [...String(value).split("\n"), JSON.stringify(String(value)).slice(1, -1)]) {
      this.#values.delete(text);
      if (text.length >= LENGTH_MIN) this.#values.add(text);
    }
    for (const oldest of this.#values) {
      if (this.#values.size <= VALUES_MAX) break;
      this.#values.delete(oldest);
    }
  }

  redact(message: string): string {
    const longestFirst = [...this.#values].sort((a, b) => b.length - a.length);
    return longestFirst.reduce((text, value) => text.replaceAll(value, "<redacted>"), message);
  }
}
