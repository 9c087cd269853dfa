import { constants } from "node:fs";
import { type FileHandle, readdir, rm } from "node:fs/promises";
import * as path from "node:path";

import { descriptorPath, openDirectory, openFileNoFollow, openLog } from "@steppe/linux";

import { type LogRotation, parseLogName } from "./task-logs.js";

const NEWLINE = 0x0a;

/** Writes and rotates one log of a task whose output passes through the agent. Await each call before the next. */
export class LogWriter {
  readonly #directory: string;
  readonly #name: string;
  readonly #rotation: LogRotation | undefined;
  #index: number;
  #file: FileHandle;
  #size: number;

  private constructor(file: string, rotation: LogRotation | undefined, handle: FileHandle, size: number) {
    this.#directory = path.dirname(file);
    ({ name: this.#name, index: this.#index } = parseLogName(path.basename(file)));
    this.#rotation = rotation;
    this.#file = handle;
    this.#size = size;
  }

  /** @throws `replacedByTask` */
  static async open(file: string, rotation: LogRotation | undefined): Promise<LogWriter> {
    const handle = await openLog(file);
    return new LogWriter(file, rotation, handle, (await handle.stat()).size);
  }

  /** A file ends after the last line that fits. Only a line that is longer than a whole file is always divided. */
  async append(data: Buffer): Promise<void> {
    let rest = data;
    while (this.#rotation && this.#size + rest.length > this.#rotation.maxBytes) {
      const fitting = rest.subarray(0, Math.max(0, this.#rotation.maxBytes - this.#size));
      const end = fitting.lastIndexOf(NEWLINE) + 1 || (this.#size === 0 ? fitting.length : 0);
      await this.#write(rest.subarray(0, end));
      rest = rest.subarray(end);
      // If the task has damaged its log directory, its output continues in the current file.
      if (!(await this.#rotate(this.#rotation).catch(() => false))) break;
    }
    await this.#write(rest);
  }

  close(): Promise<void> {
    return this.#file.close();
  }

  async #write(data: Buffer): Promise<void> {
    await this.#file.appendFile(data);
    this.#size += data.length;
  }

  async #rotate({ maxFiles }: LogRotation): Promise<true> {
    const directory = await openDirectory(this.#directory);
    const at = (name: string): string => path.join(descriptorPath(directory), name);
    try {
      const next = at(`${this.#name}.${this.#index + 1}`);
      await rm(next, { force: true });
      const full = this.#file;
      this.#file = await openFileNoFollow(next, constants.O_WRONLY | constants.O_APPEND | constants.O_CREAT);
      this.#index++;
      this.#size = 0;
      await full.close();
      for (const file of await readdir(at(""))) {
        const { name, index } = parseLogName(file);
        if (name === this.#name && name !== file && index <= this.#index - maxFiles)
          await rm(at(file), { force: true });
      }
      return true;
    } finally {
      await directory.close();
    }
  }
}
