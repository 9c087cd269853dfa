import { inspect } from "node:util";

import { escapeControls, systemRandom } from "@steppe/shared";

import type { Flags } from "./flags.js";
import { switchedOn } from "./environment.js";
import { tableLines } from "./text-table.js";

type Colour = "bold" | "red" | "green" | "yellow" | "dim";
const CODES: Record<Colour, string> = { bold: "1", red: "31", green: "32", yellow: "33", dim: "2" };
/** Stands for the start of an escape code until a line is written. It is random, so that no name contains it. */
const COLOUR_MARK = `<${systemRandom.uuid()}>`;

/** The value of a table cell. Null, undefined and the empty string are printed as `<none>`. */
export type Cell = string | number | boolean | null | undefined;

/**
 * A command's standard output. Tables fit the terminal's width. Colours need a terminal, and NO_COLOR turns them off.
 */
export class Output {
  readonly #colours: boolean;
  /** The available width in columns; unlimited for a file or a pipe. */
  readonly width: number;

  constructor(
    flags: Flags,
    readonly stream: NodeJS.WriteStream = process.stdout,
  ) {
    const disabled = flags.switch("no-color") || process.env["NO_COLOR"] || switchedOn("CLI_NO_COLOR");
    const forced = flags.switch("force-color") || switchedOn("CLI_FORCE_COLOR");
    this.#colours = !disabled && (forced || stream.isTTY === true);
    const columns = stream.isTTY ? stream.columns : Number(process.env["COLUMNS"]);
    // -verbose lifts the limit, so that full IDs stay on one line and can be copied.
    this.width = columns > 20 && !flags.switch("verbose") ? columns : Infinity;
  }

  get live(): boolean {
    return this.stream.isTTY === true;
  }

  /** The result is for `line` and `heading`, which put in the escape codes. */
  colour(colour: Colour, text: string): string {
    return this.#colours ? `${COLOUR_MARK}${CODES[colour]}m${text}${COLOUR_MARK}0m` : text;
  }

  line(text = ""): void {
    this.stream.write(`${escapeControls(text).replaceAll(COLOUR_MARK, "\u001B[")}\n`);
  }

  /** A line that programs read, such as a file's source. Only on a terminal are its control characters escaped. */
  data(text: string): void {
    this.stream.write(`${this.live ? escapeControls(text) : text}\n`);
  }

  /** Writes a response body as it arrives. */
  async copy(body: AsyncIterable<Buffer>): Promise<void> {
    for await (const chunk of body) this.stream.write(chunk);
  }

  heading(text: string): void {
    this.line(this.colour("bold", text));
  }

  json(value: unknown): void {
    this.line(JSON.stringify(value, null, 4));
  }

  /** `Name  = value`, aligned. */
  pairs(pairs: readonly (readonly [string, Cell])[]): void {
    const longest = Math.max(0, ...pairs.map(([name]) => name.length));
    for (const [name, value] of pairs) this.line(`${name.padEnd(longest)} = ${cellText(value)}`);
  }

  /** Prints a table. A cell that is too wide wraps within its column. */
  table(headings: readonly string[], rows: readonly (readonly Cell[])[]): void {
    const [first = [], ...others] = tableLines([headings, ...rows.map((row) => row.map(cellText))], this.width);
    for (const line of first) this.heading(line);
    // One write, because each is a system call.
    if (others.length > 0) this.line(others.flat().join("\n"));
  }
}

export function cellText(value: Cell): string {
  if (value === undefined || value === null || value === "") return "<none>";
  return typeof value === "object" ? inspect(value) : escapeControls(String(value)).replaceAll("\n", " ");
}
