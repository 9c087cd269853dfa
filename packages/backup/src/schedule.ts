import { mkdir, open, readdir, rename, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";

import { activeRootOf, machineAuthorityOf, recoveryStatus } from "@steppe/access";
import type { ServerContext } from "@steppe/server-context";
import { clusterOf } from "@steppe/peers";
import { BACKGROUND, errorMessage, type Timer } from "@steppe/shared";
import { readIfExists, writeDurably } from "@steppe/shared/small-file";

import { checkDiskSpace } from "./disk-space.js";
import { saveState } from "./save.js";

/** The schedule polls the wall clock instead of setting one long timer, because the clock can jump. */
const CHECK_MS = 1000;
const RETRY_MS = 60_000;
/** How long a stopping server waits for a save. A large state takes minutes. */
const STOP_GRACE_MS = 5000;
/** The end of a file's name: the time in UTC, and the state's index. */
const NAME_SUFFIX = /^(\d{4})(\d\d)(\d\d)T(\d\d)(\d\d)(\d\d)Z-(\d+)\.snap$/;

export interface ScheduleSettings {
  readonly intervalMs: number;
  readonly retain: number;
  readonly directory: string;
  /** Records the name under which this server has saved its snapshots. Other servers may share `directory`. */
  readonly nameFile?: string;
}

interface SnapshotFile {
  readonly name: string;
  readonly savedMs: number;
  readonly index: number;
}

/**
 * Saves this server's state into a directory at an interval, and deletes its oldest snapshots. Every server with the
 * setting does so, not only the leader, so that any one machine that survives has a recent snapshot.
 */
export class SnapshotSchedule {
  readonly #context: ServerContext;
  readonly #settings: ScheduleSettings;
  readonly #startedMs: number;
  readonly #stopped = new AbortController();
  #timer: Timer | undefined;
  #running: Promise<void> | undefined;
  /** When the newest snapshot was saved: null if there is none, undefined until the directory has been read. */
  #newestMs: number | null | undefined;
  #failedMs = -Infinity;
  /** Why the last attempt has failed, or "". */
  #error = "";
  /** The fingerprint of the recovery key that opens the last snapshot, or "". Another key makes the next one due. */
  #savedKey: string | undefined;
  /** The machines' root in the last snapshot. Nodes trust no cluster that is restored from before a rotation. */
  #savedRoot: string | undefined;

  constructor(context: ServerContext, settings: ScheduleSettings) {
    this.#context = context;
    this.#settings = settings;
    this.#startedMs = context.clock.monotonicMs();
  }

  /** The age of the newest snapshot. Without one it is the time since the start, so that an alert still fires. */
  get ageMs(): number {
    const { clock } = this.#context;
    if (typeof this.#newestMs !== "number") return clock.monotonicMs() - this.#startedMs;
    return Math.max(0, clock.nowMs() - this.#newestMs);
  }

  status(): { AgeMs: number; IntervalMs: number; Error: string } {
    return { AgeMs: Math.round(this.ageMs), IntervalMs: this.#settings.intervalMs, Error: this.#error };
  }

  start(): void {
    this.#timer = this.#context.clock.every(CHECK_MS, () => this.#tick(), BACKGROUND);
  }

  async stop(): Promise<void> {
    this.#timer?.clear();
    const grace = this.#context.clock.after(STOP_GRACE_MS, () => this.#stopped.abort());
    await this.#running;
    grace.clear();
  }

  #tick(): void {
    const { clock, logger } = this.#context;
    const retryMs = Math.min(RETRY_MS, this.#settings.intervalMs);
    if (this.#running !== undefined || clock.monotonicMs() - this.#failedMs < retryMs) return;
    this.#running = this.#saveIfDue()
      .catch((error: unknown) => {
        this.#failedMs = clock.monotonicMs();
        this.#error = `cannot save a snapshot in ${this.#settings.directory}: ${errorMessage(error)}`;
        logger.error(this.#error);
      })
      .finally(() => (this.#running = undefined));
  }

  async #saveIfDue(): Promise<void> {
    const { state, raft, clock, config } = this.#context;
    const { intervalMs, retain, directory } = this.#settings;
    const cluster = clusterOf(state);
    if (cluster === "") return;
    const prefix = prefixOf(cluster, config.name);
    if (this.#newestMs === undefined) this.#newestMs = (await this.#list(prefix))[0]?.savedMs ?? null;
    // A snapshot from the future means that the clock was set back.
    const isOld = this.#newestMs === null || Math.abs(clock.nowMs() - this.#newestMs) >= intervalMs;
    const { Complete, Fingerprint } = recoveryStatus(state);
    if (Complete) this.#savedKey ??= Fingerprint;
    const authority = machineAuthorityOf(state);
    const root = authority && activeRootOf(authority).ID;
    this.#savedRoot ??= root;
    const hasNewKey = (Complete && Fingerprint !== this.#savedKey) || root !== this.#savedRoot;
    // A failure is retried even if no snapshot is due, because only a success shows that its cause is gone.
    if (!(isOld || hasNewKey || this.#error !== "") || raft.leader() === undefined) return;
    // A server that is cut off must not replace its snapshots by copies of an outdated state.
    await raft.readIndex();
    const saved = await this.#save(prefix);
    this.#savedRoot = root;
    await this.#followRename(cluster);
    const older = (await this.#list(prefix)).filter(({ name }) => name !== saved);
    for (const { name } of older.slice(retain - 1)) await rm(join(directory, name), { force: true });
    this.#error = "";
  }

  /** Gives the snapshots from before a rename the server's present name, so that they are deleted in their turn. */
  async #followRename(cluster: string): Promise<void> {
    const [{ nameFile, directory }, { config }] = [this.#settings, this.#context];
    if (nameFile === undefined) return;
    const earlier = await readIfExists(nameFile);
    if (earlier === config.name) return;
    if (earlier) {
      const [from, to] = [prefixOf(cluster, earlier), prefixOf(cluster, config.name)];
      for (const { name } of await this.#list(from))
        await rename(join(directory, name), join(directory, to + name.slice(from.length)));
      await sync(directory);
    }
    await writeDurably(nameFile, config.name);
  }

  /** Returns the file's name. The file appears only when it is complete and on disk. */
  async #save(prefix: string): Promise<string> {
    const { clock, logger } = this.#context;
    const { directory } = this.#settings;
    await mkdir(directory, { recursive: true, mode: 0o700 });
    const savedMs = clock.nowMs();
    const progress = { text: "", signal: this.#stopped.signal };
    const { stream, sizeBytes, index, recoveryKey } = await saveState(this.#context, progress);
    const name = `${prefix}${new Date(savedMs).toISOString().replace(/[-:]|\.\d+/g, "")}-${index}.snap`;
    const unfinished = join(directory, `${prefix}unfinished`);
    try {
      await checkDiskSpace(directory, sizeBytes);
      await writeFile(unfinished, stream, { mode: 0o600 });
      await sync(unfinished);
      await rename(unfinished, join(directory, name));
      await sync(directory);
    } finally {
      stream.destroy();
      await rm(unfinished, { force: true });
    }
    this.#newestMs = savedMs;
    logger.info("saved a snapshot", { file: join(directory, name) });
    if (recoveryKey === undefined && this.#savedKey !== "")
      logger.warn("no recovery key opens the snapshots: run `steppe operator recovery-key create FILE`");
    this.#savedKey = recoveryKey ?? "";
    return name;
  }

  /** This server's snapshots, newest first. The index decides, because the clock may have been wrong. */
  async #list(prefix: string): Promise<SnapshotFile[]> {
    const { directory } = this.#settings;
    await mkdir(directory, { recursive: true, mode: 0o700 });
    const files = (await readdir(directory)).flatMap((name) => {
      const match = name.startsWith(prefix) ? NAME_SUFFIX.exec(name.slice(prefix.length)) : null;
      if (match === null) return [];
      const [year = 0, month = 1, day, hour, minute, second, index = 0] = match.slice(1).map(Number);
      return [{ name, savedMs: Date.UTC(year, month - 1, day, hour, minute, second), index }];
    });
    return files.sort((a, b) => b.index - a.index || b.savedMs - a.savedMs);
  }
}

/** With the cluster in the name, a new and empty cluster never deletes the snapshots that it is to be restored from. */
const prefixOf = (cluster: string, server: string): string =>
  `steppe-${cluster.slice(0, 8)}-${encodeURIComponent(server)}-`;

async function sync(path: string): Promise<void> {
  const handle = await open(path);
  await handle.sync().finally(() => handle.close());
}
