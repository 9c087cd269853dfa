import { type ChildProcess, spawn, type SpawnOptions } from "node:child_process";
import { rm } from "node:fs/promises";
import type { Socket } from "node:net";
import * as path from "node:path";

import { BACKGROUND, type Clock } from "@steppe/shared";
import { findPackageFile } from "@steppe/shared/package-file";
import { INGRESS_DIRECTORY } from "@steppe/structs";

import { FILES } from "./proxy-files.js";
import { RESOLVER_SOCKET } from "./reverse-proxy.js";

/** The process writes a byte each second. It is killed after this many seconds without one. */
const SILENT_SECONDS_MAX = { starting: 60, running: 4 };

/** The process that answers a proxy's SRV queries. It outlives the agent, until the next agent's takes its socket. */
export class ResolverProcess {
  readonly #secretsDirectory: string;
  readonly #clock: Clock;
  readonly #onExit: (reason: string) => void;
  #child: ChildProcess | undefined;

  constructor(secretsDirectory: string, clock: Clock, onExit: (reason: string) => void) {
    this.#secretsDirectory = secretsDirectory;
    this.#clock = clock;
    this.#onExit = onExit;
  }

  ensure(): void {
    if (this.#child) return;
    const program = findPackageFile("@steppe/sidecar/ingress-resolver", import.meta.url);
    // The paths are relative, because that of a socket is limited to 107 bytes.
    const paths = [RESOLVER_SOCKET, path.join(path.basename(INGRESS_DIRECTORY), FILES.route(""))];
    const options: SpawnOptions = {
      cwd: this.#secretsDirectory,
      env: {},
      detached: true,
      stdio: ["ignore", "pipe", "ignore"],
    };
    const child = (this.#child = spawn(process.execPath, ["--max-semi-space-size=1", program, ...paths], options));
    const exited = (reason: string): void => {
      if (this.#child !== child) return;
      this.#child = undefined;
      this.#onExit(reason);
    };
    child.on("error", ({ message }) => exited(message));
    child.on("exit", (code, signal) => exited(signal ?? `exit code ${code}`));
    child.unref();
    this.#killWhenSilent(child);
  }

  /** A stalled resolver holds up every request, and a dead one none. Counting ticks ignores a pause of the agent. */
  #killWhenSilent(child: ChildProcess): void {
    let remaining = SILENT_SECONDS_MAX.starting;
    const timer = this.#clock.every(1000, () => --remaining > 0 || child.kill("SIGKILL"), BACKGROUND);
    (child.stdout as Socket | null)?.on("data", () => (remaining = SILENT_SECONDS_MAX.running)).unref();
    child.on("close", () => timer.clear());
  }

  /** Without its socket, the process of an earlier agent exits too. */
  async stop(): Promise<void> {
    this.#child?.kill("SIGKILL");
    this.#child = undefined;
    await rm(path.join(this.#secretsDirectory, RESOLVER_SOCKET), { force: true });
  }
}
