import { execFile } from "node:child_process";
import { readdir, stat } from "node:fs/promises";
import { join } from "node:path";
import { promisify } from "node:util";

import type { ServerContext } from "@steppe/server-context";
import { BACKGROUND, type Clock, inBackground, isDiskFull, type Timer } from "@steppe/shared";

import type { AgentParts } from "../parts.js";
import { hasReserve } from "./disk-room.js";

/** Far more than a small cluster writes in the seconds that the node agent needs to make room. */
const HEADROOM_BYTES = 4 * 1024 * 1024;
const CHECK_INTERVAL_MS = 1000;

/** For a server beside a node agent. Without a reserve, no room would be made. Returns the function that stops it. */
export function keepLogHeadroom(parts: AgentParts, { raft, state }: ServerContext): () => Promise<void> {
  const { directory, wireClock } = parts;
  if (!hasReserve(parts)) return () => Promise.resolve();
  const position = (): string => `${raft.term()} ${raft.keptEntries().last} ${state.durableIndex}`;
  const headroom = new LogHeadroom(
    [directory.subdirectory("raft"), directory.subdirectory("state")],
    wireClock,
    position,
  );
  return () => headroom.stop();
}

/**
 * Allocates blocks beyond the end of LevelDB's write-ahead files. A task can take all free space with one system call,
 * and the server then keeps writing into these blocks until the node agent has made room. That spares it the pause of
 * a failed write, after which the database has to be opened again.
 */
class LogHeadroom {
  readonly #directories: readonly string[];
  /** For each database, its current file and the offset up to which blocks were requested. */
  readonly #allocated = new Map<string, { readonly name: string; readonly end: number }>();
  readonly #timer: Timer;
  /** Changes with the writes to either database. */
  readonly #position: () => string;
  #checkedPosition = "";
  #round: Promise<unknown> | undefined;

  constructor(directories: readonly string[], clock: Clock, position: () => string) {
    this.#position = position;
    this.#directories = directories;
    this.#timer = clock.every(CHECK_INTERVAL_MS, () => this.#check(), BACKGROUND);
    this.#check();
  }

  async stop(): Promise<void> {
    this.#timer.clear();
    await this.#round;
  }

  #check(): void {
    const position = this.#position();
    if (position === this.#checkedPosition) return;
    this.#round ??= Promise.allSettled(this.#directories.map((directory) => this.#extend(directory))).then(
      (results) => {
        // LevelDB can delete a file at any time, and the disk may be full. The next round tries again.
        if (results.every(({ status }) => status === "fulfilled")) this.#checkedPosition = position;
        this.#round = undefined;
      },
    );
    inBackground(this.#round);
  }

  async #extend(directory: string): Promise<void> {
    const names = (await readdir(directory)).filter((name) => /^\d+\.log$/.test(name));
    const name = names.sort((a, b) => Number.parseInt(a, 10) - Number.parseInt(b, 10)).at(-1);
    if (name === undefined) return;
    const file = join(directory, name);
    const { size } = await stat(file);
    const known = this.#allocated.get(directory);
    if (known?.name === name && known.end - size >= HEADROOM_BYTES / 2) return;
    // With `--keep-size` the file's content stays as it is, and a missing file is not created.
    const flags = ["--keep-size", "--offset", String(size), "--length", String(HEADROOM_BYTES)];
    await promisify(execFile)("fallocate", [...flags, file], { env: { ...process.env, LC_ALL: "C" } }).catch(
      (error: unknown) => {
        // Only a full disk is worth a retry. A file system without the call must not cost a process each second.
        if (isDiskFull(error)) throw error;
      },
    );
    this.#allocated.set(directory, { name, end: size + HEADROOM_BYTES });
  }
}
