// A container engine that is away is no fault of a task, and no proof that the task has exited. The task waits for it,
// and the leader moves the allocation if another node can take it.
import type { Driver, TaskConfig, TaskHandle } from "@steppe/drivers";
import { Backoff, type Clock, errorMessage, pause, type Random, SteppeError } from "@steppe/shared";

import { isEngineDown } from "../tasks/engine-state.js";
import * as events from "../tasks/task-events.js";

const POLL_MS = 1000;

interface EngineWait {
  readonly clock: Clock;
  /** Whether the task must not wait any longer. */
  readonly givesUp: () => boolean;
  /** Called when it is known that the task does not run. */
  readonly onWaiting: () => void;
}

interface HandleSearch extends EngineWait {
  readonly random: Random;
  readonly known: TaskHandle["state"] | undefined;
  readonly isKilled: () => boolean;
  /** Whether the machine shuts down, which does not wait for a container engine. */
  readonly isHalted: () => boolean;
  readonly config: () => Promise<TaskConfig>;
  readonly emit: (event: events.EventDraft) => void;
  readonly nextWait: () => AbortSignal;
}

/** Finds the process of an earlier agent. */
export async function findHandle(driver: Driver, search: HandleSearch): Promise<TaskHandle | undefined> {
  const retry = new Backoff({ minMs: 250, maxMs: 10_000, random: search.random });
  for (;;) {
    let config: TaskConfig | undefined;
    try {
      config = await search.config();
      return await driver.recover(search.known, config);
    } catch (error) {
      const hasEnded = config && isEngineAway(error) && search.known && (await driver.hasEnded?.(search.known, config));
      // A container can outlive its engine. The driver's sweep removes whatever else is left of a killed task.
      const mayRun = search.known !== undefined && isEngineAway(error) && !hasEnded && !search.isHalted();
      if (search.givesUp() || (search.isKilled() && !mayRun)) return undefined;
      if (hasEnded) search.onWaiting();
      else if (retry.failures === 0)
        search.emit(events.driverMessage(`Cannot recover the task yet: ${errorMessage(error)}`));
      await pause(search.clock, retry.nextMs(), search.nextWait());
    }
  }
}

/** Call this after a failed start. If the engine is or was away, it waits for that, and returns true. */
export async function awaitEngine(
  driver: Driver | undefined,
  error: unknown,
  {
    clock,
    givesUp,
    onWaiting,
    signal,
    beganAtMs,
  }: EngineWait & { readonly signal: AbortSignal; readonly beganAtMs: number },
): Promise<boolean> {
  if (!driver?.refreshes) return false;
  const hasRestarted = async (): Promise<boolean> => {
    const startedAtMs = (await driver.engineStartedAtMs?.().catch(() => NaN)) ?? NaN;
    return beganAtMs <= startedAtMs && startedAtMs <= clock.nowMs();
  };
  if (givesUp() || !(isEngineAbsent(error) || (await isEngineDown(driver)) || (await hasRestarted()))) return false;
  onWaiting();
  do await pause(clock, POLL_MS, signal);
  while (!signal.aborted && !givesUp() && (await isEngineDown(driver)));
  return true;
}

const isEngineAbsent = (error: unknown): boolean => error instanceof SteppeError && error.code === "engineAbsent";
const isEngineAway = (error: unknown): boolean =>
  isEngineAbsent(error) || (error instanceof SteppeError && error.code === "engineUnreachable");
