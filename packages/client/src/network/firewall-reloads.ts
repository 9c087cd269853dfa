import { runChild } from "@steppe/linux";
import { BACKGROUND, type Clock, type Timer } from "@steppe/shared";

import { PROGRAM_PATH } from "./run-program.js";

/** The program buffers its output in a pipe, and version 1.8.9 cannot print the port rules of IPv6. */
const MONITOR = ["stdbuf", "-oL", "xtables-monitor", "--event", "-4"];
/** Neither the agent nor a plugin deletes a table, or a jump that all allocations share. */
const RELOAD_EVENT = /DEL table| -D (PREROUTING|OUTPUT|FORWARD|POSTROUTING) .*-j CNI-(HOSTPORT|FORWARD)/;
/** A repair between a script's `iptables -F` and its `iptables -X` would make that script fail. */
const QUIET_MS = 250;
const DELAY_MAX_MS = 2000;

/** Reports reloads of the firewall from the kernel's events. The legacy backend of iptables has none. */
export class FirewallReloads {
  readonly #clock: Clock;
  readonly #onReload: () => void;
  #abort = new AbortController();
  #monitor: Promise<void> | undefined;
  #pending: { readonly sinceMs: number; readonly timer: Timer } | undefined;

  constructor(clock: Clock, onReload: () => void) {
    this.#clock = clock;
    this.#onReload = onReload;
  }

  /** Whether a reload has begun, and will be reported. */
  get isReloading(): boolean {
    return this.#pending !== undefined;
  }

  /** Starts the monitor unless it runs. */
  start(): void {
    this.#monitor ??= this.#run().finally(() => (this.#monitor = undefined));
  }

  async stop(): Promise<void> {
    this.#abort.abort();
    await this.#monitor;
    this.#pending?.timer.clear();
    this.#pending = undefined;
  }

  async #run(): Promise<void> {
    const { signal } = (this.#abort = new AbortController());
    let hasEvents = false;
    const onLine = (line: string): void => {
      hasEvents = true;
      if (this.#pending ? line.startsWith("NEWGEN") : RELOAD_EVENT.test(line)) this.#reportWhenQuiet();
    };
    await runChild(MONITOR, { signal, onLine, environment: { PATH: PROGRAM_PATH } }).catch(() => undefined);
    // The program exits at a rule that it cannot print, and when a large reload overflows its socket.
    if (hasEvents && !signal.aborted) this.#reportWhenQuiet();
  }

  #reportWhenQuiet(): void {
    const sinceMs = this.#pending?.sinceMs ?? this.#clock.monotonicMs();
    if (this.#clock.monotonicMs() > sinceMs + DELAY_MAX_MS) return;
    this.#pending?.timer.clear();
    const report = (): void => {
      this.#pending = undefined;
      this.#onReload();
    };
    this.#pending = { sinceMs, timer: this.#clock.after(QUIET_MS, report, BACKGROUND) };
  }
}
