import { copyFile, type FileHandle, mkdir, open, rename, rm, stat } from "node:fs/promises";
import { uptime } from "node:os";
import * as path from "node:path";

import type { ExitResult, HandleState } from "@steppe/drivers";
import { bootId } from "@steppe/linux";
import { errorMessage, isDiskFull, type Logger, yieldToEventLoop } from "@steppe/shared";
import { parseChecked, withChecksum } from "@steppe/shared/checksum";
import { readIfExists } from "@steppe/shared/small-file";
import type { Allocation, AllocDeploymentStatus, AllocNetworkStatus, Job, TaskState } from "@steppe/structs";

import { errors } from "../errors/index.js";
import type { Attachment, AttachmentResult } from "../network/attachment.js";
import type { Deadline } from "../tasks/deadline.js";
import { directoryLocation } from "./directory-location.js";

/** What the node agent needs to know about a task after its own restart. */
export interface StoredTask {
  state: TaskState;
  /** The driver's handle for the task's latest run. */
  handle: HandleState | null;
  /** The exit of the latest run has been recorded, so it is not reported again if the driver recovers it. */
  ended: boolean;
  /** Why the agent is stopping the latest run. Its exit then does not count as a crash, whichever agent sees it. */
  stopping?: "kill" | "restart" | "fail" | "shutdown" | undefined;
  /** The latest run has received its kill signal, and gets SIGKILL at this time. */
  killAt?: Deadline | undefined;
  /** The exit, from its recording until the restart decision. */
  exit?: ExitResult | undefined;
  /** The task has ended together with the machine or its supervisor, and has not started again. */
  lost?: boolean | undefined;
  /** The lost task may have done its work, and must not repeat it. It fails when it would start again. */
  mayHaveFinished?: boolean | undefined;
  /** The end of the restart policy's delay. */
  restartAt?: Deadline | undefined;
  /** The restart attempts that were used in the policy's current interval. */
  attempts?: { readonly count: number; readonly until: Deadline } | undefined;
}

export interface StoredAllocation {
  allocation: Allocation;
  tasks: Record<string, StoredTask>;
  deploymentStatus: AllocDeploymentStatus | null;
  /** When `max_run_duration` began to count. */
  startedAtMs?: number | undefined;
  /** See `HealthMonitor`. */
  failedStarts?: string | undefined;
  /** What is being done to all tasks. */
  intention?: "stop" | "restart" | undefined;
  /** Why the record may be out of date, so that the servers must confirm it before a task starts. */
  doubt?: "reboot" | "damage" | undefined;
}

/**
 * The progress of a group's network setup. It is in the journal from before the first step until teardown is complete.
 */
export interface StoredNetwork {
  readonly namespace: string;
  /** The pause container that owns the namespace, and its driver. Null if the group has no container tasks. */
  readonly sandbox: { readonly driver: string; readonly id: string; readonly hostname?: string } | null;
  /** Null if the namespace is not connected to a network. */
  readonly attachment: Attachment | null;
  /** The result of the last CNI plugin that has finished. */
  readonly result: AttachmentResult | null;
  /** Null until the setup is complete. */
  readonly status: AllocNetworkStatus | null;
}

/**
 * The small part that changes often. It is written separately from the allocation, which is large and rarely changes.
 */
export type StoredProgress = Omit<StoredAllocation, "allocation">;

/** A job is stored once and referenced, because it is the largest part of an allocation and thousands can share it. */
type JournalRecord =
  | { kind: "boot"; id: string; location?: string }
  | { kind: "job"; id: string; job: Job }
  | { kind: "allocation"; id: string; job: string; allocation: Omit<Allocation, "Job"> }
  | { kind: "progress"; id: string; progress: StoredProgress }
  | { kind: "remove"; id: string }
  | { kind: "network"; id: string; network: StoredNetwork | null };

/** The journal is compacted when it exceeds both this size and twice its size after the last compaction. */
const COMPACTION_MIN_BYTES = 4 * 1024 * 1024;
const RECORDS_PER_SLICE = 100;
const JOURNAL = "allocations.jsonl";
/** How the lines of earlier releases begin, which have no checksum. */
const UNCHECKED_START = '{"kind":';

/** Whether an earlier release was the last to use the state in `directory`. */
export async function isFromEarlierRelease(directory: string): Promise<boolean> {
  const handle = await open(path.join(directory, JOURNAL)).catch(() => undefined);
  if (!handle) return false;
  const start = await handle.read(Buffer.alloc(UNCHECKED_START.length)).finally(() => handle.close());
  return start.bytesRead === 0 || start.buffer.toString() === UNCHECKED_START;
}

/**
 * The node agent's persistent state: one journal of JSON lines, appended to in batches, so that thousands of
 * allocations cost one write per batch instead of a file each. Appends are not synced. They only have to survive a
 * crash of the agent: a crash of the machine stops the tasks too, and the servers then confirm every allocation. Each
 * line has a checksum, and a damaged one is dropped. The servers and the drivers still know what it said.
 */
export class StateStore {
  /** Allocations found in a copied data directory. Their tasks belong to the original directory on this machine. */
  readonly copied = new Set<string>();
  readonly #file: string;
  readonly #logger: Logger;
  readonly #live = new Map<string, { allocation: Allocation; progress: StoredProgress }>();
  /**
   * By allocation ID, but separate from `#live`, so that a network is torn down even after its allocation is removed.
   */
  readonly #networks = new Map<string, StoredNetwork>();
  /** The jobs that have been written to the current journal file. */
  readonly #jobs = new Map<string, Job>();
  readonly #dirtyAllocations = new Set<string>();
  readonly #dirtyProgress = new Set<string>();
  readonly #removed = new Set<string>();
  readonly #dirtyNetworks = new Set<string>();
  #handle: FileHandle | undefined;
  #bytes = 0;
  #liveBytes = 0;
  /** A write failed, possibly in the middle of a line, so the next write must be a compaction. */
  #damaged = false;
  #writing: Promise<void> | undefined;
  #closed = false;

  private constructor(file: string, logger: Logger) {
    this.#file = file;
    this.#logger = logger;
  }

  /** Opens the store in `directory` and reads what an earlier agent wrote. @throws `stateUnreadable` */
  static async open(directory: string, logger: Logger): Promise<StateStore> {
    await mkdir(directory, { recursive: true, mode: 0o700 });
    const store = new StateStore(path.join(directory, JOURNAL), logger);
    await store.#load();
    // With a full disk the agent must still start, and stop tasks. The next write repeats the compaction.
    await store.#compact().catch((error: unknown) => {
      if (!isDiskFull(error)) throw error;
    });
    return store;
  }

  entries(): StoredAllocation[] {
    return [...this.#live.values()].map(({ allocation, progress }) => ({ allocation, ...progress }));
  }

  /** Records a new version of an allocation. It is on disk once `flush` resolves. */
  putAllocation(allocation: Allocation): void {
    const progress = this.#live.get(allocation.ID)?.progress ?? { tasks: {}, deploymentStatus: null };
    this.#live.set(allocation.ID, { allocation, progress });
    this.#dirtyAllocations.add(allocation.ID);
    this.#removed.delete(allocation.ID);
  }

  putProgress(id: string, progress: StoredProgress): void {
    const live = this.#live.get(id);
    if (!live) return;
    live.progress = progress;
    this.#dirtyProgress.add(id);
  }

  remove(id: string): void {
    if (!this.#live.delete(id)) return;
    this.#dirtyAllocations.delete(id);
    this.#dirtyProgress.delete(id);
    this.#removed.add(id);
  }

  network(id: string): StoredNetwork | undefined {
    return this.#networks.get(id);
  }

  networks(): Iterable<[string, StoredNetwork]> {
    return this.#networks;
  }

  putNetwork(id: string, network: StoredNetwork): void {
    this.#networks.set(id, network);
    this.#dirtyNetworks.add(id);
  }

  removeNetwork(id: string): void {
    if (this.#networks.delete(id)) this.#dirtyNetworks.add(id);
  }

  /** Resolves when everything that was put before the call is on disk. Many callers share one write. */
  async flush(): Promise<void> {
    while (this.#writing) await this.#writing;
    if (this.#closed || !this.#dirty()) return;
    this.#writing = this.#write().finally(() => (this.#writing = undefined));
    await this.#writing;
  }

  async close(): Promise<void> {
    try {
      await this.flush();
    } finally {
      this.#closed = true;
      await this.#handle?.close();
      this.#handle = undefined;
    }
  }

  #dirty(): boolean {
    const dirty = [this.#dirtyAllocations, this.#dirtyProgress, this.#removed, this.#dirtyNetworks];
    return this.#damaged || dirty.some(({ size }) => size > 0);
  }

  async #write(): Promise<void> {
    // Callers in the same event-loop iteration share one write.
    await yieldToEventLoop();
    const wasteful = this.#bytes > COMPACTION_MIN_BYTES && this.#bytes > 2 * this.#liveBytes;
    if (this.#damaged || wasteful) return await this.#compact();
    const removed = [...this.#removed];
    const allocations = [...this.#dirtyAllocations];
    const progress = [...this.#dirtyProgress];
    const networks = [...this.#dirtyNetworks];
    this.#clearDirty();
    const lines = function* (this: StateStore): Generator<JournalRecord> {
      for (const id of removed) yield { kind: "remove", id };
      for (const id of allocations) {
        const live = this.#live.get(id);
        if (live) yield* this.#allocationRecords(live.allocation);
      }
      for (const id of progress) {
        const live = this.#live.get(id);
        if (live) yield { kind: "progress", id, progress: live.progress };
      }
      for (const id of networks) yield { kind: "network", id, network: this.#networks.get(id) ?? null };
    };
    try {
      await this.#append(this.#handle, lines.call(this));
    } catch (error) {
      this.#damaged = true;
      throw error;
    }
  }

  #clearDirty(): void {
    for (const dirty of [this.#removed, this.#dirtyAllocations, this.#dirtyProgress, this.#dirtyNetworks])
      dirty.clear();
  }

  *#allocationRecords(allocation: Allocation): Generator<JournalRecord> {
    const { Job: job, ...rest } = allocation;
    const key = `${job.Namespace}/${job.ID}/${job.Version}/${job.JobModifyIndex}`;
    if (!this.#jobs.has(key)) {
      this.#jobs.set(key, job);
      yield { kind: "job", id: key, job };
    }
    yield { kind: "allocation", id: rest.ID, job: key, allocation: rest };
  }

  /** Serializes in slices, so that thousands of allocations do not block the event loop. */
  async #append(handle: FileHandle | undefined, records: Iterable<JournalRecord>): Promise<void> {
    if (!handle) return;
    let lines: string[] = [];
    const write = async (): Promise<void> => {
      const bytes = Buffer.from(lines.join(""));
      lines = [];
      this.#bytes += bytes.length;
      await handle.appendFile(bytes);
    };
    for (const record of records) {
      lines.push(`${withChecksum(record)}\n`);
      if (lines.length >= RECORDS_PER_SLICE) await write();
    }
    if (lines.length > 0) await write();
  }

  /** Writes the live records to a new journal and replaces the old one with it. */
  async #compact(): Promise<void> {
    // Set until the compaction succeeds: if it fails, the changes whose dirty marks are cleared here are in neither
    // file.
    this.#damaged = true;
    this.#clearDirty();
    const temporary = `${this.#file}.tmp`;
    const handle = await open(temporary, "w", 0o600);
    try {
      await this.#writeAll(handle);
      // Otherwise a power failure could leave an empty file in place of the old one.
      await handle.sync();
      await rename(temporary, this.#file);
    } catch (error) {
      await handle.close();
      // Remove the partial file: it is useless, and the likeliest cause is a full disk.
      await rm(temporary, { force: true });
      throw error;
    }
    this.#liveBytes = this.#bytes;
    this.#damaged = false;
    await this.#handle?.close();
    this.#handle = handle;
  }

  async #writeAll(handle: FileHandle): Promise<void> {
    this.#bytes = 0;
    this.#jobs.clear();
    const boot = { id: await bootId(), location: await directoryLocation(path.dirname(this.#file)) };
    const records = function* (this: StateStore): Generator<JournalRecord> {
      yield { kind: "boot", ...boot };
      for (const [id, { allocation, progress }] of [...this.#live]) {
        yield* this.#allocationRecords(allocation);
        yield { kind: "progress", id, progress };
      }
      for (const [id, network] of [...this.#networks]) yield { kind: "network", id, network };
    };
    await this.#append(handle, records.call(this));
  }

  async #load(): Promise<void> {
    const file = this.#file;
    const text = await readIfExists(file).catch((error: unknown) => {
      const remedy = "Check its owner and its disk, or delete it: the node then stops its tasks, and starts them again";
      throw errors.stateUnreadable({ file, reason: errorMessage(error), remedy }, error);
    });
    if (text === undefined) return;
    const lines = text.split("\n");
    if (lines.pop()) this.#logger.warn("the client state ends in a cut-off line, which is dropped", { file });
    const records = lines.map(parseLine);
    let dropped = 0;
    for (const record of records) {
      const isApplied = record && this.#apply(record);
      if (!isApplied) dropped++;
    }
    if (dropped > 0) {
      const copyPathOrError = await copyFile(file, `${file}.damaged`).then(() => `${file}.damaged`, errorMessage);
      const message = "the client state is damaged: tasks whose records are lost are stopped, and started again";
      this.#logger.warn(message, { file, dropped, copy: copyPathOrError });
    }
    // Earlier releases stored no boot ID. A wrong guess costs little, because tasks that still run are taken over.
    const boot = records.find((record) => record?.kind === "boot");
    const isEarlierBoot =
      boot === undefined ? (await stat(file)).mtimeMs < Date.now() - uptime() * 1000 : boot.id !== (await bootId());
    const isCopy = !isEarlierBoot && boot?.location && boot.location !== (await directoryLocation(path.dirname(file)));
    for (const [id, { progress }] of this.#live) {
      if (isCopy) this.copied.add(id);
      if (isEarlierBoot) progress.doubt = "reboot";
      else if (dropped > 0) progress.doubt ??= "damage";
    }
  }

  /** Returns false if the record depends on one that is lost. */
  #apply(record: JournalRecord): boolean {
    if (record.kind === "remove") this.#live.delete(record.id);
    else if (record.kind === "network") {
      if (record.network) this.#networks.set(record.id, record.network);
      else this.#networks.delete(record.id);
    } else if (record.kind === "job") this.#jobs.set(record.id, record.job);
    else if (record.kind === "allocation") {
      const job = this.#jobs.get(record.job);
      if (!job) return false;
      const progress = this.#live.get(record.id)?.progress ?? { tasks: {}, deploymentStatus: null };
      this.#live.set(record.id, { allocation: { ...record.allocation, Job: job }, progress });
    } else if (record.kind === "progress") {
      const live = this.#live.get(record.id);
      if (!live) return false;
      live.progress = record.progress;
    }
    return true;
  }
}

/** Undefined for a damaged line. */
function parseLine(line: string): JournalRecord | undefined {
  try {
    return line.startsWith(UNCHECKED_START) ? (JSON.parse(line) as JournalRecord) : parseChecked(line);
  } catch {
    return undefined;
  }
}
