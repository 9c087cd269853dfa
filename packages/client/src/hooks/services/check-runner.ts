import {
  BACKGROUND,
  type Clock,
  DELAY_MAX_MS,
  errorMessage,
  inBackground,
  NS_PER_MS,
  type Random,
  type Timer,
} from "@steppe/shared";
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
  /** Resolves with undefined if the status is unknown, which makes the check pending. */
  readonly probe: (timeoutMs: number, signal: AbortSignal) => Promise<ProbeResult | undefined>;
  /** Removes secrets from the output of a probe. */
  readonly redact?: ((output: string) => string) | undefined;
  /** A probe that fails while a backup pauses the task does not count. */
  readonly wasPausedSince?: ((monotonicMs: number) => boolean) | undefined;
  /** The allocation is a canary of a Compose release, which the servers observe before they stop the old copy. */
  readonly isObserved?: boolean;
  /** Called after every probe. */
  readonly onResult?: (state: CheckState, output: string) => void;
  /** Called when the check's state has changed. */
  readonly onChange: () => void;
  /** Called when the check has reached the limit of consecutive failures of its `check_restart`. */
  readonly onLimit: () => void;
  readonly clock: Clock;
  readonly random: Random;
}

const WAITING = "nomad: waiting to run";
const MIN_INTERVAL_MS = 1_000;
const MIN_TIMEOUT_MS = 1_000;
/** Containers' checks often have an interval of 30 s, by which each start would be late. */
const STARTING_INTERVAL_MS = 2_000;
/** After a canary's first success. It covers the usual `min_healthy_time` and the observation of its release. */
const OBSERVED_MS = 25_000;
/** A canary's probe may hang if it takes this long, and this many times as long as its last success. */
const SLOW_PROBE = { minMs: 5_000, factor: 3 };

/** Runs one health check periodically. */
export class CheckRunner {
  readonly #options: CheckRunnerOptions;
  readonly #stop = new AbortController();
  #timer: Timer | undefined;
  #state: CheckState;
  #output = WAITING;
  #report: string | undefined;
  #code = 0;
  #atMs: number;
  #successes = 0;
  #failures = 0;
  /** Monotonic. A success from then on ends the start, with its short interval. */
  #startEndMs: number | undefined;
  #hasStarted = false;
  /** How long the last successful probe has taken. */
  #lastSuccessMs = 0;
  /** Consecutive failures that count towards `check_restart`. They count from `#graceEndMs` on. */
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
    inBackground(this.#probe());
  }

  stop(): void {
    this.#stop.abort();
    this.#timer?.clear();
  }

  /** Starts a new grace period. Call this when the task has been restarted. */
  renewGrace(): void {
    this.#unhealthy = 0;
    this.#graceEndMs = this.#newGrace();
  }

  get state(): CheckState {
    return this.#state;
  }

  /** The output as the catalog shows it. */
  get report(): string {
    return this.#report ?? this.#output;
  }

  get id(): string {
    return this.#options.id;
  }

  get check(): ServiceCheck {
    return this.#options.check;
  }

  /** Whether the check counts as healthy for a deployment. `on_update` can ignore warnings or all failures. */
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
    return clock.monotonicMs() + (check.CheckRestart?.Grace ?? 0) / NS_PER_MS;
  }

  async #probe(): Promise<void> {
    const { check, probe, redact, clock, random } = this.#options;
    const timeoutMs = Math.min(DELAY_MAX_MS, Math.max(MIN_TIMEOUT_MS, check.Timeout / NS_PER_MS));
    const startMs = clock.monotonicMs();
    const isInObservation = this.#options.isObserved && this.#startEndMs !== undefined && !this.#hasStarted;
    const slowMs = Math.min(timeoutMs, Math.max(SLOW_PROBE.minMs, SLOW_PROBE.factor * this.#lastSuccessMs));
    this.#timer = isInObservation ? clock.after(slowMs, () => this.#markHanging(slowMs), BACKGROUND) : undefined;
    let result: ProbeResult | undefined;
    try {
      result = await probe(timeoutMs, this.#stop.signal);
    } catch (error) {
      result = { status: "critical", output: `nomad: ${errorMessage(error)}`, code: 0 };
    }
    this.#timer?.clear();
    if (this.#stop.signal.aborted) return;
    if (result && redact)
      result = { ...result, output: redact(result.output), ...(result.report && { report: redact(result.report) }) };
    const counts = result?.status === "passing" || !this.#options.wasPausedSince?.(startMs);
    if (counts) this.record(result);
    this.#options.onResult?.(this.#state, this.#output);
    if (counts) this.#count(result?.status);
    if (result?.status === "passing") {
      this.#startEndMs ??= startMs + (this.#options.isObserved ? OBSERVED_MS : 0);
      this.#hasStarted ||= startMs >= this.#startEndMs;
      this.#lastSuccessMs = clock.monotonicMs() - startMs;
    } else if (isInObservation && counts) this.#markPending();
    const longestMs = check.ContainerHealthcheck && !this.#hasStarted ? STARTING_INTERVAL_MS : Infinity;
    const intervalMs = Math.max(MIN_INTERVAL_MS, Math.min(check.Interval / NS_PER_MS, longestMs));
    // Jitter spreads out checks that started together.
    this.#timer = clock.after(intervalMs * (0.95 + 0.1 * random.next()), () => inBackground(this.#probe()), BACKGROUND);
  }

  /** The output of the last probe would not explain the status. */
  #markHanging(slowMs: number): void {
    this.#output = `nomad: the check hangs: it has not ended within ${Math.round(slowMs / 1000)} s`;
    this.#report = undefined;
    this.#markPending();
  }

  /** An unknown status delays a canary's promotion, and returns its requests to an old copy if there still is one. */
  #markPending(): void {
    if (this.#state !== "passing") return;
    this.#state = "pending";
    this.#options.onChange();
  }

  protected record(result: ProbeResult | undefined): void {
    const { check, clock, onChange } = this.#options;
    const { status, output = WAITING, code = 0 } = result ?? {};
    const passing = status === "passing";
    this.#successes = passing ? this.#successes + 1 : 0;
    this.#failures = passing || status === undefined ? 0 : this.#failures + 1;
    this.#atMs = clock.nowMs();
    const before = this.#state;
    if (status === undefined) this.#state = "pending";
    if (passing && this.#successes > check.SuccessBeforePassing) this.#state = status;
    if (status === "warning" && this.#failures > check.FailuresBeforeWarning) this.#state = status;
    if (status === "critical" && this.#failures > check.FailuresBeforeCritical) this.#state = status;
    this.#output = output;
    this.#report = result?.report;
    this.#code = code;
    if (before !== this.#state) onChange();
  }

  #count(status: ProbeResult["status"] | undefined): void {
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
