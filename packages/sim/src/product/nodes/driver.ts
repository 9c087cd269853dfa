import { PassThrough } from "node:stream";

import type { Driver, ExecProcess, TaskConfig, TaskHandle } from "@steppe/drivers";
import { inBackground, SteppeError } from "@steppe/shared";

import type { SimulatedProcess } from "../../process.js";
import type { Application } from "./application.js";
import type { SimulatedEngine } from "./engine.js";
import type { SimulatedImageStore } from "./image-store.js";

/** What the driver needs of its machine. */
export interface Kernel {
  /** Every start since the machine was new, in order. */
  readonly applications: readonly Application[];
  readonly engine: SimulatedEngine;
  readonly images: SimulatedImageStore;
  newProcess(): SimulatedProcess;
  launch(task: TaskConfig): Application;
  /** Sends the kill signal. */
  terminate(application: Application, timeoutMs: number): void;
  /** Whether the application's exit code is still known, which a reboot prevents. */
  remembers(application: Application): boolean;
}

const START_MS = 30;
const NO_OUTPUT = new PassThrough();

/** Runs simulated applications as `raw_exec` or `docker`. They all outlive the agent, and need an engine. */
export class SimulatedDriver implements Driver {
  readonly defaultKillSignal = "SIGINT";
  readonly inheritsHostVariables = false;
  readonly refreshes = true;
  readonly #kernel: Kernel;
  readonly #agent: SimulatedProcess;

  constructor(
    readonly name: "raw_exec" | "docker",
    kernel: Kernel,
    agent: SimulatedProcess,
  ) {
    this.#kernel = kernel;
    this.#agent = agent;
  }

  fingerprint(): ReturnType<Driver["fingerprint"]> {
    return Promise.resolve({ detected: true, healthy: this.#kernel.engine.isUp, description: "", attributes: {} });
  }

  needsDirectories(): boolean {
    return false;
  }

  async start(task: TaskConfig): Promise<TaskHandle> {
    await this.#agent.sleep(START_MS);
    if (this.name === "docker") await this.#pull(task.config["image"] as string);
    await task.beforeLaunch?.({ supervisorDirectory: `${task.allocationId}/${task.taskName}` });
    this.#requireEngine();
    const application = this.#kernel.launch(task);
    // The agent can die before it has recorded the start.
    await this.#agent.sleep(START_MS);
    return this.#handleOf(application, false);
  }

  async recover(_state: unknown, { allocationId, taskName }: TaskConfig): Promise<TaskHandle | undefined> {
    await this.#agent.sleep(START_MS);
    this.#requireEngine();
    const latest = this.#kernel.applications.findLast(
      (one) => one.allocationId === allocationId && one.task === taskName,
    );
    return latest && this.#kernel.remembers(latest) ? this.#handleOf(latest, !latest.isRunning) : undefined;
  }

  /** The agent calls this only if the engine is away, which has ended all tasks. */
  hasEnded(): Promise<boolean> {
    return Promise.resolve(true);
  }

  async #pull(image: string): Promise<void> {
    this.#requireEngine();
    const failure = await this.#kernel.images.pull(image, this.#agent);
    if (failure) throw Object.assign(new SteppeError("imageFailed", failure, 500), { recoverable: true });
  }

  #requireEngine(): void {
    if (!this.#kernel.engine.isUp) throw new SteppeError("engineAbsent", "No container engine answers", 500);
  }

  #handleOf(application: Application, hadExited: boolean): TaskHandle {
    const lateMs = application.milliseconds("EXIT_REPORT_MS");
    const { engine } = this.#kernel;
    // A container's exit code needs the engine, but nobody waits for that of a killed one.
    const killed = Promise.withResolvers<void>();
    const reported = application.exited.then((exit) =>
      engine.returned ? Promise.race([engine.returned, killed.promise]).then(() => exit) : exit,
    );
    const wait = () => reported.then((exit) => this.#agent.sleep(1 + lateMs).then(() => exit));
    const endedWithoutEngine = new Promise<void>((resolve) =>
      inBackground(application.exited.then(() => (engine.isUp ? undefined : this.#agent.sleep(1).then(resolve)))),
    );
    const pid = this.#kernel.applications.indexOf(application);
    return {
      state: { pid },
      location: { process: { pid, startTicks: 0 } },
      hadExited,
      wait,
      endedWithoutEngine,
      ...(lateMs > 0 && { isRunning: () => this.#agent.sleep(1).then(() => application.isRunning) }),
      kill: async (_signal, timeoutMs) => {
        killed.resolve();
        if (this.#agent.alive) this.#kernel.terminate(application, timeoutMs);
        await wait();
      },
      signal: () => Promise.resolve(),
      usage: () => Promise.resolve(undefined),
      exec: () => Promise.resolve(healthCheck(application)),
      detach: () => undefined,
    };
  }
}

/** The only command that simulated jobs run is their check. Streams of its own would be most of its cost. */
function healthCheck({ isServing }: Application): ExecProcess {
  const silent = Object.create(NO_OUTPUT, { on: { value: () => silent }, end: { value: () => silent } }) as PassThrough;
  const exited = Promise.resolve(isServing ? 0 : 2);
  return { stdin: silent, stdout: silent, stderr: undefined, exited, resize: () => Promise.resolve(), kill: () => {} };
}
