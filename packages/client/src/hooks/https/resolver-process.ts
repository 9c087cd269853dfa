import { type ChildProcess, spawn } from "node:child_process";
import { rm } from "node:fs/promises";
import * as path from "node:path";

import { findPackageFile } from "@steppe/shared/package-file";
import { INGRESS_DIRECTORY } from "@steppe/structs";

import { FILES } from "./proxy-files.js";
import { RESOLVER_SOCKET } from "./reverse-proxy.js";

/** The process that answers a proxy's SRV queries. It outlives the agent, until the next agent's takes its socket. */
export class ResolverProcess {
  readonly #secretsDirectory: string;
  readonly #onExit: (reason: string) => void;
  #child: ChildProcess | undefined;

  constructor(secretsDirectory: string, onExit: (reason: string) => void) {
    this.#secretsDirectory = secretsDirectory;
    this.#onExit = onExit;
  }

  ensure(): void {
    if (this.#child) return;
    const program = findPackageFile("@steppe/sidecar/ingress-resolver", import.meta.url);
    // The paths are relative, because that of a socket is limited to 107 bytes.
    const paths = [RESOLVER_SOCKET, path.join(path.basename(INGRESS_DIRECTORY), FILES.route(""))];
    const options = { cwd: this.#secretsDirectory, env: {}, detached: true, stdio: "ignore" } as const;
    const child = (this.#child = spawn(process.execPath, ["--max-semi-space-size=1", program, ...paths], options));
    const exited = (reason: string): void => {
      if (this.#child !== child) return;
      this.#child = undefined;
      this.#onExit(reason);
    };
    child.on("error", ({ message }) => exited(message));
    child.on("exit", (code, signal) => exited(signal ?? `exit code ${code}`));
    child.unref();
  }

  /** Without its socket, the process of an earlier agent exits too. */
  async stop(): Promise<void> {
    this.#child?.kill("SIGKILL");
    this.#child = undefined;
    await rm(path.join(this.#secretsDirectory, RESOLVER_SOCKET), { force: true });
  }
}
