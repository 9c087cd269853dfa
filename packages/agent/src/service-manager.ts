import { execFile } from "node:child_process";

import type { Logger } from "winston";
import { BACKGROUND, type Clock, systemClock, type Timer } from "@steppe/shared";

/** The timeout for sending one notification. */
const SEND_MAX_MS = 5_000;
const QUERY_MAX_MS = 20_000;
const WAIT_EXTENSION_MS = 120_000;

/**
 * Sends a `Type=notify` service's status to systemd (sd_notify(3)), and does nothing without NOTIFY_SOCKET. Node has no
 * Unix datagram sockets, so `systemd-notify` sends the messages. As root it uses this process's PID, so they are
 * accepted with NotifyAccess=main.
 */
export class ServiceManager {
  /** The service's `RuntimeDirectory`, which is empty after a boot. */
  readonly runtimeDirectory: string | undefined;
  readonly #environment: NodeJS.ProcessEnv | undefined;
  readonly #logger: Logger;
  #watchdog: Timer | undefined;

  /** Removes the service manager's variables from the environment, parts of which tasks inherit. */
  constructor(environment: NodeJS.ProcessEnv, logger: Logger) {
    const { NOTIFY_SOCKET, WATCHDOG_USEC, WATCHDOG_PID, RUNTIME_DIRECTORY } = environment;
    for (const name of ["NOTIFY_SOCKET", "WATCHDOG_USEC", "WATCHDOG_PID", "RUNTIME_DIRECTORY"])
      delete environment[name];
    this.#logger = logger;
    if (!NOTIFY_SOCKET) return;
    this.runtimeDirectory = RUNTIME_DIRECTORY?.split(":")[0];
    this.#environment = { PATH: environment["PATH"], NOTIFY_SOCKET };
    const watchdogMs = Number(WATCHDOG_USEC ?? 0) / 1000;
    const isForThisProcess = WATCHDOG_PID === undefined || Number(WATCHDOG_PID) === process.pid;
    // Half of the interval, as sd_watchdog_enabled(3) recommends.
    if (watchdogMs > 0 && isForThisProcess)
      this.#watchdog = systemClock.every(watchdogMs / 2, () => this.#send("WATCHDOG=1"), BACKGROUND);
  }

  ready(status: string): void {
    this.#send("READY=1", `STATUS=${status}`);
  }

  /** Shows what the stop waits for, and keeps systemd from ending it for this long. */
  waiting(status: string, extensionMs = WAIT_EXTENSION_MS): void {
    this.#send(`STATUS=${status}`, `EXTEND_TIMEOUT_USEC=${extensionMs * 1000}`);
  }

  /** Keeps systemd from ending the stop until the work has ended, which must have a time limit of its own. */
  async waitFor(status: string, work: Promise<void>, clock: Clock = systemClock): Promise<void> {
    const timer = clock.every(WAIT_EXTENSION_MS / 4, () => this.waiting(status), BACKGROUND);
    await work.finally(() => timer.clear());
  }

  reloading(): void {
    this.#send("RELOADING=1", `MONOTONIC_USEC=${process.hrtime.bigint() / 1000n}`);
  }

  stopping(): void {
    this.#watchdog?.clear();
    this.#send("STOPPING=1");
  }

  /** Whether the whole machine stops, and not only this service. The signal is the same. False if that is unknown. */
  isShuttingDown(): Promise<boolean> {
    if (this.#environment === undefined) return Promise.resolve(false);
    const options = { env: { PATH: this.#environment["PATH"] }, timeout: QUERY_MAX_MS };
    return new Promise((resolve) => {
      // The exit code is 0 only for the state "running".
      execFile("systemctl", ["is-system-running"], options, (error, state) => {
        if (error && state === "") this.#logger.warn(`Cannot tell whether the machine shuts down: ${error.message}`);
        resolve(state.trim() === "stopping");
      });
    });
  }

  #send(...assignments: string[]): void {
    if (this.#environment === undefined) return;
    execFile("systemd-notify", assignments, { env: this.#environment, timeout: SEND_MAX_MS }, (error) => {
      if (error === null) return;
      this.#logger.warn(
        `Could not send the service manager ${assignments[0]}: systemd-notify failed: ${error.message}`,
      );
    });
  }
}
