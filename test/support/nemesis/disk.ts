import { execFileSync, spawnSync } from "node:child_process";
import { appendFileSync, closeSync, mkdirSync, openSync, readdirSync, readFileSync, rmSync, statSync } from "node:fs";
import { writeSync } from "node:fs";
import { dirname, join } from "node:path";

/** A file system of its own, in memory and small, so that it can be filled; undefined where this user may not mount one. */
export function mountSmallDisk(path: string, megabytes: number): SmallDisk | undefined {
  mkdirSync(path, { recursive: true });
  const mount = spawnSync("mount", ["-t", "tmpfs", "-o", `size=${megabytes}m`, "steppe-test", path]);
  return mount.status === 0 ? new SmallDisk(path) : undefined;
}

/** Creates a sparse file with an empty ext4 file system. No blocks are kept for root, so root can fill all of it. */
export function makeExt4(image: string, megabytes: number): void {
  mkdirSync(dirname(image), { recursive: true });
  execFileSync("/usr/sbin/mkfs.ext4", ["-q", "-m", "0", "-T", "default", image, `${megabytes}M`]);
}

/** Like `mountSmallDisk`, with ext4 in a file beside `path`. Needs root. */
export function mountExt4(path: string, megabytes: number): SmallDisk {
  makeExt4(`${path}.ext4`, megabytes);
  mkdirSync(path);
  execFileSync("mount", ["-o", "loop", `${path}.ext4`, path]);
  return new SmallDisk(path);
}

export class SmallDisk {
  readonly #path: string;

  constructor(path: string) {
    this.#path = path;
  }

  get #filler(): string {
    return join(this.#path, "filler");
  }

  /** Leaves no byte free. */
  fill(): void {
    const file = openSync(this.#filler, "a");
    for (let size = 1024 * 1024; size >= 1; size >>= 2) {
      const bytes = Buffer.alloc(size, 1);
      try {
        for (;;) writeSync(file, bytes);
      } catch (error) {
        if ((error as NodeJS.ErrnoException).code !== "ENOSPC") throw error;
      }
    }
    closeSync(file);
  }

  empty(): void {
    rmSync(this.#filler, { force: true });
  }

  unmount(): void {
    spawnSync("umount", ["-l", this.#path]);
  }
}

/** LevelDB's write-ahead file of a server's Raft log: what was appended last is at its end. */
export function writeAheadFile(dataDir: string): string {
  const directory = join(dataDir, "raft");
  const logs = readdirSync(directory).filter((name) => name.endsWith(".log"));
  const newest = logs.sort().at(-1);
  if (newest === undefined) throw new Error(`no write-ahead file in ${directory}`);
  return join(directory, newest);
}

/** What a write leaves that was under way when the power failed: the beginning of a record. It was never acknowledged. */
export function tearTail(dataDir: string): void {
  const file = writeAheadFile(dataDir);
  const whole = readFileSync(file);
  appendFileSync(file, tornRecord(whole));
}

const BLOCK_BYTES = 32 * 1024;
const HEADER_BYTES = 7;

/**
 * The beginning of a record like the file's first, as LevelDB would go on at the file's end: no record crosses blocks, and what is too short
 * for a header is filled with zeros. Anything else were damage, which a server refuses.
 */
export function tornRecord(whole: Buffer): Buffer {
  const left = BLOCK_BYTES - (whole.byteLength % BLOCK_BYTES);
  const padding = Buffer.alloc(left < HEADER_BYTES ? left : 0);
  const room = (left < HEADER_BYTES ? BLOCK_BYTES : left) - HEADER_BYTES;
  // record: checksum u32, length u16, type u8, payload
  const length = Math.min(whole.readUInt16LE(4), room);
  const record = Buffer.from(whole.subarray(0, HEADER_BYTES + (length >> 1)));
  record.writeUInt16LE(length, 4);
  return Buffer.concat([padding, length === 0 ? record.subarray(0, 3) : record]);
}

/** The largest file that holds entries of the Raft log. */
export function largestLogFile(dataDir: string): string {
  const directory = join(dataDir, "raft");
  const files = readdirSync(directory).filter((name) => /\.(log|ldb)$/.test(name));
  const paths = files.map((name) => join(directory, name));
  return paths.sort((a, b) => statSync(b).size - statSync(a).size)[0] as string;
}
