// One server's files of images. A file gets its name only when it is complete, verified and synced.
import { createHash } from "node:crypto";
import { createReadStream, renameSync, unlinkSync } from "node:fs";
import { mkdir, open, readdir, rename, rm, stat } from "node:fs/promises";
import { join } from "node:path";
import { addAbortSignal, type Readable } from "node:stream";

import { BACKGROUND, type Clock, isDiskFull, KeyedMutex, must } from "@steppe/shared";
import { parseBlobKey } from "@steppe/structs";

import { errors, hasCode } from "./errors.js";

const MIB = 1024 * 1024;
const CHUNK_BYTES = MIB / 2;
/** A sync of the Raft log can wait for the file system's other dirty pages, so there must never be many. */
const SYNC_BYTES = 16 * MIB;
const STALL_MS = 30_000;
const TEMPORARY = ".tmp";

export interface BlobFilesOptions {
  readonly directory: string;
  readonly serverName: string;
  /** `reserveBytes` is what images leave free. */
  readonly space: () => Promise<{ readonly freeBytes: number; readonly reserveBytes: number }>;
  /** Measures stalled transfers. */
  readonly wireClock: Clock;
}

export const blobOf = (key: string): NonNullable<ReturnType<typeof parseBlobKey>> =>
  must(parseBlobKey(key), "a key comes from a row or from the directory");

/** Holds the last chunk back until all are checked, so that no reader gets a damaged file in its full length. */
export async function* verified(key: string, chunks: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
  const { Digest: digest, Bytes } = blobOf(key);
  const hash = createHash("sha256");
  let bytes = 0;
  let held: Buffer | undefined;
  for await (const chunk of chunks) {
    if ((bytes += chunk.length) > Bytes) break;
    hash.update(chunk);
    if (held) yield held;
    held = chunk;
  }
  if (bytes !== Bytes || `sha256:${hash.digest("hex")}` !== digest) throw errors.blobDamaged({ digest });
  if (held) yield held;
}

export class BlobFiles {
  readonly #writes = new KeyedMutex();
  /** The bytes that each running write has yet to store. */
  readonly #promised = new Map<string, number>();
  #prepared: Promise<void> | undefined;

  constructor(private readonly options: BlobFilesOptions) {}

  async keys(): Promise<string[]> {
    await this.#prepare();
    return (await this.#names()).filter((name) => parseBlobKey(name));
  }

  async has(key: string): Promise<boolean> {
    return (await stat(this.#path(key)).catch(() => undefined))?.size === blobOf(key).Bytes;
  }

  /** Deletes a file that turns out to be damaged, and then throws. */
  async *read(key: string): AsyncGenerator<Buffer> {
    try {
      yield* verified(key, createReadStream(this.#path(key), { highWaterMark: CHUNK_BYTES }));
    } catch (error) {
      if (hasCode(error, "blobDamaged") || hasCode(error, "EIO")) await this.remove(key);
      throw error;
    }
  }

  /** The file is gone before this returns its promise, so nothing can come between a decision and the removal. */
  async remove(key: string): Promise<void> {
    const removed = this.#path(`${key}.removed${TEMPORARY}`);
    try {
      renameSync(this.#path(key), removed);
    } catch (error) {
      // A full disk may have no room for the new name.
      if (isDiskFull(error)) unlinkSync(this.#path(key));
      else if (!hasCode(error, "ENOENT")) throw error;
    }
    await rm(removed, { force: true });
  }

  /** Whether so many more bytes fit beside the running writes and the reserve. */
  async hasRoom(bytes: number): Promise<boolean> {
    const { freeBytes, reserveBytes } = await this.options.space();
    return [...this.#promised.values()].reduce((sum, each) => sum + each, bytes) <= freeBytes - reserveBytes;
  }

  /** Stores the file unless it exists. @throws `blobDamaged`, `blobStalled`, `noRoomForImage` */
  write(key: string, source: () => Readable | Promise<Readable>, signal: AbortSignal): Promise<void> {
    return this.#writes.run(key, async () => {
      signal.throwIfAborted();
      await this.#prepare();
      if (await this.has(key)) return;
      const temporary = this.#path(key + TEMPORARY);
      try {
        await this.#promise(key, blobOf(key).Bytes);
        if (await mkdir(this.options.directory, { recursive: true, mode: 0o700 })) await sync(this.#path(".."));
        await this.#fill(key, temporary, async () => addAbortSignal(signal, await source()));
        await rename(temporary, this.#path(key));
        await sync(this.options.directory);
      } catch (error) {
        await rm(temporary, { force: true });
        throw isDiskFull(error) ? await this.#noRoom(key) : error;
      } finally {
        this.#promised.delete(key);
      }
    });
  }

  idle(): Promise<void> {
    return this.#writes.idle();
  }

  async #fill(key: string, path: string, source: () => Promise<Readable>): Promise<void> {
    const file = await open(path, "w", 0o600);
    try {
      let [written, synced] = [0, 0];
      for await (const chunk of verified(key, this.#unlessStalled(await source()))) {
        await file.appendFile(chunk);
        written += chunk.length;
        if (written - synced < SYNC_BYTES) continue;
        await file.datasync();
        synced = written;
        // Something else may be filling the disk.
        await this.#promise(key, blobOf(key).Bytes - written);
      }
      await file.sync();
    } finally {
      await file.close();
    }
  }

  /** A sender that has gone silent must not keep the next one from writing the file. */
  async *#unlessStalled(stream: Readable): AsyncGenerator<Buffer> {
    let isIdle = false;
    const check = (): void => {
      if (isIdle) stream.destroy(errors.blobStalled({ seconds: STALL_MS / 1000 }));
      isIdle = true;
    };
    const timer = this.options.wireClock.every(STALL_MS, check, BACKGROUND);
    try {
      for await (const chunk of stream) {
        isIdle = false;
        yield chunk as Buffer;
      }
    } finally {
      timer.clear();
    }
  }

  async #promise(key: string, bytes: number): Promise<void> {
    this.#promised.set(key, bytes);
    if (await this.hasRoom(0)) return;
    this.#promised.delete(key);
    throw await this.#noRoom(key);
  }

  async #noRoom(key: string): Promise<Error> {
    const { freeBytes, reserveBytes } = await this.options.space();
    return errors.noRoomForImage({
      server: this.options.serverName,
      neededMB: Math.ceil(blobOf(key).Bytes / MIB),
      freeMB: Math.floor(freeBytes / MIB),
      reserveMB: Math.ceil(reserveBytes / MIB),
    });
  }

  /** Deletes what an earlier process has left unfinished. */
  #prepare(): Promise<void> {
    const clean = async (): Promise<void> => {
      for (const name of await this.#names()) if (name.endsWith(TEMPORARY)) await rm(this.#path(name), { force: true });
    };
    return (this.#prepared ??= clean().catch((error: unknown) => {
      this.#prepared = undefined;
      throw error;
    }));
  }

  #names(): Promise<string[]> {
    return readdir(this.options.directory).catch((error: unknown) => {
      if (hasCode(error, "ENOENT")) return [];
      throw error;
    });
  }

  #path(name: string): string {
    return join(this.options.directory, name);
  }
}

async function sync(directory: string): Promise<void> {
  const handle = await open(directory, "r");
  await handle.sync().finally(() => handle.close());
}
