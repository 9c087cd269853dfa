import { spawn } from "node:child_process";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { join } from "node:path";

import { expect } from "@jest/globals";

import { until } from "../../until.js";

/** A command that hangs is killed, so that its output is reported. */
const TIMEOUT_MS = 120_000;

/** Runs the `nomad` on the PATH, and records the calls. */
export class NomadCommand {
  readonly directory: string;
  /** The environment is not inherited: NOMAD_ADDR or a proxy would lead to other machines. */
  readonly env: Record<string, string | undefined>;
  readonly #calls: string[] = [];

  constructor(directory: string, addresses: Record<string, string>) {
    this.directory = directory;
    const quiet = { CHECKPOINT_DISABLE: "1", NOMAD_CLI_SHOW_HINTS: "false" };
    this.env = { PATH: process.env["PATH"], HOME: directory, TMPDIR: directory, ...quiet, ...addresses };
  }

  write(name: string, text: string): void {
    writeFileSync(join(this.directory, name), text);
  }

  /** Resolves with the exit code, and with stdout and stderr as one text. */
  async run(line: string): Promise<{ code: number; text: string }> {
    const { output, closed } = this.#start(line);
    const [code] = await closed;
    return { code, text: output.text.trim() };
  }

  /** The command must print this text, and exit with this code. */
  async expect(line: string, text: string | RegExp = "", code = 0): Promise<string> {
    const result = await this.run(line);
    const expected = typeof text === "string" ? expect.stringContaining(text) : expect.stringMatching(text);
    expect({ line, ...result }).toEqual({ line, code, text: expected });
    return result.text;
  }

  /** Repeats a command until it prints this text. */
  waitFor(line: string, text: RegExp): Promise<unknown> {
    return until(async () => text.test((await this.run(line)).text), `${text} of nomad ${line}`);
  }

  /** Runs a command that never ends until it has printed the text, and repeats `cause` meanwhile. */
  async follow(line: string, text: RegExp, cause?: string): Promise<void> {
    const { child, output, closed } = this.#start(line);
    try {
      await until(async () => {
        if (cause !== undefined) await this.run(cause);
        return text.test(output.text) || child.exitCode !== null || child.killed;
      }, `${text} of nomad ${line}`);
      expect(output.text).toMatch(text);
    } finally {
      child.kill("SIGKILL");
      await closed;
    }
  }

  hasCalled(name: string): boolean {
    return this.#calls.some((line) => `${line} `.startsWith(`${name} `) && !line.endsWith("-help"));
  }

  /** Walks the help of all groups, and returns the commands that have no subcommands. */
  async listCommands(group = ""): Promise<string[]> {
    const { text } = await this.run(`${group} -help`);
    const list = group === "" ? text : (text.split(/^Subcommands:$/m)[1] ?? "");
    const names = [...list.matchAll(/^ {4}([a-z][\w-]*) {2,}/gm)].map(([, name]) => `${group} ${name}`.trim());
    if (names.length === 0) return [group];
    const found: string[] = [];
    for (const name of names) found.push(...(await this.listCommands(name)));
    return found;
  }

  #start(line: string) {
    this.#calls.push(line);
    const words = [...line.matchAll(/'([^']*)'|(\S+)/g)].map(([, quoted, bare]) => quoted ?? bare);
    const child = spawn("nomad", words, {
      cwd: this.directory,
      env: this.env,
      stdio: ["ignore", "pipe", "pipe"],
      timeout: TIMEOUT_MS,
      killSignal: "SIGKILL",
    });
    const output = { text: "" };
    for (const stream of [child.stdout, child.stderr]) stream.on("data", (chunk) => (output.text += chunk));
    return { child, output, closed: once(child, "close") };
  }
}
