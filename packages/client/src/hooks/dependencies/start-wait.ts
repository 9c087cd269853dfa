import { defineErrors, NS_PER_MS, pause } from "@steppe/shared";

import { type Deadline, deadlineIn, remainingMs } from "../../tasks/deadline.js";
import { isEngineDown } from "../../tasks/engine-state.js";
import * as events from "../../tasks/task-events.js";
import type { AllocationContext, TaskContext } from "../hook.js";
import type { PortableContext } from "../node-context.js";
import { requestStatus } from "./status-request.js";

/** Many services can serve something without their dependencies, so a wait that is too long is an outage. */
const WAIT_MAX_MS = 120_000;
/** Long enough for an election, which is likely while machines boot. */
const WITHOUT_SERVERS_MS = 10_000;
const POLL_MS = 1000;

/** The runner waits for the engine after an error with this code, which uses no restart attempt. */
const errors = defineErrors({ engineAbsent: { message: "The container engine does not respond" } });

interface RecordedWait {
  /** Identifies the run that was interrupted. */
  readonly startedAt: string | null;
  readonly deadline: Deadline;
}

/** Delays the start of an allocation's interrupted tasks until its dependencies are up. */
export class StartWait {
  readonly #node: PortableContext;
  readonly #allocation: AllocationContext;
  /** The tasks share one limit, or each phase of their lifecycle would add its own. */
  #deadline: Deadline | undefined;

  constructor(node: PortableContext, allocation: AllocationContext) {
    this.#node = node;
    this.#allocation = allocation;
  }

  /** The next interruption gets the whole time again. */
  reset(): void {
    this.#deadline = undefined;
  }

  async wait(task: TaskContext): Promise<void> {
    const { clock } = this.#node;
    let respondedMs = clock.monotonicMs();
    let hasWaited = false;
    while (!task.signal.aborted) {
      await this.#requireEngine(task);
      const status = await requestStatus(this.#node, this.#allocation, task.signal);
      if (status === "unsupported" || task.signal.aborted) return;
      if (status !== "unavailable") {
        const awaited = status.Unmet?.[0];
        if (!awaited) return;
        respondedMs = clock.monotonicMs();
        if (remainingMs(clock, await this.#deadlineOf(task)) <= 0)
          return task.emit(events.startingWithoutDependency(`group "${awaited.Group}" has not come up in time`));
        if (!hasWaited) task.emit(events.waitingForDependency(awaited, WAIT_MAX_MS * NS_PER_MS));
        hasWaited = true;
      } else if (clock.monotonicMs() - respondedMs >= WITHOUT_SERVERS_MS)
        return task.emit(events.startingWithoutDependency("no server responds"));
      await pause(clock, POLL_MS, task.signal);
    }
  }

  /** A dependency on this node cannot start without the engine either, so the time counts from the engine's return. */
  async #requireEngine(task: TaskContext): Promise<void> {
    if (!(await isEngineDown(task.driver))) return;
    this.reset();
    task.record<RecordedWait | undefined>("dependencies").set(undefined);
    throw errors.engineAbsent();
  }

  /** The task's record has the deadline, so that the next agent waits only for the rest. */
  async #deadlineOf(task: TaskContext): Promise<Deadline> {
    const record = task.record<RecordedWait>("dependencies");
    const startedAt = this.#allocation.tasks.get(task.task.Name)?.state.StartedAt ?? null;
    if (record.value?.startedAt === startedAt) return (this.#deadline = record.value.deadline);
    const deadline = (this.#deadline ??= deadlineIn(this.#node.clock, WAIT_MAX_MS));
    record.set({ startedAt, deadline });
    await task.saveRecord();
    return deadline;
  }
}
