import { execFile } from "node:child_process";
import { mkdir, readdir, rm, stat, truncate, writeFile } from "node:fs/promises";
import * as path from "node:path";
import { promisify } from "node:util";

import type { DiskUnit } from "@steppe/linux";

import { MIB, RESERVE_INODES } from "../config/disk-limits.js";

const SPACE_FILE = "space";
const INODE_PREFIX = "inode.";
/** A smaller rest is released at once. */
const SMALLEST: Readonly<Record<DiskUnit, number>> = { bytes: 4 * MIB, inodes: 8 };

/**
 * Blocks and inodes that the agent holds as files, and releases when the disk is full. Free space would be no reserve,
 * because any process can take it. A task can also take what is released, so each release gives up only half, and the
 * rest is still there when that task has been stopped.
 */
export class DiskReserve {
  readonly size: Readonly<Record<DiskUnit, number>>;
  readonly held: Record<DiskUnit, number> = { bytes: 0, inodes: 0 };
  readonly #directory: string;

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
  async fill(unit: DiskUnit): Promise<void> {
    try {
      await mkdir(this.#directory, { recursive: true, mode: 0o700 });
      if (unit === "bytes") await promisify(execFile)("fallocate", ["-l", String(this.size.bytes), this.#spaceFile]);
      else for (let index = 0; index < this.size.inodes; index++) await writeFile(this.#inodeFile(index), "");
    } finally {
      await this.#measure();
    }
  }

  async releaseHalf(unit: DiskUnit): Promise<void> {
    const half = Math.floor(this.held[unit] / 2);
    const kept = half < SMALLEST[unit] ? 0 : half;
    try {
      if (unit === "bytes") await truncate(this.#spaceFile, kept);
      else for (let index = kept; index < this.size.inodes; index++) await rm(this.#inodeFile(index), { force: true });
    } finally {
      await this.#measure();
    }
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
