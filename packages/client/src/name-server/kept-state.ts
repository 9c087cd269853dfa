// What a process leaves for the one that its keeper starts after a kill. See `startKept`.
//
// The keeper holds two deleted files open, so the state has no path, and ends with the keeper. They are written one
// after the other, so a kill leaves at least one of them whole.
import { fstatSync, ftruncateSync, lstatSync, readSync, writeSync } from "node:fs";
import type { Server } from "node:net";

import { leaveService } from "@steppe/linux";
import { parseChecked, withChecksum } from "@steppe/shared/checksum";
import { closeInheritedFiles, takeOverSocket } from "@steppe/sidecar";

const DESCRIPTORS = [3, 4];

interface Saved<T> {
  /** The identity of the process's socket. */
  readonly socket: string | undefined;
  readonly state: T | undefined;
}

/** After an upgrade the next process is of another release, so `T` only grows. */
export class KeptState<T> {
  readonly #socketFile: string;
  #saved: Saved<T> | undefined;

  /** Call this before the program opens a file itself. */
  constructor(socketFile: string) {
    closeInheritedFiles(Math.max(...DESCRIPTORS) + 1);
    this.#socketFile = socketFile;
    this.#saved = DESCRIPTORS.map((descriptor) => parseChecked<Saved<T>>(readAll(descriptor))).find(Boolean);
  }

  /** At first that of the killed process, if there was one. */
  get value(): T | undefined {
    return this.#saved?.state;
  }

  /** False once an agent has removed or replaced the socket. */
  get hasSocket(): boolean {
    return this.#saved?.socket === identityOf(this.#socketFile);
  }

  /** As `takeOverSocket`, but exits if an agent has removed or replaced the killed process's socket meanwhile. */
  async listen(server: Server, onHeartbeat: (hasSocket: boolean) => void, intervalMs: number): Promise<void> {
    // A kill of the agent's whole service must not reach the keeper.
    await leaveService(process.ppid);
    if (this.#saved && !this.hasSocket) process.exit();
    await takeOverSocket(server, this.#socketFile, onHeartbeat, intervalMs);
    this.#write({ socket: identityOf(this.#socketFile), state: this.value });
  }

  save(state: T): void {
    this.#write({ socket: this.#saved?.socket, state });
  }

  #write(saved: Saved<T>): void {
    const text = withChecksum((this.#saved = saved));
    try {
      for (const descriptor of DESCRIPTORS) {
        ftruncateSync(descriptor);
        writeSync(descriptor, text, 0);
      }
    } catch {
      // A full file system must not stop the process's own work.
    }
  }
}

/** A file system can give a new socket the inode of a removed one. */
function identityOf(file: string): string | undefined {
  const found = lstatSync(file, { bigint: true, throwIfNoEntry: false });
  return found && `${found.ino} ${found.mtimeNs}`;
}

/** The processes share the file's offset, so it is not used. */
function readAll(descriptor: number): string {
  const bytes = Buffer.alloc(fstatSync(descriptor).size);
  return bytes.toString("utf8", 0, readSync(descriptor, bytes, 0, bytes.length, 0));
}
