import type { TaskHandle } from "@steppe/drivers";
import { BACKGROUND, type Clock, formatDuration, type Logger, NS_PER_MS, pause, SteppeError } from "@steppe/shared";
import type { PreStop, Task } from "@steppe/structs";

import { appendToLog } from "../directory/log-files.js";
import { waitUnlessAborted } from "../tasks/abortable-wait.js";
import { type Deadline, deadlineIn, remainingMs } from "../tasks/deadline.js";
import { execInTask } from "../tasks/exec-in-task.js";
import * as events from "../tasks/task-events.js";
import type { TaskSetup } from "./task-setup.js";

/** After this time, a driver has delivered the kill signal. */
const DELIVERY_MS = 1000;
/** An engine that works reports the exit of a killed container within this time. */
const OVERDUE_MS = 15_000;
/** How much of the end of each stream of a `pre_stop` command goes to the logs. Rotation does not count it. */
const PRE_STOP_LOG_BYTES = 64 * 1024;

export interface TaskStopOptions {
  readonly handle: TaskHandle;
  readonly setup: TaskSetup;
  /** The task will not start again. */
  readonly isFinal: boolean;
  /** Whether the machine shuts down, which does not wait for a container engine. */
  readonly isHalted: () => boolean;
  readonly shutdownDelayNs: number;
  /** Resolves if the operator skips the shutdown delay. */
  readonly delaySkipped: Promise<void>;
  /** Set if an earlier agent has sent the kill signal. */
  readonly killAt: Deadline | undefined;
  /** Called when the task has got its kill signal. If the agent exits before that, the next one begins again. */
  readonly onSignalled: (killAt: Deadline) => void;
  /** Aborted when the task has exited, or the agent exits. */
  readonly signal: AbortSignal;
  /** The node's limit, so that a job cannot hold up a drain for ever. A shutdown has a shorter one. */
  readonly maxKillTimeoutMs: number;
  /** Resolves when the servers know that the task's services are gone, or after a few seconds. */
  readonly servicesSent: () => Promise<void>;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** Stops a running task: its shutdown delay, its `pre_stop` command, the delays of hooks, and then its kill signal. */
export async function stopTask(options: TaskStopOptions): Promise<void> {
  const { setup, isFinal, shutdownDelayNs, killAt, signal, clock } = options;
  // Many programs take a second signal as the order to exit at once.
  if (killAt) {
    await pause(clock, remainingMs(clock, killAt), signal);
    if (!signal.aborted) await send("SIGKILL", DELIVERY_MS, options);
    return;
  }
  const step = (work: () => Promise<unknown>): Promise<unknown> =>
    waitUnlessAborted(signal, work).catch((error: unknown) => {
      if (!signal.aborted) throw error;
    });
  if (shutdownDelayNs > 0 && !signal.aborted) {
    setup.emit(events.waitingForShutdownDelay(shutdownDelayNs));
    await pause(clock, shutdownDelayNs / NS_PER_MS, signal, options.delaySkipped);
  }
  const { PreStop: preStop } = setup.task;
  if (preStop) await step(() => runPreStop(preStop, options));
  await step(() => setup.beforeKill(isFinal));
  if (!signal.aborted) await kill(setup.task, options);
}

/** Runs a task's `pre_stop` command in it. A failure is recorded, and does not keep the task from being stopped. */
async function runPreStop({ Command, Args, Timeout }: PreStop, options: TaskStopOptions): Promise<void> {
  const { handle, setup, signal } = options;
  const emit = (message: string): void => void (signal.aborted || setup.emit(events.preStop(message)));
  if (handle.exec === undefined) return emit("The task's driver cannot run a pre_stop command");
  await options.servicesSent();
  const timeoutMs = Math.min(Timeout / NS_PER_MS, options.maxKillTimeoutMs);
  emit(`Running ${Command} for at most ${formatDuration(timeoutMs * NS_PER_MS)}`);
  const command = [Command, ...(Args ?? [])].map((word) => setup.environment.interpolate(word));
  const written = { stdout: Buffer.alloc(0), stderr: Buffer.alloc(0) };
  const { code, output } = await execInTask(handle, command, timeoutMs, {
    onOutput(stream, chunk) {
      written[stream] = Buffer.concat([written[stream], chunk]).subarray(-PRE_STOP_LOG_BYTES);
    },
  });
  const { Name: task, LogConfig: logs } = setup.task;
  for (const stream of ["stdout", "stderr"] as const)
    if (written[stream].length > 0 && !logs.Disabled)
      await appendToLog(setup.directory.logs, task, stream, written[stream]).catch((error: unknown) =>
        options.logger.warn("cannot log the output of pre_stop", { allocation: setup.allocation.ID, task, error }),
      );
  // The command's output can have secrets, and every reader of the job sees events.
  if (code !== 0) emit(code === undefined ? `${Command} failed: ${output}` : `${Command} exited with ${code}`);
}

async function kill({ Name, KillTimeout, KillSignal }: Task, options: TaskStopOptions): Promise<void> {
  const { handle, setup, isFinal, maxKillTimeoutMs, clock, logger } = options;
  const timeoutMs = Math.min(KillTimeout / NS_PER_MS, maxKillTimeoutMs);
  if (isFinal) setup.emit(events.killing(timeoutMs * NS_PER_MS));
  // If the engine cannot be reached, the kill below reports that.
  const ofImage = KillSignal === "" && handle.imageStopSignal && (await handle.imageStopSignal().catch(() => ""));
  const signal = KillSignal || ofImage || setup.driver?.defaultKillSignal || "SIGINT";
  const killAt = deadlineIn(clock, timeoutMs);
  const delivered = clock.after(DELIVERY_MS, () => options.signal.aborted || options.onSignalled(killAt), BACKGROUND);
  try {
    await send(signal, timeoutMs, options);
  } catch (error) {
    // A signal that this system does not know must not keep a task alive.
    logger.warn("cannot send a task its kill signal", { allocation: setup.allocation.ID, task: Name, signal, error });
    await send("SIGKILL", timeoutMs, options);
  } finally {
    delivered.clear();
  }
}

/** A container can outlive its engine, so it has not stopped until the engine has taken the signal. */
async function send(
  name: string,
  timeoutMs: number,
  { handle, setup, isFinal, isHalted, signal, clock }: TaskStopOptions,
): Promise<void> {
  const explain = (): void => void (isFinal && !signal.aborted && setup.emit(events.killWaitsForEngine()));
  for (let attempt = 1; ; attempt++) {
    // The driver retries its SIGKILL without an error, if the engine stops after it has taken the first signal.
    const overdue = handle.endedWithoutEngine && clock.after(timeoutMs + OVERDUE_MS, explain, BACKGROUND);
    try {
      return await handle.kill(name, timeoutMs);
    } catch (error) {
      if (!(error instanceof SteppeError && error.code === "engineUnreachable") || isHalted()) throw error;
      if (attempt === 1) explain();
      await pause(clock, DELIVERY_MS, signal);
      if (signal.aborted) return;
    } finally {
      overdue?.clear();
    }
  }
}
