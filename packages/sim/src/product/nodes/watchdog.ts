import { StopSchedule, type TaskStop, type Watchdog } from "@steppe/client";
import type { TaskLocation } from "@steppe/drivers";
import type { LocatedTask } from "@steppe/drivers/located-task";
import { must } from "@steppe/shared";

import type { SimulatedProcess } from "../../process.js";
import type { Kernel } from "./driver.js";

/** The watchdog of one machine. Its decisions are the real ones. Its process and its files are simulated. */
export class SimulatedWatchdog {
  readonly #kernel: Kernel;
  readonly #nowMs: () => number;
  /** On the disk. */
  #dueMs: number | undefined;
  #running: { readonly process: SimulatedProcess; readonly schedule: StopSchedule } | undefined;
  #notifyAgent: () => void = () => undefined;

  constructor(kernel: Kernel, nowMs: () => number) {
    this.#kernel = kernel;
    this.#nowMs = nowMs;
  }

  exit(): void {
    this.#running?.process.kill();
    this.#running = undefined;
  }

  connect(agent: SimulatedProcess): Watchdog {
    const offsetMs = this.#nowMs() - agent.clock().monotonicMs();
    const stops = (): TaskStop[] =>
      (this.#running?.schedule.report.stops ?? []).map((stop) => ({ ...stop, killAtMs: stop.killAtMs - offsetMs }));
    return {
      earlierDueMs: this.#dueMs === undefined ? undefined : this.#dueMs - offsetMs,
      hasOrders: true,
      onStops: (listener) => {
        this.#notifyAgent = () => void (agent.alive && listener(stops()));
        this.#notifyAgent();
      },
      watch: (dueMs, tasks) => {
        if (!agent.alive) return;
        this.#dueMs = tasks.length > 0 ? dueMs + offsetMs : undefined;
        if (this.#dueMs === undefined) this.exit();
        else this.#ensureRunning().follow({ dueMs: this.#dueMs, tasks });
      },
    };
  }

  #ensureRunning(): StopSchedule {
    if (this.#running) return this.#running.schedule;
    const process = this.#kernel.newProcess();
    const schedule = new StopSchedule({
      clock: process.clock(),
      nowMs: this.#nowMs,
      locate: (location) => this.#locate(location),
      publish: () => Promise.resolve(this.#notifyAgent()),
    });
    this.#running = { process, schedule };
    return schedule;
  }

  #locate(location: TaskLocation): LocatedTask {
    const kernel = this.#kernel;
    const directory = "supervisorDirectory" in location ? location.supervisorDirectory : undefined;
    const application =
      "process" in location
        ? must(kernel.applications[location.process.pid], "it was started")
        : kernel.applications.findLast(({ allocationId, task }) => `${allocationId}/${task}` === directory);
    return {
      mayRun: () => Promise.resolve(application?.isRunning === true),
      signal: () => Promise.resolve(application && kernel.terminate(application, Infinity)),
      kill: () => Promise.resolve(application && kernel.terminate(application, 0)),
    };
  }
}
