import { readProcessStat } from "@steppe/linux";
import { type Clock, errorMessage, type Logger, NS_PER_SECOND, sleep, type Timer } from "@steppe/shared";

import type {
  ExecProcess,
  ExecRequest,
  ExitResult,
  HandleState,
  TaskHandle,
  TaskLocation,
  TaskStorage,
  TaskUsage,
} from "../contract/driver.js";
import { errors } from "../contract/errors.js";
import { type Engine, engineStatus } from "../engine/engine.js";
import { startContainerExec } from "./container-exec.js";
import { type ContainerRecord, hasProcessEnded, wasStoppedByEngine } from "./container-record.js";
import { containerLocation, type ContainerState, engineTimeMs, inspectContainer } from "./containers.js";
import { healthcheckCommand, type ImageDetails, inspectImage } from "./image-details.js";
import type { LogCopy } from "./log-copy.js";

/** How long to wait for the remaining output after a container has exited. */
const OUTPUT_DRAIN_MS = 5_000;
const RETRY_MS = 1_000;

interface HandleOptions {
  readonly engine: Engine;
  readonly id: string;
  /** On the engine's host. Zero if it is unknown. */
  readonly pid: number;
  readonly address: string;
  readonly user: string;
  readonly record: Promise<ContainerRecord | undefined> | undefined;
  readonly hadExited: boolean;
  readonly startedAtMs: number | undefined;
  /** An earlier agent has started the container. */
  readonly isRecovered: boolean;
  /** Asked after an exit with 0, whether that ends the task for good. */
  readonly isFinished?: (() => Promise<boolean>) | undefined;
  readonly copy: LogCopy | undefined;
  readonly storage: () => Promise<TaskStorage>;
  readonly dispose: () => Promise<void>;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** A container that has been started. It may have exited since. */
export class ContainerHandle implements TaskHandle {
  readonly takesExecOptions = true;
  readonly state: HandleState;
  readonly address: string;
  readonly hadExited: boolean;
  readonly startedAtMs: number | undefined;
  readonly #options: HandleOptions;
  readonly #stop = new AbortController();
  readonly #exited: Promise<ExitResult>;
  readonly #endWithoutEngine = Promise.withResolvers<void>();
  readonly endedWithoutEngine = this.#endWithoutEngine.promise;
  wasKilled = false;
  #stopRequest: Promise<void> | undefined;
  #image: ImageDetails | undefined;
  #isLocal = false;

  constructor(options: HandleOptions) {
    this.#options = options;
    this.state = { containerId: options.id };
    this.address = options.address;
    this.hadExited = options.hadExited;
    this.startedAtMs = options.startedAtMs;
    this.#exited = this.#watch();
  }

  get location(): TaskLocation {
    const { engine, id, pid } = this.#options;
    return containerLocation(engine, { id, pid, isLocal: this.#isLocal });
  }

  wait(): Promise<ExitResult> {
    return this.#exited;
  }

  /** A busy engine can call a container running for many seconds after its exit. */
  async isRunning(): Promise<boolean> {
    const found = await inspectContainer(this.#options.engine, this.#options.id).catch(() => undefined);
    if (!found?.State.Running) return false;
    // `hasProcessEnded` would also distrust a process that has left its cgroup, which could then never be healthy.
    const pid = (await this.#options.record)?.pid ? found.State.Pid : undefined;
    return !pid || (await readProcessStat(pid).catch(() => "unreadable")) !== undefined;
  }

  async kill(signal: string, timeoutMs: number): Promise<void> {
    const { clock } = this.#options;
    this.wasKilled = true;
    await (signal.toUpperCase() === "SIGKILL" ? this.#sendUnlessEnded(signal) : this.#requestStop(signal));
    let timer: Timer | undefined;
    const force = (): void => {
      // Retry, because the engine may be unreachable at this moment.
      this.#send("SIGKILL").catch(() => undefined);
      timer = clock.after(RETRY_MS, force);
    };
    timer = clock.after(timeoutMs, force);
    await this.#exited;
    timer.clear();
  }

  async signal(signal: string): Promise<void> {
    if (!(await this.#send(signal))) throw errors.taskNotRunning();
  }

  async usage(): Promise<TaskUsage | undefined> {
    const { engine, id } = this.#options;
    const found = await engine
      .json<ContainerStatistics>({ path: `/containers/${id}/stats?stream=false&one-shot=true` })
      .catch(() => undefined);
    return found && usageOf(found);
  }

  storage(): Promise<TaskStorage> {
    return this.#options.storage();
  }

  exec(request: ExecRequest): Promise<ExecProcess> {
    const { engine, id, user } = this.#options;
    return startContainerExec(engine, id, { ...request, user: request.user ?? user });
  }

  /** The image is asked, because a container whose `healthchecks` are disabled no longer has the command. */
  async imageHealthcheck(): Promise<readonly string[] | undefined> {
    return healthcheckCommand(await this.#inspectImage());
  }

  async imageStopSignal(): Promise<string | undefined> {
    return (await this.#inspectImage())?.Config?.StopSignal || undefined;
  }

  async detach(): Promise<void> {
    this.#stop.abort();
    await this.#options.copy?.stop();
  }

  async dispose(): Promise<void> {
    this.#stop.abort();
    await this.#options.copy?.stop();
    await this.#options.dispose();
  }

  /**
   * A task and its attached client can both stop the container. It gets one signal, because a second would run its
   * handler again, and many programs take that as the order to exit at once.
   */
  #requestStop(signal: string): Promise<void> {
    return (this.#stopRequest ??= this.#sendUnlessEnded(signal).catch((error: unknown) => {
      this.#stopRequest = undefined;
      throw error;
    }));
  }

  async #sendUnlessEnded(signal: string): Promise<void> {
    await this.#send(signal).catch(async (error: unknown) => {
      if (!(await this.#hasEnded())) throw error;
    });
  }

  async #hasEnded(): Promise<boolean> {
    return this.hadExited || (await hasProcessEnded(await this.#options.record));
  }

  async #inspectImage(): Promise<ImageDetails | undefined> {
    const { engine, id } = this.#options;
    if (this.#image) return this.#image;
    const { Image: image } = await engine.json<ContainerState>({ path: `/containers/${id}/json` });
    return (this.#image = await inspectImage(engine, image));
  }

  /**
   * Returns false if the container is no longer running. Engines report that with different statuses, so it is
   * inspected.
   */
  async #send(signal: string): Promise<boolean> {
    const { engine, id } = this.#options;
    const name = signal.toUpperCase();
    try {
      await engine.json({ method: "POST", path: `/containers/${id}/kill?signal=${encodeURIComponent(name)}` });
      return true;
    } catch (error) {
      if (engineStatus(error) === undefined) throw error;
      const found = await inspectContainer(engine, id);
      if (found?.State.Running) throw error;
      return false;
    }
  }

  /**
   * Waits for the container's exit, and retries while the engine is unreachable. Stays pending forever after `detach`.
   */
  async #watch(): Promise<ExitResult> {
    const { engine, id, isFinished, copy, clock, logger } = this.#options;
    const { signal } = this.#stop;
    const record = await this.#options.record;
    this.#isLocal = Boolean(record?.pid);
    let hasLostEngine = false;
    while (!signal.aborted) {
      try {
        await engine.json({ method: "POST", path: `/containers/${id}/wait`, endless: true, signal });
        const { State: state } = await engine.json<ContainerState>({ path: `/containers/${id}/json`, signal });
        if (state.Running) continue;
        await copy?.finish(OUTPUT_DRAIN_MS);
        if (await wasStoppedByEngine(engine, record, hasLostEngine)) return { ...exitOf(state), isInterrupted: true };
        const isFinal = state.ExitCode === 0 && !hasLostEngine && (await isFinished?.());
        const exitedAtMs = this.hadExited && this.#options.isRecovered ? engineTimeMs(state.FinishedAt) : undefined;
        return { ...exitOf(state), ...(isFinal && { isFinal }), ...(exitedAtMs && { exitedAtMs }) };
      } catch (error) {
        if (signal.aborted) break;
        if (engineStatus(error) === 404) return REMOVED;
        hasLostEngine = true;
        logger.debug("the engine does not answer", { container: id, error: errorMessage(error) });
        if (await this.#hasEnded()) {
          if (this.wasKilled) return UNKNOWN_EXIT;
          this.#endWithoutEngine.resolve();
        }
        await sleep(clock, RETRY_MS);
      }
    }
    return await new Promise<never>(() => undefined);
  }
}

const UNKNOWN_EXIT: ExitResult = { exitCode: 137, signal: 9, oomKilled: false, isInterrupted: true };

const REMOVED: ExitResult = {
  exitCode: 137,
  signal: 9,
  oomKilled: false,
  message: "the container was removed by somebody else",
};

export function exitOf(state: Pick<ContainerState["State"], "ExitCode" | "OOMKilled" | "Error">): ExitResult {
  const { ExitCode: exitCode, OOMKilled: oomKilled = false, Error: text = "" } = state;
  const signal = exitCode > 128 && exitCode <= 128 + 64 ? exitCode - 128 : 0;
  const message = oomKilled ? "OOM Killed" : text;
  return { exitCode, signal, oomKilled, ...(message !== "" && { message }) };
}

interface ContainerStatistics {
  readonly cpu_stats?: {
    readonly cpu_usage?: {
      readonly total_usage?: number;
      readonly usage_in_kernelmode?: number;
      readonly usage_in_usermode?: number;
    };
    readonly throttling_data?: { readonly throttled_periods?: number; readonly throttled_time?: number };
  };
  readonly memory_stats?: {
    readonly usage?: number;
    readonly max_usage?: number;
    readonly stats?: Readonly<Record<string, number>>;
  };
}

function usageOf({ cpu_stats: cpu = {}, memory_stats: memory = {} }: ContainerStatistics): TaskUsage | undefined {
  const { total_usage: total = 0, usage_in_kernelmode: kernel = 0, usage_in_usermode: user = 0 } = cpu.cpu_usage ?? {};
  const { usage = 0, max_usage: maxUsage = 0, stats = {} } = memory;
  if (total === 0 && usage === 0) return undefined;
  return {
    cpu: {
      userSeconds: user / NS_PER_SECOND,
      systemSeconds: kernel / NS_PER_SECOND,
      totalSeconds: total / NS_PER_SECOND,
      throttledPeriods: cpu.throttling_data?.throttled_periods ?? 0,
      throttledNs: cpu.throttling_data?.throttled_time ?? 0,
    },
    memory: {
      rssBytes: stats["rss"] ?? stats["anon"] ?? usage,
      cacheBytes: stats["cache"] ?? stats["file"] ?? 0,
      swapBytes: stats["swap"] ?? 0,
      mappedFileBytes: stats["mapped_file"] ?? stats["file_mapped"] ?? 0,
      usageBytes: usage,
      maxUsageBytes: maxUsage,
    },
    measured: {
      cpu: ["Throttled Periods", "Throttled Time", "Percent"],
      memory: ["RSS", "Cache", "Swap", "Mapped File", "Usage", "Max Usage"],
    },
  };
}
