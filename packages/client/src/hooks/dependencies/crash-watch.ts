import { inBackground, pause } from "@steppe/shared";
import { type DependencyStatus, TaskStateName } from "@steppe/structs";

import * as events from "../../tasks/task-events.js";
import type { AllocationContext, TaskView } from "../hook.js";
import type { PortableContext } from "../node-context.js";
import { requestStatus } from "./status-request.js";

const POLL_MS = 2000;
/** A task notices a dead machine before the servers do. */
const DETECTION_MS = 30_000;
/** After this time a crash no longer counts against a job's health. */
const CRASH_FADES_MS = 10 * 60_000;

const STAGES = { down: 0, starting: 1, settled: 2 } as const;

function stageOf({ Unmet, Settled }: DependencyStatus): number {
  if (Unmet?.length) return STAGES.down;
  return Settled ? STAGES.settled : STAGES.starting;
}

/** Only a restart by the restart policy has a reason. */
const awaitsRestart = ({ state }: TaskView): boolean =>
  state.State === TaskStateName.pending &&
  Boolean(state.Events?.findLast(({ Type }) => Type === "Restarting" || Type === "Started")?.RestartReason);

/**
 * Watches an allocation's dependencies after a crash. When they return, the crashed tasks start at once, and their
 * crashes no longer count. A restart never waits for a dependency, because the task may be able to serve without it.
 */
export class CrashWatch {
  readonly #node: PortableContext;
  readonly #allocation: AllocationContext;
  readonly #crashed = new Set<string>();
  #lastCrashedMs = -Infinity;
  #isWatching = false;

  constructor(node: PortableContext, allocation: AllocationContext) {
    this.#node = node;
    this.#allocation = allocation;
  }

  /** Call this after each change of a task's state. */
  observe(): void {
    if (!this.#noteCrashes() || this.#isWatching) return;
    this.#isWatching = true;
    inBackground(this.#watch());
  }

  #noteCrashes(): boolean {
    const waiting = [...this.#allocation.tasks].filter(([, task]) => awaitsRestart(task));
    for (const [name] of waiting) this.#crashed.add(name);
    if (waiting.length > 0) this.#lastCrashedMs = this.#node.clock.monotonicMs();
    return waiting.length > 0;
  }

  async #watch(): Promise<void> {
    const { clock } = this.#node;
    const { signal } = this.#allocation;
    let stage: number = STAGES.settled;
    const isRecent = (): boolean =>
      clock.monotonicMs() - this.#lastCrashedMs < (stage === STAGES.settled ? DETECTION_MS : CRASH_FADES_MS);
    while (!signal.aborted && (this.#noteCrashes() || isRecent())) {
      const status = await requestStatus(this.#node, this.#allocation, signal);
      if (status === "unsupported" || signal.aborted) break;
      const next = status === "unavailable" ? stage : stageOf(status);
      if (next > stage) this.#resetPolicies(next === STAGES.settled);
      stage = next;
      await pause(clock, POLL_MS, signal);
    }
    this.#crashed.clear();
    this.#isWatching = false;
  }

  /** A dependency that has only just started can cause further crashes, so the event waits until it has settled. */
  #resetPolicies(isSettled: boolean): void {
    for (const name of [...this.#crashed])
      this.#allocation.tasks.get(name)?.resetRestartPolicy(isSettled ? events.dependencyRecovered() : undefined);
    if (isSettled) this.#crashed.clear();
  }
}
