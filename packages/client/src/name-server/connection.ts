import { once } from "node:events";
import { mkdir, rm } from "node:fs/promises";
import { connect, type Socket } from "node:net";
import * as path from "node:path";

import { trySignal } from "@steppe/linux";
import { sleep, systemClock } from "@steppe/shared";
import { findPackageFile } from "@steppe/shared/package-file";
import { readMessages } from "@steppe/sidecar";

import { keeperPrefix, startKept, watchHeartbeats } from "./detached-process.js";
import {
  type Heartbeat,
  HEARTBEAT_INTERVAL_MS,
  MESSAGE_CHARACTERS_MAX,
  type ServedNetwork,
  type ServeResult,
} from "./messages.js";

const RESPONSE_TIMEOUT_MS = 90_000;
const MISSED_HEARTBEATS_MAX = { starting: 5, running: 5 };
/** How long the agent waits for a keeper to start a killed process again. */
const RESTART_WAIT = { attempts: 20, pauseMs: 100 };

/** The agent's connection to the name server's process. */
export class NameServerConnection {
  /** By the file of the namespace. */
  readonly #pending = new Map<string, (error: string | undefined) => void>();
  #pid: number | undefined;

  private constructor(
    private readonly socket: Socket,
    onClose: () => void,
  ) {
    readMessages(socket, MESSAGE_CHARACTERS_MAX, (message) => {
      const received = message as ServeResult | Heartbeat;
      if ("pid" in received) this.#pid = received.pid;
      else this.#pending.get(received.file)?.(received.error);
    });
    watchHeartbeats(socket, systemClock, MISSED_HEARTBEATS_MAX, () => this.#endStalledProcess(), HEARTBEAT_INTERVAL_MS);
    socket.on("error", () => undefined);
    socket.on("close", () => {
      for (const finish of this.#pending.values()) finish("its process has exited");
      onClose();
    });
  }

  /** Starts the process, unless an earlier agent has left one. */
  static async open(socketFile: string, onClose: () => void): Promise<NameServerConnection> {
    return new NameServerConnection((await connectToEarlier(socketFile)) ?? (await startProcess(socketFile)), onClose);
  }

  /** Resolves when the process answers in the network. Calls for one network must not overlap. */
  serve(network: ServedNetwork): Promise<void> {
    return new Promise((resolve, reject) => {
      const timer = systemClock.after(RESPONSE_TIMEOUT_MS, () => finish("its process does not respond"));
      const finish = (error: string | undefined): void => {
        timer.clear();
        this.#pending.delete(network.file);
        if (error === undefined) resolve();
        else reject(new Error(error));
      };
      this.#pending.set(network.file, finish);
      this.socket.write(`${JSON.stringify(network)}\n`, (error) => error && finish(error.message));
    });
  }

  close(): void {
    this.socket.destroy();
  }

  /** It holds the ports that its successor needs. The open connection shows that the ID is still its own. */
  #endStalledProcess(): void {
    for (const finish of this.#pending.values()) finish("its process does not respond");
    if (this.#pid !== undefined) trySignal(this.#pid, "SIGKILL");
    this.close();
  }
}

async function connectTo(socketFile: string): Promise<Socket> {
  const socket = connect(socketFile);
  await once(socket, "connect");
  return socket;
}

/** A killed process leaves its socket. The keeper's next one has the names, which it keeps if this agent dies too. */
async function connectToEarlier(socketFile: string): Promise<Socket | undefined> {
  for (let attempt = 0; attempt < RESTART_WAIT.attempts; attempt++) {
    try {
      return await connectTo(socketFile);
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== "ECONNREFUSED") return undefined;
    }
    await sleep(systemClock, RESTART_WAIT.pauseMs);
  }
  // A process that the keeper starts even later exits without it.
  await rm(socketFile, { force: true });
  return undefined;
}

async function startProcess(socketFile: string): Promise<Socket> {
  await mkdir(path.dirname(socketFile), { recursive: true, mode: 0o700 });
  const program = findPackageFile("@steppe/client/name-server", import.meta.url);
  const child = startKept(await keeperPrefix(), program, socketFile, "/");
  try {
    await new Promise((resolve, reject) => {
      child.on("error", reject).on("exit", (code) => reject(new Error(`its process has exited with ${code}`)));
      child.stdout.once("data", resolve);
    });
    return await connectTo(socketFile);
  } finally {
    child.stdin.destroy();
    child.stdout.destroy();
    child.unref();
  }
}
