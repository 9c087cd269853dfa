import { createHash } from "node:crypto";
import { mkdir, readdir, readFile, rename, rm, writeFile } from "node:fs/promises";
import * as path from "node:path";

import { bootId, type MemoryDirectories } from "@steppe/linux";
import type { Logger } from "@steppe/shared";
import { parseChecked, withChecksum } from "@steppe/shared/checksum";

/** The limit for all records together, as a share of the machine's memory. One takes about 8 KiB. */
const SIZE_MAX = "10%";
const READS_AT_ONCE = 64;

/** One part of a task's record. Its value is plain JSON, and is replaced instead of changed. */
export interface RecordPart<T> {
  readonly value: T | undefined;
  set(value: T): void;
}

type Parts = Record<string, unknown>;

/**
 * What one task was given: its environment, its tokens and secrets, the state of its templates, and the changes that it
 * has not been notified of. Parts that are set in the same event-loop iteration are saved together or not at all.
 */
export class TaskRecord {
  readonly #write: (parts: Parts) => Promise<void>;
  #parts: Parts;
  #saved: Parts;
  #saving: Promise<void> | undefined;
  #removed = false;

  constructor(parts: Parts, write: (parts: Parts) => Promise<void>) {
    this.#parts = this.#saved = parts;
    this.#write = write;
  }

  /** `name` and the part's fields are a stored format, which the next release must read. */
  part<T>(name: string): RecordPart<T> {
    const get = (): T | undefined => this.#parts[name] as T | undefined;
    return {
      get value() {
        return get();
      },
      set: (value) => {
        if (!this.#removed) this.#parts = { ...this.#parts, [name]: value };
      },
    };
  }

  /** Resolves when the next agent would find every part as it is now. */
  async save(): Promise<void> {
    while (this.#saving) await this.#saving.catch(() => undefined);
    const parts = this.#parts;
    if (parts === this.#saved) return;
    await (this.#saving = this.#write(parts).finally(() => (this.#saving = undefined)));
    this.#saved = parts;
  }

  /** The record stays empty, whatever a late callback sets. */
  async remove(): Promise<void> {
    this.#removed = true;
    if (!isEmpty(this.#parts)) this.#parts = {};
    await this.save();
  }
}

const isEmpty = (parts: Parts): boolean => Object.keys(parts).length === 0;

interface TaskRecordsOptions {
  readonly directory: string;
  readonly memory: MemoryDirectories;
  readonly logger: Logger;
}

/**
 * The records of a node's tasks, one file each, in a directory that no task can reach. They have to outlive the agent,
 * but not the machine, so they are in memory where the agent may mount, and those of an earlier boot are dropped.
 */
export class TaskRecords {
  readonly #options: TaskRecordsOptions;
  /** The content of each file, by its name. */
  readonly #files = new Map<string, Parts>();
  readonly #writes = new Set<Promise<void>>();
  #mounting: Promise<unknown> | undefined;
  #closed = false;

  private constructor(options: TaskRecordsOptions) {
    this.#options = options;
  }

  static async open(options: TaskRecordsOptions): Promise<TaskRecords> {
    const { directory, logger } = options;
    const records = new TaskRecords(options);
    await mkdir(directory, { recursive: true, mode: 0o700 });
    const load = async (name: string): Promise<void> => {
      const file = path.join(directory, name);
      const isUnfinished = name.endsWith(".tmp");
      const found = isUnfinished
        ? undefined
        : parseChecked<{ boot: string; parts: Parts }>(await readFile(file, "utf8"));
      if (!found && !isUnfinished) logger.warn("a task's record is damaged, and is worked out again", { file });
      if (found?.boot === (await bootId())) records.#files.set(name, found.parts);
      else await rm(file);
    };
    const names = await readdir(directory);
    while (names.length > 0) await Promise.all(names.splice(0, READS_AT_ONCE).map(load));
    return records;
  }

  /** The record of a task, which is empty at first. Only one runner at a time may hold it. */
  of(allocationId: string, task: string): TaskRecord {
    // A task's name can be too long for a file name.
    const name = `${allocationId}.${createHash("sha256").update(task).digest("hex").slice(0, 16)}`;
    return new TaskRecord(this.#files.get(name) ?? {}, async (parts) => {
      if (this.#closed) throw new Error("the agent is stopping");
      const write = this.#write(name, parts);
      this.#writes.add(write);
      await write.finally(() => this.#writes.delete(write));
    });
  }

  /** Removes the records of allocations that no longer exist. */
  async sweep(isLive: (allocationId: string) => boolean): Promise<void> {
    for (const name of [...this.#files.keys()]) if (!isLive(path.parse(name).name)) await this.#write(name, {});
  }

  /** A node without tasks leaves no mount behind. */
  async close(): Promise<void> {
    const { directory, memory } = this.#options;
    this.#closed = true;
    await Promise.allSettled(this.#writes);
    if (this.#files.size === 0) await memory.remove(directory, directory);
  }

  async #write(name: string, parts: Parts): Promise<void> {
    const { directory, memory, logger } = this.#options;
    const file = path.join(directory, name);
    if (isEmpty(parts)) {
      await rm(file, { force: true });
      return void this.#files.delete(name);
    }
    await (this.#mounting ??= memory.mount(directory, directory, SIZE_MAX).then(
      (reason) => reason && logger.warn("the secrets of tasks are on the disk until each task ends", { reason }),
      (error: unknown) => {
        this.#mounting = undefined;
        throw error;
      },
    ));
    await writeFile(`${file}.tmp`, withChecksum({ boot: await bootId(), parts }), { mode: 0o600 });
    await rename(`${file}.tmp`, file);
    this.#files.set(name, parts);
  }
}
