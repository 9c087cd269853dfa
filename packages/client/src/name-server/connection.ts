import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdir } from "node:fs/promises";
import { connect, type Socket } from "node:net";
import * as path from "node:path";

import { systemClock } from "@steppe/shared";
import { findPackageFile } from "@steppe/shared/package-file";
import { readMessages } from "@steppe/sidecar";

import { MESSAGE_CHARACTERS_MAX, type ServedNetwork, type ServeResult } from "./messages.js";

const RESPONSE_TIMEOUT_MS = 90_000;

/** The agent's connection to the name server's process. */
export class NameServerConnection {
  /** By the file of the namespace. */
  readonly #pending = new Map<string, (error: string | undefined) => void>();

  private constructor(
    private readonly socket: Socket,
    onClose: () => void,
  ) {
    readMessages(socket, MESSAGE_CHARACTERS_MAX, (message) => {
      const { file, error } = message as ServeResult;
      this.#pending.get(file)?.(error);
    });
    socket.on("error", () => undefined);
    socket.on("close", () => {
      for (const finish of this.#pending.values()) finish("its process has exited");
      onClose();
    });
  }

  /** Starts the process, unless an earlier agent has left one. */
  static async open(socketFile: string, onClose: () => void): Promise<NameServerConnection> {
    return new NameServerConnection(await connectTo(socketFile).catch(() => startProcess(socketFile)), onClose);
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
}

async function connectTo(socketFile: string): Promise<Socket> {
  const socket = connect(socketFile);
  await once(socket, "connect");
  return socket;
}

async function startProcess(socketFile: string): Promise<Socket> {
  await mkdir(path.dirname(socketFile), { recursive: true, mode: 0o700 });
  const args = ["--max-semi-space-size=1", findPackageFile("@steppe/client/name-server", import.meta.url), socketFile];
  const child = spawn(process.execPath, args, { cwd: "/", env: {}, detached: true, stdio: ["pipe", "pipe", "ignore"] });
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
