import { rmSync } from "node:fs";
import { mkdir } from "node:fs/promises";
import { connect, type Socket } from "node:net";
import * as path from "node:path";

import { BACKGROUND, type Clock, errorMessage, type Logger, type Timer } from "@steppe/shared";
import { findPackageFile } from "@steppe/shared/package-file";
import { HEARTBEAT_MS, readMessages } from "@steppe/sidecar";

import { type DetachedProcess, keeperPrefix, KILLED, killKept, startKept } from "../name-server/detached-process.js";
import {
  type Access,
  BEGUN,
  type Handover,
  MESSAGE_CHARACTERS_MAX,
  type NamedOrders,
  type Orders,
} from "./messages.js";

/** The standby begins after three seconds without a heartbeat. */
const STALL_MS = 2500;
const RECALL_TIMEOUT_MS = 10_000;
const RESTART_DELAY_MS = 2000;
const FAILURES_TO_REPORT = 3;
/** A process that has run for this long has started. */
const STARTED_AFTER_MS = 10_000;
/** Long enough for an agent to recover its tasks, whose hooks then give their own orders. */
const INHERITED_MS = 60_000;

export interface StandbyOptions {
  /** In a directory that only the agent's user can enter. */
  readonly socketFile: string;
  readonly workingDirectory: string;
  readonly access: () => Access;
  /** Called with the reason while the process keeps failing, and otherwise without one. */
  readonly report: (failure: string | undefined) => void;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** The agent's side of the standby: keeps its process running and informed, for as long as there are orders. */
export class Standby {
  readonly #options: StandbyOptions;
  /** As JSON, by a name that the hook has chosen. */
  readonly #orders = new Map<string, string>();
  /** The names of the orders that an earlier agent has given, and that no hook of this one has replaced yet. */
  readonly #inherited = new Set<string>();
  #inheritedUntilMs = 0;
  readonly #listeners = new Set<(handover: Handover) => void>();
  /** The keeper of the process. */
  #child: DetachedProcess | undefined;
  #prefix: readonly string[] = [];
  #sent: { readonly access?: string; readonly orders?: string; readonly atMs: number } = { atMs: 0 };
  /** Undefined while an earlier agent's standby may be at work. */
  #recall: Promise<void> | undefined;
  /** Set once no other standby listens on the socket. */
  #mayStart = false;
  #startedMs = -Infinity;
  /** In a row. */
  #failures = 0;
  #timer: Timer | undefined;
  #isClosed = false;

  constructor(options: StandbyOptions) {
    this.#options = options;
  }

  /** False while an earlier agent's standby may be at work. */
  get isRecalled(): boolean {
    return this.#recall !== undefined;
  }

  /** A path at which a standby can leave something for the agent. No task can reach it. */
  fileFor(name: string): string {
    return `${this.#options.socketFile}.${name}`;
  }

  /** Replaces the orders of that name, or withdraws them. They take effect after the first `recall`. */
  order(name: string, orders: Orders | undefined): void {
    if (this.#isClosed) return;
    this.#inherited.delete(name);
    if (orders) this.#orders.set(name, JSON.stringify({ ...orders, name }));
    else this.#orders.delete(name);
    this.#look();
  }

  /** `listener` is called when a standby has done the agent's work, before `recall` resolves. Returns its removal. */
  onHandover(listener: (handover: Handover) => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /** Call this before any route is written. Resolves when no standby writes one. Never rejects. */
  recall(): Promise<void> {
    if (this.#isClosed) return Promise.resolve();
    if (this.#hasStalled()) this.#recallChild();
    return (this.#recall ??= this.#takeOver());
  }

  /** The standby begins at once, if it has orders. */
  async close(): Promise<void> {
    // A recall ends the earlier standby, so it has to start the next one too.
    if (!this.#mayStart) await this.#recall;
    this.#isClosed = true;
    this.#timer?.clear();
    this.#child?.stdin.end();
    this.#child?.stdout.destroy();
    this.#child = undefined;
  }

  #hasStalled(): boolean {
    return this.#child !== undefined && this.#options.clock.monotonicMs() - this.#sent.atMs > STALL_MS;
  }

  /** It may have begun, and is then replaced as an earlier agent's is. */
  #recallChild(): void {
    const child = this.#child;
    [this.#child, this.#mayStart] = [undefined, false];
    this.#recall = this.#takeOver(child);
  }

  async #takeOver(child?: DetachedProcess): Promise<void> {
    const { socketFile, clock, logger } = this.#options;
    if (!child) this.#prefix = await keeperPrefix();
    await mkdir(path.dirname(socketFile), { recursive: true, mode: 0o700 }).catch(() => undefined);
    const received = await requestHandover(socketFile, clock);
    if (!child) this.#inherit(received?.orders ?? []);
    this.#inheritedUntilMs = clock.monotonicMs() + INHERITED_MS;
    // A child that sends no handover may have written routes, and died.
    const handover = received ? { entries: received.entries, failure: received.failure } : child && {};
    killKept(child);
    if (received?.failure) logger.warn("the standby could not update the node's routes", { reason: received.failure });
    else if (received) logger.info("the agent takes the node's routes over from its standby");
    for (const listener of this.#listeners) if (handover) listener(handover);
    // The earlier standby exits when it misses its socket, so the next one starts in the same step.
    removeSocket(socketFile);
    this.#mayStart = true;
    this.#look();
  }

  /** The first hook recalls the standby for all. An agent that then dies or hangs must not leave the others without. */
  #inherit(orders: readonly NamedOrders[]): void {
    for (const one of orders) {
      if (one.name === undefined || this.#orders.has(one.name)) continue;
      this.#orders.set(one.name, JSON.stringify(one));
      this.#inherited.add(one.name);
    }
  }

  #look(): void {
    const { clock } = this.#options;
    if (this.#isClosed) return;
    if (this.#hasStalled()) return this.#recallChild();
    if (clock.monotonicMs() > this.#inheritedUntilMs) {
      for (const name of this.#inherited) this.#orders.delete(name);
      this.#inherited.clear();
    }
    if (this.#orders.size === 0) {
      killKept(this.#child);
      this.#timer?.clear();
      this.#child = this.#timer = undefined;
      return this.#forgetFailures();
    }
    this.#timer ??= clock.every(HEARTBEAT_MS, () => this.#look(), BACKGROUND);
    const sinceStartMs = clock.monotonicMs() - this.#startedMs;
    if (this.#child && sinceStartMs > STARTED_AFTER_MS) this.#forgetFailures();
    if (!this.#child && this.#mayStart && (this.#failures === 0 || sinceStartMs > RESTART_DELAY_MS)) this.#start();
    this.#send();
  }

  #forgetFailures(): void {
    this.#failures = 0;
    this.#options.report(undefined);
  }

  #fail(reason: string): void {
    const { logger, report } = this.#options;
    if (++this.#failures === 1) logger.warn("the agent's standby has exited, and is started again", { reason });
    if (this.#failures >= FAILURES_TO_REPORT) report(reason);
  }

  #start(): void {
    const { socketFile, workingDirectory, clock } = this.#options;
    this.#startedMs = clock.monotonicMs();
    const program = findPackageFile("@steppe/client/standby", import.meta.url);
    const child = startKept(this.#prefix, program, socketFile, workingDirectory);
    const exited = (reason: string): void => {
      if (this.#child !== child) return;
      // The process outlives a keeper that was killed alone.
      killKept(child);
      this.#child = undefined;
      this.#fail(reason);
    };
    child.on("error", (error) => exited(errorMessage(error)));
    child.on("exit", (code, signal) => exited(signal ?? `exit code ${code}`)).unref();
    // A start that has failed for lack of file descriptors has no pipes.
    if (child.pid === undefined) return this.#fail("it cannot be started");
    [this.#child, this.#sent] = [child, { atMs: clock.monotonicMs() }];
    for (const pipe of [child.stdin, child.stdout]) (pipe as Socket).unref().on("error", () => undefined);
    child.stdout.on("data", (output: Buffer) => this.#child === child && this.#onOutput(output.toString()));
  }

  #onOutput(output: string): void {
    // The standby says when it begins, which it may do without a stall that this process has noticed.
    if (output.includes(BEGUN)) return this.#recallChild();
    if (!output.includes(KILLED)) return;
    this.#startedMs = this.#options.clock.monotonicMs();
    this.#fail("it was killed");
    // The process may not have saved what it has read last. Its successor reads the same pipe.
    this.#sent = { atMs: this.#sent.atMs };
    this.#look();
  }

  /** Sends what has changed. An empty update is a heartbeat. */
  #send(): void {
    if (!this.#child) return;
    const now = { access: JSON.stringify(this.#options.access()), orders: `[${[...this.#orders.values()].join()}]` };
    const atMs = this.#options.clock.monotonicMs();
    // A standby that does not read must not fill the agent's memory.
    if (this.#child.stdin.writableNeedDrain) return void (this.#sent = { ...this.#sent, atMs });
    const changed = (["access", "orders"] as const).filter((field) => now[field] !== this.#sent[field]);
    this.#child.stdin.write(`{${changed.map((field) => `"${field}":${now[field]}`).join()}}\n`);
    this.#sent = { ...now, atMs };
  }
}

function removeSocket(file: string): void {
  try {
    rmSync(file, { force: true });
  } catch {
    // The next standby then fails to listen, which is reported.
  }
}

/** Undefined if no standby listens, or it has not begun. */
function requestHandover(socketFile: string, clock: Clock): Promise<Handover | undefined> {
  const socket = connect(socketFile).on("error", () => undefined);
  let handover: Handover | undefined;
  readMessages(socket, MESSAGE_CHARACTERS_MAX, (message) => (handover = message));
  const timer = clock.after(RECALL_TIMEOUT_MS, () => {
    handover ??= { failure: "it does not respond" };
    socket.destroy();
  });
  return new Promise<void>((resolve) => socket.on("close", resolve)).then(() => {
    timer.clear();
    return handover;
  });
}
