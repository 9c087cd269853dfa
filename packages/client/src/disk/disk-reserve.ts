import { execFile } from "node:child_process";
import { mkdir, readdir, rm, stat, truncate, writeFile } from "node:fs/promises";
import * as path from "node:path";
import { promisify } from "node:util";

import type { DiskUnit } from "@steppe/linux";
import { Mutex } from "@steppe/shared";

import { RESERVE_INODES } from "../config/disk-limits.js";

const SPACE_FILE = "space";
const INODE_PREFIX = "inode.";
/** The reserve is released in this many parts. */
const PARTS = 8;

/**
 * Blocks and inodes that the agent holds as files, and releases when the disk is full. Free space would be no reserve,
 * because any process can take it. A task can also take what is released, so each release gives up only a part, and
 * the rest is still there when that task has been stopped.
 */
export class DiskReserve {
  readonly size: Readonly<Record<DiskUnit, number>>;
  readonly held: Record<DiskUnit, number> = { bytes: 0, inodes: 0 };
  readonly #directory: string;
  readonly #changes = new Mutex();

  private constructor(directory: string, bytes: number) {
    this.#directory = directory;
    this.size = { bytes, inodes: RESERVE_INODES };
  }

  /** Finds what an earlier agent has left of the reserve. Writes nothing. */
  static async open(directory: string, bytes: number): Promise<DiskReserve> {
    const reserve = new DiskReserve(directory, bytes);
    await reserve.#measure();
    return reserve;
  }

  /** Brings the reserve to its size. */
  fill(unit: DiskUnit): Promise<void> {
    return this.#change(async () => {
      await mkdir(this.#directory, { recursive: true, mode: 0o700 });
      if (unit === "bytes") await promisify(execFile)("fallocate", ["-l", String(this.size.bytes), this.#spaceFile]);
      else for (let index = 0; index < this.size.inodes; index++) await writeFile(this.#inodeFile(index), "");
    });
  }

  releasePart(unit: DiskUnit): Promise<void> {
    return this.#change(async () => {
      const kept = Math.max(0, this.held[unit] - Math.ceil(this.size[unit] / PARTS));
      if (unit === "bytes") await truncate(this.#spaceFile, kept);
      else for (let index = kept; index < this.size.inodes; index++) await rm(this.#inodeFile(index), { force: true });
    });
  }

  #change(change: () => Promise<void>): Promise<void> {
    return this.#changes.run(() => change().finally(() => this.#measure()));
  }

  async #measure(): Promise<void> {
    const names = await readdir(this.#directory).catch((): string[] => []);
    const found = await stat(this.#spaceFile).catch(() => undefined);
    // A copy of the data directory can have a sparse file.
    this.held.bytes = found ? Math.min(found.size, found.blocks * 512) : 0;
    this.held.inodes = names.filter((name) => name.startsWith(INODE_PREFIX)).length;
  }

  get #spaceFile(): string {
    return path.join(this.#directory, SPACE_FILE);
  }

  #inodeFile(index: number): string {
    return path.join(this.#directory, `${INODE_PREFIX}${index}`);
  }
}
