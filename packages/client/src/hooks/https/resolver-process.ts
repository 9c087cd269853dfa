import type { ChildProcess } from "node:child_process";
import { rm } from "node:fs/promises";
import type { Socket } from "node:net";
import * as path from "node:path";

import type { Clock } from "@steppe/shared";
import { findPackageFile } from "@steppe/shared/package-file";
import { INGRESS_DIRECTORY } from "@steppe/structs";

import { startDetached, watchHeartbeats } from "../../name-server/detached-process.js";
import { FILES } from "../../https/proxy-files.js";
import { RESOLVER_SOCKET } from "../../https/reverse-proxy.js";

const MISSED_HEARTBEATS_MAX = { starting: 60, running: 4 };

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
    const child = (this.#child = startDetached(program, paths, this.#secretsDirectory));
    const exited = (reason: string): void => {
      if (this.#child !== child) return;
      this.#child = undefined;
      this.#onExit(reason);
    };
    child.on("error", ({ message }) => exited(message));
    child.on("exit", (code, signal) => exited(signal ?? `exit code ${code}`));
    child.unref();
    // A start that has failed for lack of file descriptors has no pipes.
    if (child.pid === undefined) return;
    child.stdin.destroy();
    // A stalled resolver holds up every request, and a dead one none.
    watchHeartbeats((child.stdout as Socket).unref(), this.#clock, MISSED_HEARTBEATS_MAX, () => child.kill("SIGKILL"));
  }

  /** Without its socket, the process of an earlier agent exits too. */
  async stop(): Promise<void> {
    this.#child?.kill("SIGKILL");
    this.#child = undefined;
    await rm(path.join(this.#secretsDirectory, RESOLVER_SOCKET), { force: true });
  }
}
