import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setFlagsFromString } from "node:v8";

import type { Logger } from "winston";
import { BACKGROUND, errorMessage, inBackground, isDiskFull, onBackgroundError, systemClock } from "@steppe/shared";
import { machineErrors } from "@steppe/access";
import { SHUTDOWN_MAX_MS } from "@steppe/client";

import { type RunningAgent, startAgent, startIsolatedNode } from "./agent.js";
import {
  type Configuration,
  type ConfigurationFile,
  configurationWarnings,
  loadConfiguration,
  mergeConfiguration,
  exposureWarning,
  loneServerWarning,
  resolveConfiguration,
} from "./configuration/index.js";
import { checkAgentHealth } from "./health-check.js";
import { LeftTasksFile, readLeftTasksFile } from "./left-tasks.js";
import { backgroundErrorHandler } from "./logging/background-errors.js";
import { createLogger } from "./logging/logger.js";
import { ServiceManager } from "./service-manager.js";

export interface AgentArguments {
  /** Runs a server and a node agent in one process, with temporary state. */
  readonly dev: boolean;
  /** Configuration files and directories. Later ones override earlier ones. */
  readonly paths: readonly string[];
  /** Settings from the command line. They override all files. */
  readonly flags: readonly ConfigurationFile[];
}

/** How long a graceful stop may take before the process exits anyway. */
const STOP_TIMEOUT_MS = 10_000;
/** How long systemd is asked to wait for the stop of the tasks at a shutdown. */
const INTERRUPTION_TIMEOUT_MS = SHUTDOWN_MAX_MS + 3 * STOP_TIMEOUT_MS;

/** Runs an agent in this process until SIGINT, SIGTERM or a fatal error; resolves with the exit code. */
export async function runAgentProcess({ dev, paths, flags }: AgentArguments): Promise<number> {
  const readFiles = () => [...paths.map(loadConfiguration), ...flags].reduce(mergeConfiguration, {});
  const file = readFiles();
  const temporary = dev && file.data_dir === undefined ? mkdtempSync(join(tmpdir(), "steppe-dev-")) : undefined;
  try {
    const mode = { dev, ...(temporary === undefined ? {} : { dataDir: temporary }) };
    const configuration = resolveConfiguration(file, mode);
    const logger = createLogger(configuration);
    const serviceManager = new ServiceManager(process.env, logger);
    const leftTasks = new LeftTasksFile(configuration.client && !dev ? serviceManager.runtimeDirectory : "", logger);
    logWarnings(file, configuration, logger);
    const failure = Promise.withResolvers<number>();
    let interruption: Promise<void> | undefined;
    const onFatal = (error: Error): void => {
      logger.error(error.message);
      // A server without room has halted, and no next agent would stop the tasks of a machine that shuts down.
      failure.resolve(interruption && isDiskFull(error) ? interruption.then(() => 1) : 1);
    };
    onBackgroundError(backgroundErrorHandler(logger, systemClock, onFatal));
    const reload = async (): Promise<void> => {
      serviceManager.reloading();
      try {
        await agent.reload(resolveConfiguration(readFiles(), mode));
      } finally {
        serviceManager.ready(`listens on ${address}`);
      }
    };
    const stopRequest = new StopRequest();
    const started = startAgent(configuration, {
      logger,
      onFatal,
      requestReload: reload,
      requestLeave: () => stopRequest.make("leave"),
      onRemoved: () => stopRequest.make("removed"),
      stopRequested: stopRequest.signal,
      onWaiting: (reason) => {
        // The node agent runs by now, so a shutdown of the machine must stop its tasks.
        leftTasks.write(file);
        stopRequest.listenForSignals();
        // A unit that is still starting would hold back multi-user.target, and so the rest of the boot, without limit.
        serviceManager.ready(reason);
      },
    });
    // systemd can reload a unit that is ready, and the signal's default action would end the agent.
    reloadOnHangUp(() => started.then(reload), logger);
    const agent = await started;
    leftTasks.write(file);
    const address = `${configuration.tls?.http === true ? "https" : "http"}://${agent.httpAddress}`;
    stopRequest.listenForSignals();
    if (!stopRequest.signal.aborted) {
      process.on("SIGUSR1", () => inBackground(printMetrics(agent)));
      tuneV8();
      logger.info(`Steppe agent ${configuration.name} (${agent.roles.join(" and ")}) listens on ${address}`);
      serviceManager.ready(`listens on ${address}`);
    }
    const interruptTasks = () => (interruption = agent.interruptTasks().then(() => leftTasks.remove()));
    const running = { agent, configuration, serviceManager, logger, interruptTasks };
    const stopped = stopRequest.reason.then((reason) => stopAgent(reason, running));
    const exitCode = await Promise.race([stopped, failure.promise]);
    if (!agent.hasTasks()) leftTasks.remove();
    return exitCode;
  } finally {
    if (temporary !== undefined) rmSync(temporary, { recursive: true, force: true });
  }
}

interface RunningProcess extends Pick<RunningAgent, "interruptTasks"> {
  readonly agent: RunningAgent;
  readonly configuration: Configuration;
  readonly serviceManager: ServiceManager;
  readonly logger: Logger;
}

/** Resolves with the exit code. */
async function stopAgent(reason: StopReason, running: RunningProcess): Promise<number> {
  const { agent, configuration, serviceManager, logger } = running;
  logger.info(`${reason}: stopping`);
  serviceManager.stopping();
  if (reason === "removed") {
    logger.error(machineErrors.machineRemoved({ name: configuration.name }).message);
    // The cluster has replaced the tasks. They get their whole kill_timeout, and exit code 0 prevents a restart.
    return agent.stop({ leave: false, killTasks: true, handOver: false }).then(() => 0);
  }
  const { leaveOnInterrupt, leaveOnTerminate } = configuration;
  const leavesCluster = { leave: true, SIGINT: leaveOnInterrupt, SIGTERM: leaveOnTerminate }[reason];
  if (leavesCluster) await serviceManager.waitFor("drains the node", agent.drain());
  if (await serviceManager.isShuttingDown()) {
    logger.info("The machine shuts down");
    serviceManager.waiting("stops the tasks", INTERRUPTION_TIMEOUT_MS);
    await running.interruptTasks();
  }
  return stopOrTimeOut(agent.stop({ leave: leavesCluster }));
}

/**
 * If the machine shuts down, stops the tasks of an agent that no longer runs, as that agent would have done. `path` is
 * its `LeftTasksFile`. Resolves with the exit code.
 */
export async function stopLeftTasks(path: string): Promise<number> {
  const configuration = resolveConfiguration(readLeftTasksFile(path), { dev: false });
  // The log file may be on a full disk.
  const logger = createLogger({ ...configuration, logFile: undefined });
  const serviceManager = new ServiceManager(process.env, logger);
  if (!(await serviceManager.isShuttingDown())) {
    logger.info("The tasks keep running, because systemd does not shut the machine down");
    return 0;
  }
  logger.info("The machine shuts down, and no agent has stopped the tasks");
  const failure = Promise.withResolvers<never>();
  onBackgroundError(backgroundErrorHandler(logger, systemClock, failure.reject));
  const interrupt = async (): Promise<number> => {
    const node = await startIsolatedNode(configuration, { logger, onFatal: failure.reject });
    serviceManager.waiting("stops the tasks", INTERRUPTION_TIMEOUT_MS);
    await node.interruptTasks();
    return stopOrTimeOut(node.stop());
  };
  return Promise.race([interrupt(), failure.promise]);
}

/** Checks the health of the agent that runs with these arguments, and resolves with an exit code. */
export async function checkAgentProcess({ dev, paths, flags }: AgentArguments): Promise<number> {
  const file = [...paths.map(loadConfiguration), ...flags].reduce(mergeConfiguration, {});
  const fault = await checkAgentHealth(resolveConfiguration(file, { dev, ...(dev && { dataDir: tmpdir() }) }));
  if (fault !== undefined) process.stderr.write(`steppe: ${fault}\n`);
  return fault === undefined ? 0 : 1;
}

function logWarnings(file: ConfigurationFile, configuration: Configuration, logger: Logger): void {
  const warnings = [
    loneServerWarning(file, configuration.server?.bootstrapExpect),
    ...configurationWarnings(file),
    exposureWarning(configuration),
  ];
  for (const warning of warnings) if (warning !== undefined) logger.warn(warning);
}

function reloadOnHangUp(reload: () => Promise<void>, logger: Logger): void {
  process.on("SIGHUP", () =>
    inBackground(reload().catch((error: unknown) => logger.error(`Nothing was reloaded: ${errorMessage(error)}`))),
  );
}

/** Dumps the metrics on SIGUSR1, as Nomad's and Consul's agents do. */
async function printMetrics(agent: RunningAgent): Promise<void> {
  process.stderr.write(await agent.metrics());
}

type StopReason = "SIGINT" | "SIGTERM" | "leave" | "removed";

/** The first request to stop the agent. */
class StopRequest {
  readonly #made = new AbortController();
  readonly #reason = Promise.withResolvers<StopReason>();
  readonly signal = this.#made.signal;
  readonly reason = this.#reason.promise;
  #listens = false;

  make(reason: StopReason): void {
    this.#reason.resolve(reason);
    this.#made.abort();
  }

  /** Before the first call, a signal ends the process at once. So does the same signal for a second time. */
  listenForSignals(): void {
    if (this.#listens) return;
    this.#listens = true;
    for (const signal of ["SIGINT", "SIGTERM"] as const) process.once(signal, () => this.make(signal));
  }
}

/** Resolves with the exit code: 0 if the agent stops in time, otherwise 1. */
async function stopOrTimeOut(stop: Promise<void>): Promise<number> {
  const timeout = new Promise<number>((resolve) => systemClock.after(STOP_TIMEOUT_MS, () => resolve(1), BACKGROUND));
  return Promise.race([stop.then(() => 0), timeout]);
}

/** Runs only after start-up, which creates little garbage. */
function tuneV8(): void {
  // The heap may double between two collections. By default V8 lets a heap of 60 MiB grow fourfold, with garbage.
  // With 10,000 jobs this saves 35 MiB, and costs one percent of the CPU time of registering them.
  setFlagsFromString("--heap-growing-percent=100");
  // After a burst of waiting requests, V8 would allocate some of each request's objects in the old generation. From
  // there they keep the rest of the request alive until a full collection.
  setFlagsFromString("--no-allocation-site-pretenuring");
  // Other versions may not know the remaining flags.
  if (!process.versions.v8.startsWith("14.")) return;
  // By default, once 64 MiB of buffers have been allocated, each further buffer makes V8 mark a part of the heap. Under
  // load, the whole heap is then marked in one iteration of the event loop.
  setFlagsFromString("--external-memory-accounted-in-global-limit");
  // A compiler thread frees its finished jobs only when no other job waits. Under the first load they would add up to
  // 60 MiB, which the allocator then keeps.
  setFlagsFromString("--no-maglev-destroy-on-background");
}
