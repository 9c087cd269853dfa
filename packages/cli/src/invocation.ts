import { escapeControls } from "@steppe/shared";

import { connectionSettings } from "./connection-settings.js";
import { Connection } from "./connection.js";
import { refreshContext } from "./context-refresh.js";
import { readText } from "./file.js";
import type { Flags, FlagSpecs } from "./flags.js";
import { Output } from "./output.js";

/** The part of a command that shell completion needs. */
export interface CommandOutline {
  /** The words of the command: `job run`. */
  readonly name: string;
  /** Further names, such as `run`. */
  readonly aliases?: readonly string[];
  /** The arguments as the help shows them: `JOB [ALLOC]`, `FILE...`; optional ones in brackets. */
  readonly arguments?: string;
  readonly summary: string;
  readonly flags?: FlagSpecs;
  /** The command waits for the cluster. It needs a row in `test/waits`. */
  readonly waits?: true;
}

/** One run of a command: its arguments and flags, its connection and its output. */
export class Invocation {
  readonly out: Output;
  #atEnd: string[] = [];
  #connection: Connection | undefined;

  constructor(
    readonly command: Pick<CommandOutline, "name" | "waits">,
    /** All commands, for shell completion. */
    readonly commands: readonly CommandOutline[],
    readonly args: readonly string[],
    readonly flags: Flags,
  ) {
    this.out = new Output(flags);
  }

  get api(): Connection {
    return (this.#connection ??= new Connection(connectionSettings(this.flags), { note: (text) => this.note(text) }));
  }

  get verbose(): boolean {
    return this.flags.switch("verbose");
  }

  /** For the handler of another command: this call with other arguments, and with these flags replaced or removed. */
  with(args: readonly string[], changes: Readonly<Record<string, string | boolean | undefined>> = {}): Invocation {
    const other = new Invocation(this.command, this.commands, args, this.flags.with(changes));
    other.#connection = this.api;
    other.#atEnd = this.#atEnd;
    return other;
  }

  /** A required argument. Dispatch has already checked the number of arguments. */
  arg(index: number): string {
    return this.args[index] ?? "";
  }

  /** Prints the value if -json or -t was given. Otherwise returns false, and the caller prints it as text. */
  async printed(value: unknown): Promise<boolean> {
    const template = this.flags.text("t");
    if (template !== undefined) {
      const { renderGoTemplate } = await import("./go-template.js");
      this.out.data(renderGoTemplate(template, value));
      return true;
    }
    if (!this.flags.switch("json")) return false;
    this.out.json(value);
    return true;
  }

  /** Writes a warning or a progress message to stderr, so that it stays out of output that programs parse. */
  note(text: string): void {
    process.stderr.write(`${escapeControls(text)}\n`);
  }

  /** Like `note`, but deferred until after the command's output, where the user will see it. */
  noteAtEnd(text: string): void {
    this.#atEnd.push(text);
  }

  /** Called when the command has finished. */
  async end(): Promise<void> {
    for (const text of this.#atEnd) this.note(text);
    if (this.#connection !== undefined) await refreshContext(this.#connection);
  }

  /** A file's text; `-` is the standard input. */
  readFile(path: string): string {
    return readText(path);
  }
}
