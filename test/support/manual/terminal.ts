import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";

import { type Block, ROOT, typeBlock } from "./blocks.js";

const PATH = [join(ROOT, "node_modules/.bin"), dirname(process.execPath), process.env["PATH"]].join(":");

interface Command {
  readonly child: ChildProcess;
  readonly closed: Promise<unknown>;
  printed: string;
}

/** A reader's shell. Its variables last from one block to the next. */
export class Terminal implements AsyncDisposable {
  readonly #directory = mkdtempSync(join(tmpdir(), "steppe-docs-"));
  readonly #commands: Command[] = [];
  readonly #options;

  /** `prefix`: a command that runs the shell, such as `nsenter`. `directory`: a new one by default. */
  constructor(options: { env?: Record<string, string>; prefix?: readonly string[]; directory?: string } = {}) {
    this.#options = options;
  }

  /** Resolves with stdout and stderr. Throws at the first command that fails. */
  async type(lines: string): Promise<string> {
    const command = this.start(`${lines}\nexport -p > ${this.#directory}/.variables`);
    await command.closed;
    if (command.child.exitCode !== 0) throw new Error(`${lines}\nfailed:\n${command.printed}`);
    return command.printed;
  }

  /** Starts the lines in a process group of their own, and does not wait. */
  start(lines: string): Command {
    const { env, prefix = [], directory = this.#directory } = this.#options;
    const saved = join(this.#directory, ".variables");
    const script = `exec 2>&1; [ ! -f ${saved} ] || . ${saved}; cd "${directory}"; set -ae\n${lines}`;
    const [program = "", ...words] = [...prefix, "sh", "-c", script];
    const child = spawn(program, words, {
      env: { PATH, HOME: this.#directory, NO_COLOR: "1", ...env },
      stdio: ["ignore", "pipe", "ignore"],
      detached: true,
    });
    const command = { child, closed: once(child, "close"), printed: "" };
    child.stdout.on("data", (chunk: Buffer) => (command.printed += chunk.toString()));
    this.#commands.push(command);
    return command;
  }

  async follow(blocks: readonly Block[]): Promise<void> {
    for (const block of blocks) {
      const running = block.marks.includes("keeps running") ? this.start(block.lines) : undefined;
      await typeBlock(block, (lines) => (running ? Promise.resolve(running.printed) : this.type(lines)));
    }
  }

  /** Presses Ctrl-C in everything that still runs, newest first, and waits for it to exit. */
  async interrupt(): Promise<void> {
    for (const { child, closed } of this.#commands.splice(0).reverse()) {
      if (child.pid !== undefined && child.exitCode === null && child.signalCode === null)
        process.kill(-child.pid, "SIGINT");
      await closed;
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.interrupt();
    rmSync(this.#directory, { recursive: true, force: true });
  }
}
