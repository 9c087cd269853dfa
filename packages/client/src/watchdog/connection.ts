import { once } from "node:events";
import { mkdir } from "node:fs/promises";
import { connect } from "node:net";
import * as path from "node:path";
import type { Readable, Writable } from "node:stream";

import { descriptorPath, openDirectory } from "@steppe/linux";
import { systemClock } from "@steppe/shared";
import { findPackageFile } from "@steppe/shared/package-file";
import { readMessages } from "@steppe/sidecar";

import { keeperPrefix, startKept, watchHeartbeats } from "../name-server/detached-process.js";
import { MESSAGE_CHARACTERS_MAX, type Orders, type Report, SOCKET_FILE, type WatchedTask } from "./messages.js";

const MISSED_HEARTBEATS_MAX = { starting: 30, running: 10 };
/** The watchdog saves each renewal for its successor, and must not wait for a disk. */
const MEMORY_DIRECTORY = "/dev/shm";

export interface WatchdogListener {
  onReport(report: Report): void;
  /** The process has exited, or was killed. Its successor does not report on this connection. */
  onExit(): void;
}

/** The agent's connection to the watchdog's process. */
export class WatchdogConnection {
  /** Resolves with the first report, or when the connection has closed. */
  readonly greeted: Promise<void>;
  state: "open" | "closed" | "stalled" = "open";
  readonly #input: Readable;
  readonly #output: Writable;
  #sentDueMs: number | undefined;
  #sentTasks = "";
  #hasReported = false;

  private constructor(input: Readable, output: Writable, listener: WatchdogListener) {
    const onExit = (): void => listener.onExit();
    this.#input = input
      .on("error", onExit)
      .on("end", onExit)
      .on("close", () => this.close());
    this.#output = output.on("error", () => undefined);
    readMessages(input, MESSAGE_CHARACTERS_MAX, (message) => {
      this.#hasReported = true;
      listener.onReport(message as Report);
    });
    this.greeted = new Promise((resolve) => input.once("data", () => resolve()).once("close", resolve));
    watchHeartbeats(input, systemClock, MISSED_HEARTBEATS_MAX, () => {
      this.state = "stalled";
      this.close();
    });
  }

  /** Returns undefined unless a watchdog listens. It writes nothing to the disk. */
  static async find(directory: string, listener: WatchdogListener): Promise<WatchdogConnection | undefined> {
    const handle = await openDirectory(directory).catch(() => undefined);
    if (!handle) return undefined;
    // The socket's full path can be too long.
    const socket = connect(path.join(descriptorPath(handle), SOCKET_FILE));
    const connection = await once(socket, "connect").then(
      () => new WatchdogConnection(socket, socket, listener),
      () => undefined,
    );
    await handle.close();
    return connection;
  }

  /** An earlier watchdog exits when this one has taken its socket. */
  static async start(directory: string, listener: WatchdogListener): Promise<WatchdogConnection> {
    await mkdir(directory, { recursive: true, mode: 0o700 });
    const program = findPackageFile("@steppe/client/watchdog", import.meta.url);
    const child = startKept(await keeperPrefix(), program, SOCKET_FILE, directory, MEMORY_DIRECTORY);
    await once(child, "spawn");
    child.unref();
    // The keeper's line about a kill is no message, and ends this connection. The next one repeats all orders.
    return new WatchdogConnection(child.stdout, child.stdin, listener);
  }

  /** The process reports only once it has its socket. What the kernel has taken reaches it even if the agent dies. */
  get hasOrders(): boolean {
    return this.state === "open" && this.#hasReported && this.#sentTasks !== "" && this.#output.writableLength === 0;
  }

  /** Sends what has changed. */
  send(dueMs: number, tasks: readonly WatchedTask[]): void {
    const text = JSON.stringify(tasks);
    if (this.state !== "open" || (dueMs === this.#sentDueMs && text === this.#sentTasks)) return;
    const orders: Orders = { dueMs, ...(text !== this.#sentTasks && { tasks }) };
    this.#output.write(`${JSON.stringify(orders)}\n`);
    [this.#sentDueMs, this.#sentTasks] = [dueMs, text];
  }

  /** The process continues. */
  close(): void {
    if (this.state === "open") this.state = "closed";
    this.#input.destroy();
    this.#output.destroy();
  }
}
