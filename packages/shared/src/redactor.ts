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

  /** `names` has names for some of the values, by which a reader who knows them can put them back. */
  redact(message: string, names?: ReadonlyMap<string, string>): string {
    // Every second part is a label, in which no shorter value is replaced.
    let parts = [message];
    for (const value of [...this.#values]
      .filter((each) => message.includes(each))
      .sort((a, b) => b.length - a.length)) {
      const label = names?.has(value) ? `<redacted ${names.get(value)}>` : "<redacted>";
      const labelled = (part: string): string[] =>
        part
          .split(value)
          .flatMap((text) => [label, text])
          .slice(1);
      parts = parts.flatMap((part, at) => (at % 2 === 0 ? labelled(part) : part));
    }
    return parts.join("");
  }
}
