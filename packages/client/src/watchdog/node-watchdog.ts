import { existsSync, readFileSync } from "node:fs";
import { rm } from "node:fs/promises";
import * as path from "node:path";

import { type Clock, errorMessage, inBackground, type Logger, pause, systemClock, WriteBack } from "@steppe/shared";
import { parseChecked } from "@steppe/shared/checksum";

import { WatchdogConnection, type WatchdogListener } from "./connection.js";
import { readDue, writeDue } from "./due-file.js";
import { DUE_FILE, type Report, STOPS_FILE, type TaskStop, uptimeMs, type WatchedTask } from "./messages.js";
import type { Watchdog } from "./watchdog.js";

/** How long a stalled watchdog may delay the agent's start. */
const GREETING_WAIT_MS = 2000;
/** A watchdog that keeps failing, as on a disk without room for its socket, is started twice in this time. */
const START_WINDOW_MS = 10_000;

/** Maintains the watchdog's process and its directory for as long as the node has tasks to watch. */
export class NodeWatchdog implements Watchdog {
  earlierDueMs: number | undefined;
  readonly #directory: string;
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #upkeep = new WriteBack(() => this.#keepUp());
  readonly #events: WatchdogListener = {
    onReport: (report) => this.#accept(report),
    // If this agent has stood still, a successor can have stopped tasks meanwhile.
    onExit: () => this.#readStops(),
  };
  #connection: WatchdogConnection | undefined;
  #hasDirectory: boolean;
  #tasks: readonly WatchedTask[] = [];
  /** When the next heartbeat is due, on both clocks. */
  #due: { readonly ownMs?: number; readonly uptimeMs: number; isSaved?: boolean } = { uptimeMs: 0 };
  /** Those that no listener has had. */
  #stops: readonly TaskStop[] = [];
  #listener: ((stops: readonly TaskStop[]) => void) | undefined;
  #startTimesMs: readonly number[] = [];
  #isClosed = false;

  private constructor(directory: string, clock: Clock, logger: Logger) {
    this.#directory = directory;
    this.#clock = clock;
    this.#logger = logger;
    this.#hasDirectory = existsSync(directory);
  }

  /** Finds out what has happened since the last agent. Never rejects. */
  static async open(directory: string, clock: Clock, logger: Logger): Promise<NodeWatchdog> {
    const watchdog = new NodeWatchdog(directory, clock, logger);
    if (!watchdog.#hasDirectory) return watchdog;
    const connection = await WatchdogConnection.find(directory, watchdog.#events);
    watchdog.#connection = connection;
    if (connection) await pause(systemClock, GREETING_WAIT_MS, new AbortController().signal, connection.greeted);
    // The files come second, because a watchdog that has just exited has written its stops before.
    watchdog.#readStops();
    watchdog.#accept({ dueMs: await readDue(path.join(directory, DUE_FILE), clock), stops: [] });
    return watchdog;
  }

  get hasOrders(): boolean {
    return this.#connection?.hasOrders ?? false;
  }

  onStops(listener: (stops: readonly TaskStop[]) => void): void {
    this.#listener = listener;
    listener(this.#stops);
    this.#stops = [];
  }

  watch(dueMs: number, tasks: readonly WatchedTask[]): void {
    if (this.#isClosed || (tasks.length === 0 && !this.#hasDirectory)) return;
    this.#tasks = tasks;
    this.#hasDirectory = true;
    if (dueMs !== this.#due.ownMs) this.#due = { ownMs: dueMs, uptimeMs: Math.round(dueMs + this.#offsetMs) };
    // The renewal does not wait for the disk.
    this.#connection?.send(this.#due.uptimeMs, tasks);
    this.#upkeep.markDirty();
    inBackground(this.#flush());
  }

  /** Leaves the watchdog running, if it has tasks. */
  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#flush();
    this.#connection?.close();
  }

  /** From the agent's monotonic clock to the uptime. It grows with each suspend. */
  get #offsetMs(): number {
    return uptimeMs() - this.#clock.monotonicMs();
  }

  #accept({ dueMs, stops }: Report): void {
    const own = stops.map((stop) => ({ ...stop, killAtMs: stop.killAtMs - this.#offsetMs }));
    if (this.#listener) return own.length > 0 ? this.#listener(own) : undefined;
    // A report repeats the stops of the one before, and the file can have those of an earlier watchdog.
    this.#stops = [...this.#stops, ...own];
    if (dueMs !== undefined) this.earlierDueMs = Math.max(dueMs - this.#offsetMs, this.earlierDueMs ?? -Infinity);
  }

  /** It is synchronous, so that the agent knows of each stop before it handles that task's exit. */
  #readStops(): void {
    let text: string;
    try {
      text = readFileSync(path.join(this.#directory, STOPS_FILE), "utf8");
    } catch {
      // No watchdog has stopped a task.
      return;
    }
    this.#accept({ dueMs: undefined, stops: parseChecked<Pick<Report, "stops">>(text)?.stops ?? [] });
  }

  #flush(): Promise<void> {
    return this.#upkeep.flush().catch((error: unknown) => {
      this.#logger.warn("cannot look after the watchdog of stop_on_client_after", { error: errorMessage(error) });
    });
  }

  async #keepUp(): Promise<void> {
    if (this.#tasks.length === 0) {
      this.#connection?.close();
      this.#connection = undefined;
      this.#due.isSaved = false;
      this.#startTimesMs = [];
      await rm(this.#directory, { recursive: true, force: true });
      this.#hasDirectory = this.#tasks.length > 0;
      return;
    }
    if (this.#connection?.state !== "open") await this.#connect();
    const due = this.#due;
    this.#connection?.send(due.uptimeMs, this.#tasks);
    if (due.isSaved) return;
    due.isSaved = true;
    await writeDue(path.join(this.#directory, DUE_FILE), due.uptimeMs, this.#clock);
  }

  async #connect(): Promise<void> {
    const earlier = this.#connection;
    const found =
      earlier?.state === "stalled" ? undefined : await WatchdogConnection.find(this.#directory, this.#events);
    if (found) return void (this.#connection = found);
    const nowMs = systemClock.monotonicMs();
    if (nowMs - (this.#startTimesMs.at(-2) ?? -Infinity) < START_WINDOW_MS) return;
    this.#startTimesMs = [...this.#startTimesMs.slice(-1), nowMs];
    if (earlier) this.#logger.warn("the watchdog of stop_on_client_after has exited or stalled, and is started again");
    this.#connection = await WatchdogConnection.start(this.#directory, this.#events);
  }
}
