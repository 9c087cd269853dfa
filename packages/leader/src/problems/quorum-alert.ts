import type { ServerContext } from "@steppe/server-context";
import { errorMessage } from "@steppe/shared";
import { ALERTS_KEY } from "@steppe/structs";

import { type AlertEntry, alertText } from "./alert-message.js";
import { alertTargetsOf, sendAlert } from "./alert-targets.js";
import { MESSAGE_INTERVAL_MS } from "./problem-loop.js";
import { ALERT_AFTER_MS, awaitsAlert, type Finding, needsReminder } from "./problem-timeline.js";

/** Where a server keeps its alert across a restart, which a recovery usually needs. */
export interface AlertFile {
  read(): Promise<string | undefined>;
  write(text: string): Promise<void>;
}

/**
 * Sends the one alert that no leader can send. Every server runs this. Of the servers that reach each other, the one
 * with the lowest ID sends the alert and later its end, with the URL from its own copy of the state.
 */
export class QuorumAlert {
  readonly #context: ServerContext;
  readonly #file: AlertFile;
  /** Null if nothing is left to send, and undefined until the file has been read. */
  #entry: AlertEntry | null | undefined;
  /** By the monotonic clock. */
  #lostMs: number | undefined;
  #nextMessageMs = -Infinity;

  constructor(context: ServerContext, file: AlertFile) {
    this.#context = context;
    this.#file = file;
  }

  /** Call this every few seconds, with the problem while this server has no leader. Calls must not overlap. */
  async step(problem: Finding | undefined, signal: AbortSignal): Promise<void> {
    const { clock, state } = this.#context;
    this.#lostMs = problem && (this.#lostMs ?? clock.monotonicMs());
    if (this.#entry === undefined) this.#entry = await this.#read();
    if (!state.get("alerts", ALERTS_KEY)) return this.#entry ? await this.#store(null) : undefined;
    const entry = this.#entry;
    if (entry && !problem && entry.EndMs === 0) await this.#store({ ...entry, EndMs: Math.round(clock.nowMs()) });
    else if (entry && problem && entry.EndMs > 0 && this.#isDue())
      await this.#store({ ...entry, ReturnMs: problem.SinceMs, EndMs: 0, Sent: "", SentMs: 0 });
    else if (!entry && problem && this.#isDue()) {
      const { Summary, Command, SinceMs = clock.nowMs() } = problem;
      await this.#store({
        Summary,
        Command,
        SinceMs,
        EndMs: 0,
        Severity: "critical",
        Due: "critical",
        Sent: "",
        SentMs: 0,
      });
    }
    // An end that has yet to be sent waits during an election or a restart, which must not prolong the old outage.
    if (!problem || this.#entry?.EndMs === 0) await this.#send(signal);
  }

  #isDue(): boolean {
    const { clock, members, raft, config, isExcluded } = this.#context;
    if (clock.monotonicMs() - (this.#lostMs ?? Infinity) < ALERT_AFTER_MS || isExcluded?.()) return false;
    const peers = new Set(raft.configuration().map(({ id }) => id));
    return !members.members().some(({ id, status }) => status === "alive" && peers.has(id) && id < config.id);
  }

  async #send(signal: AbortSignal): Promise<void> {
    const { clock, config, logger } = this.#context;
    const entry = this.#entry;
    if (!entry || clock.monotonicMs() < this.#nextMessageMs) return;
    if (!awaitsAlert(entry) && !needsReminder(entry, clock.nowMs())) return;
    this.#nextMessageMs = clock.monotonicMs() + MESSAGE_INTERVAL_MS;
    try {
      const targets = alertTargetsOf(this.#context);
      if (targets) await sendAlert(this.#context, targets, alertText(config, [entry]), signal);
    } catch (error) {
      return logger.warn(`alerts: ${errorMessage(error)}`);
    }
    await this.#store(entry.EndMs > 0 ? null : { ...entry, Sent: entry.Due, SentMs: Math.round(clock.nowMs()) });
  }

  /** A damaged file must not keep later alerts from being sent. */
  #read(): Promise<AlertEntry | null> {
    return this.#file
      .read()
      .then((text) => JSON.parse(text ?? "null") as AlertEntry | null)
      .catch(() => null);
  }

  /** A full disk may be why there is no leader, so the alert goes on without the file. */
  async #store(entry: AlertEntry | null): Promise<void> {
    this.#entry = entry;
    await this.#file.write(JSON.stringify(entry)).catch(() => undefined);
  }
}
