/** Where the next character of a line would be. A quote stands for the inside of such quotes. */
type Position = "name" | "comment" | "unquoted" | "'" | '"' | "escape";

/** What `parseVariables` would drop, refuse or take for syntax. */
const NEEDS_QUOTES: Partial<Record<Position, RegExp>> = {
  unquoted: /["'#]|[^\t -\uffff]|^\s|\s$/,
  "'": /['\r\n]/,
  '"': /["\\]|[^\t -\uffff]/,
};

const NEXT: Readonly<Record<Position, Readonly<Record<string, Position>>>> = {
  name: { "=": "unquoted", "#": "comment" },
  unquoted: { "#": "comment", "'": "'", '"': '"' },
  "'": { "'": "unquoted" },
  '"': { '"': "unquoted", "\\": "escape" },
  comment: {},
  escape: {},
};

/**
 * Builds the file of an `env = true` template, and quotes data after a `=` that would not be read back whole. The
 * quotes are in the file, because after a reboot that can be all that is known. Data before a `=` is whole lines.
 */
export class EnvQuoting {
  text = "";
  /** The variables whose data has needed quotes. */
  readonly names = new Set<string>();
  #position: Position = "name";
  #name = "";

  write(text: string, isData: boolean): void {
    const position = this.#position;
    // The line break at the end of a file or a key is no part of an unquoted value.
    const data = position === "unquoted" || position === "comment" ? text.replace(/\r?\n$/, "") : text;
    if (isData && position === "comment") this.text += data.replaceAll("\n", "\n#");
    else if (isData && NEEDS_QUOTES[position]?.test(data)) {
      this.names.add(this.#name.trim());
      if (position === '"') this.text += escaped(data);
      else this.text += position === "'" ? `'"${escaped(data)}"'` : `"${escaped(data)}"`;
    } else return this.#append(text);
    this.#append(text.slice(data.length));
  }

  #append(text: string): void {
    this.text += text;
    const lineStart = Math.max(text.lastIndexOf("\n"), text.lastIndexOf("\r")) + 1;
    if (lineStart > 0) [this.#position, this.#name] = ["name", ""];
    for (const char of text.slice(lineStart)) {
      this.#position = this.#position === "escape" ? '"' : (NEXT[this.#position][char] ?? this.#position);
      if (this.#position === "name") this.#name += char;
    }
  }
}

/** NUL and bytes that are no text stay as they are, so that `parseVariables` refuses them. */
const escaped = (data: string): string =>
  data.replace(/["\\]|[^\0 -\uffff]/g, (char) => JSON.stringify(char).slice(1, -1));
