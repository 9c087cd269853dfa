import { type Clock, DELAY_MAX_MS, errorMessage, type Random, type Timer } from "@steppe/shared";
import type { ServiceCheck } from "@steppe/structs";

import type { CheckResult } from "../../tasks/check-result.js";
import type { ProbeResult } from "./check-probes.js";

export type CheckState = ProbeResult["status"] | "pending";

export interface CheckRunnerOptions {
  readonly id: string;
  readonly check: ServiceCheck;
  readonly service: string;
  readonly group: string;
  readonly task: string;
  readonly probe: (timeoutMs: number, signal: AbortSignal) => Promise<ProbeResult>;
  /** The state or what there is to say about it has changed. */
  readonly onChange: () => void;
  /** The check has failed as often in a row as its `check_restart` allows. */
  readonly onLimit: () => void;
  readonly clock: Clock;
  readonly random: Random;
}

const MIN_INTERVAL_MS = 1_000;
const MIN_TIMEOUT_MS = 1_000;

/** Looks at a service again and again. */
export class CheckRunner {
  readonly #options: CheckRunnerOptions;
  readonly #stop = new AbortController();
  #timer: Timer | undefined;
  #state: CheckState;
  #output = "nomad: waiting to run";
  #code = 0;
  #atMs: number;
  #successes = 0;
  #failures = 0;
  /** Failures in a row that count for `check_restart`; from when on they do. */
  #unhealthy = 0;
  #graceEndMs: number;

  constructor(options: CheckRunnerOptions) {
    this.#options = options;
    const { check, clock } = options;
    const initial = check.InitialStatus;
    this.#state = initial === "passing" || initial === "warning" || initial === "critical" ? initial : "pending";
    this.#atMs = clock.nowMs();
    this.#graceEndMs = this.#newGrace();
  }

  start(): void {
    void this.#look();
  }

  stop(): void {
    this.#stop.abort();
    this.#timer?.clear();
  }

  /** The task was started again: it gets its grace again. */
  renewGrace(): void {
    this.#unhealthy = 0;
    this.#graceEndMs = this.#newGrace();
  }

  get state(): CheckState {
    return this.#state;
  }

  get output(): string {
    return this.#output;
  }

  get id(): string {
    return this.#options.id;
  }

  get check(): ServiceCheck {
    return this.#options.check;
  }

  /** As far as the health of the allocation is concerned: `on_update` says what may be overlooked. */
  get healthy(): boolean {
    const { OnUpdate: onUpdate } = this.#options.check;
    if (onUpdate === "ignore" || this.#state === "passing") return true;
    return onUpdate === "ignore_warnings" && this.#state === "warning";
  }

  get result(): CheckResult {
    const { id, check, service, group, task } = this.#options;
    return {
      ID: id,
      Check: check.Name,
      Group: group,
      Mode: check.OnUpdate === "ignore" ? "readiness" : "healthiness",
      Output: this.#output,
      Service: service,
      Status: this.#state === "pending" ? "pending" : this.#state === "critical" ? "failure" : "success",
      StatusCode: this.#code,
      Task: task,
      Timestamp: Math.floor(this.#atMs / 1000),
    };
  }

  #newGrace(): number {
    const { check, clock } = this.#options;
    return clock.monotonicMs() + (check.CheckRestart?.Grace ?? 0) / 1e6;
  }

  async #look(): Promise<void> {
    const { check, probe, clock, random } = this.#options;
    const timeoutMs = Math.min(DELAY_MAX_MS, Math.max(MIN_TIMEOUT_MS, check.Timeout / 1e6));
    let result: ProbeResult;
    try {
      result = await probe(timeoutMs, this.#stop.signal);
    } catch (error) {
      result = { status: "critical", output: `nomad: ${errorMessage(error)}`, code: 0 };
    }
    if (this.#stop.signal.aborted) return;
    this.#take(result);
    const intervalMs = Math.max(MIN_INTERVAL_MS, check.Interval / 1e6);
    // Checks that were started together drift apart.
    this.#timer = clock.after(intervalMs * (0.95 + 0.1 * random.next()), () => void this.#look(), true);
  }

  #take({ status, output, code }: ProbeResult): void {
    const { check, clock, onChange } = this.#options;
    const passing = status === "passing";
    this.#successes = passing ? this.#successes + 1 : 0;
    this.#failures = passing ? 0 : this.#failures + 1;
    this.#atMs = clock.nowMs();
    const before = this.#state;
    if (passing && this.#successes > check.SuccessBeforePassing) this.#state = status;
    if (status === "warning" && this.#failures > check.FailuresBeforeWarning) this.#state = status;
    if (status === "critical" && this.#failures > check.FailuresBeforeCritical) this.#state = status;
    this.#output = output;
    this.#code = code;
    if (before !== this.#state) onChange();
    this.#count(status);
  }

  #count(status: ProbeResult["status"]): void {
    const restart = this.#options.check.CheckRestart;
    if (!restart || restart.Limit <= 0) return;
    const bad = status === "critical" || (status === "warning" && !restart.IgnoreWarnings);
    if (!bad) this.#unhealthy = 0;
    else if (this.#options.clock.monotonicMs() >= this.#graceEndMs) this.#unhealthy++;
    if (this.#unhealthy < restart.Limit) return;
    this.renewGrace();
    this.#options.onLimit();
  }
}
