import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setFlagsFromString } from "node:v8";

import { errorMessage, onBackgroundError, systemClock } from "@steppe/shared";

import { type RunningAgent, startAgent } from "./agent.js";
import {
  type ConfigurationFile,
  configurationWarnings,
  loadConfiguration,
  mergeConfiguration,
  openDoors,
  resolveConfiguration,
} from "./configuration/index.js";
import { findFault } from "./health-check.js";
import { backgroundErrorHandler } from "./logging/background-errors.js";
import { createLogger } from "./logging/logger.js";
import { ServiceManager } from "./service-manager.js";

export interface AgentArguments {
  /** Server and client in one process, with state that is gone at the end. */
  readonly dev: boolean;
  /** Configuration files and directories, later ones above earlier ones. */
  readonly paths: readonly string[];
  /** What the command line says, above all files. */
  readonly flags: readonly ConfigurationFile[];
}

/** How long a clean stop may take before the process ends all the same. */
const STOP_TIMEOUT_MS = 10_000;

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
    for (const warning of [...configurationWarnings(file), openDoors(configuration) ?? []].flat()) logger.warn(warning);
    let fatal: ((code: number) => void) | undefined;
    const failed = new Promise<number>((resolve) => (fatal = resolve));
    const onFatal = (error: Error): void => {
      logger.error(error.message);
      fatal?.(1);
    };
    onBackgroundError(backgroundErrorHandler(logger, systemClock, onFatal));
    const address = `${configuration.tls?.http === true ? "https" : "http"}://${configuration.advertise.http}`;
    const reload = async (): Promise<void> => {
      serviceManager.reloading();
      try {
        await agent.reload(resolveConfiguration(readFiles(), mode));
      } finally {
        serviceManager.ready(`listens on ${address}`);
      }
    };
    let leave = (): void => undefined;
    const askedToLeave = new Promise<"leave">((resolve) => (leave = () => resolve("leave")));
    const agent = await startAgent(configuration, {
      logger,
      onFatal,
      requestReload: reload,
      requestLeave: () => leave(),
    });
    const onHangUp = (): void =>
      void reload().catch((error: unknown) => logger.error(`Nothing was reloaded: ${errorMessage(error)}`));
    process.on("SIGHUP", onHangUp);
    process.on("SIGUSR1", () => void printMetrics(agent));
    boundHeapGrowth();
    logger.info(`Steppe agent ${configuration.name} (${agent.roles.join(" and ")}) listens on ${address}`);
    serviceManager.ready(`listens on ${address}`);
    const stopped = Promise.race([untilSignal(), askedToLeave]).then(async (reason) => {
      logger.info(`${reason}: stopping`);
      serviceManager.stopping();
      const { leaveOnInterrupt, leaveOnTerminate } = configuration;
      const leaves = { leave: true, SIGINT: leaveOnInterrupt, SIGTERM: leaveOnTerminate }[reason];
      if (leaves) await agent.drain();
      return stopWithin(agent, leaves);
    });
    return await Promise.race([stopped, failed]);
  } finally {
    if (temporary !== undefined) rmSync(temporary, { recursive: true, force: true });
  }
}

/** Asks the agent that runs with these arguments how it is; resolves with the exit code of that question. */
export async function checkAgentProcess({ dev, paths, flags }: AgentArguments): Promise<number> {
  const file = [...paths.map(loadConfiguration), ...flags].reduce(mergeConfiguration, {});
  const fault = await findFault(resolveConfiguration(file, { dev, ...(dev && { dataDir: tmpdir() }) }));
  if (fault !== undefined) process.stderr.write(`steppe: ${fault}\n`);
  return fault === undefined ? 0 : 1;
}

/** What administrators of Nomad's and Consul's agents send SIGUSR1 for. */
async function printMetrics(agent: RunningAgent): Promise<void> {
  process.stderr.write(await agent.metrics());
}

function untilSignal(): Promise<"SIGINT" | "SIGTERM"> {
  return new Promise((resolve) => {
    for (const signal of ["SIGINT", "SIGTERM"] as const) process.once(signal, resolve);
  });
}

async function stopWithin(agent: RunningAgent, leave: boolean): Promise<number> {
  const timeout = new Promise<number>((resolve) => setTimeout(() => resolve(1), STOP_TIMEOUT_MS).unref());
  return Promise.race([agent.stop({ leave }).then(() => 0), timeout]);
}

/**
 * The heap at most doubles between two collections. Left to itself, V8 lets one of 60 MiB grow fourfold, most of it garbage: with 10,000 jobs
 * that is 35 MiB, for one percent of the CPU time of registering them. Only now, since a start makes no garbage to speak of.
 */
function boundHeapGrowth(): void {
  setFlagsFromString("--heap-growing-percent=100");
}
