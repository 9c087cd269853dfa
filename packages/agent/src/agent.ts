import { type Clock, must, systemClock, systemRandom } from "@steppe/shared";
import { createClient, type Client, type ClientOptions, type ClientStats } from "@steppe/client";
import { CONSUL_API_VERSION } from "@steppe/consul";
import { AuditLog, type Middleware } from "@steppe/pipeline";
import { lockFileOf, openDataDirectory } from "@steppe/storage";
import type { Logger } from "winston";

import { overdueCertificateMs } from "./apis/certificate-metric.js";
import { withAdvertisedAddress } from "./advertised-address.js";
import { makeListener, openTls, watchCertificate } from "./apis/listener.js";
import { NodeDiscovery } from "./discovery/discovery.js";
import { externalConsul } from "./configuration/external-consul.js";
import { awaitingRestart, type Configuration, renderAddressExpression } from "./configuration/index.js";
import { agentListeners } from "./configuration/listeners.js";
import { CertificateRenewal } from "./machines/certificate-renewal.js";
import { ClientGateway } from "./node/client-gateway.js";
import type { AgentParts, StopOptions } from "./parts.js";
import { startServerIfRoom, startServerWhenRoom, type WaitOptions } from "./server/full-disk.js";
import { keepLogHeadroom } from "./server/log-headroom.js";
import { type RunningServer, startServer } from "./server/server.js";
import { NOMAD_VERSION, revision, version } from "./version.js";

/** An agent that has been started. */
export interface RunningAgent {
  readonly roles: readonly ("server" | "client")[];
  /** The `host:port` that it advertises for its HTTP API. */
  readonly httpAddress: string;
  /** Nomad's API of this agent, to mount in an Express app. The agent's own port stays open: other agents use it. */
  readonly middleware: Middleware;
  /** Resolves when the client, if there is one, is registered and ready. */
  readonly ready: Promise<void>;
  /**
   * Applies the settings that can change at runtime: certificates and log level. If it rejects, nothing has changed.
   */
  reload(configuration: Configuration): Promise<void>;
  /** The node agent's statistics, if this agent runs one. */
  clientStats(): ClientStats | undefined;
  /** The metrics of `/v1/metrics`, in Prometheus' text format. */
  metrics(): Promise<Buffer>;
  /**
   * Migrates the node's allocations, if the configuration enables that. Call it before `stop` when leaving the cluster.
   */
  drain(): Promise<void>;
  /** Call it before `stop` if the machine shuts down. The tasks stop, and start again after the boot. */
  interruptTasks(): Promise<void>;
  /** Whether some allocation of the node has not ended. After `stop`, its tasks may run on. */
  hasTasks(): boolean;
  stop(options: StopOptions): Promise<void>;
}

interface IsolatedNode extends Pick<RunningAgent, "interruptTasks"> {
  stop(): Promise<void>;
}

export interface AgentOptions extends WaitOptions {
  readonly logger: Logger;
  /** Called on a fatal error (a disk error, a broken invariant). The process should exit. */
  readonly onFatal: (error: Error) => void;
  /** Reads the configuration files again and calls `RunningAgent.reload`. Without it, reload requests are ignored. */
  readonly requestReload?: () => Promise<void>;
  /** Calls `RunningAgent.stop` with `leave` and exits the process. Without it, requests to leave are ignored. */
  readonly requestLeave?: () => void;
  /** Called when the agent learns that `steppe cluster remove` has removed its machine. It should be stopped. */
  readonly onRemoved?: () => void;
  /** The clock for deadlines, delays and timestamps. Default: the system's. Tests can pass their own. */
  readonly clock?: Clock;
}

/**
 * Starts the data directory, the server and the node agent, in that order. With a full disk the node agent comes before
 * the server, because it can make room. On failure, it stops what it has started.
 */
export async function startAgent(resolved: Configuration, options: AgentOptions): Promise<RunningAgent> {
  const parts = await openParts(resolved, options);
  const { configuration, directory, audit, tls, renewal, logger } = parts;
  const endsTasks = configuration.devMode || configuration.settings.client.stop_tasks_on_shutdown;
  const stops: ((options: StopOptions) => Promise<void>)[] = [() => directory.close(), async () => audit?.close()];
  if (renewal !== undefined) {
    renewal.start();
    stops.push(() => renewal.stop());
  } else if (tls !== undefined) {
    const watch = watchCertificate(tls, systemClock, logger);
    stops.push(() => Promise.resolve(watch.clear()));
  }
  const stop: RunningAgent["stop"] = async (options) => {
    for (const stopPart of stops.splice(0).reverse()) await stopPart(options);
  };
  try {
    let server: RunningServer | undefined;
    let client: Client | undefined;
    let gateway: ClientGateway | undefined;
    // The server stops after the node agent, whichever has started first.
    stops.push(async (options) => await server?.stop(options));
    if (configuration.server !== undefined)
      server = await (configuration.client ? startServerIfRoom : startServer)(parts, () => client);
    if (configuration.client !== undefined) {
      const discovery = new NodeDiscovery(parts, configuration.client.discovery);
      stops.push(() => discovery.stop());
      client = createClient({
        ...clientOptions(parts),
        ...serversOf(parts, discovery),
        onReconnect: () => gateway?.resume(),
      });
      renewal?.attachClient(client);
      if (configuration.server === undefined) {
        gateway = await ClientGateway.start(parts, client);
        stops.push(() => must(gateway, "it has just been started").stop());
      }
      await client.start();
      await gateway?.startConsulApi();
      stops.push(({ killTasks = endsTasks }) =>
        must(client, "it has just been started").stop({ leaveTasksRunning: !killTasks }),
      );
      if (configuration.server !== undefined) {
        server ??= await startServerWhenRoom(parts, client, options);
        if (server) stops.push(keepLogHeadroom(parts, server.context));
      }
    }
    return {
      roles: (["server", "client"] as const).filter((role) => configuration[role] !== undefined),
      httpAddress: configuration.advertise.http,
      get middleware() {
        return must(server ?? gateway, "one of both has been started").middleware;
      },
      ready: client?.ready ?? Promise.resolve(),
      metrics: () => must(server?.context.metrics ?? gateway?.metrics, "one of both has been started").prometheus(),
      clientStats: () => (client?.started === true ? client.stats() : undefined),
      drain: () => client?.drain() ?? Promise.resolve(),
      interruptTasks: async () =>
        void (await Promise.all([client?.announceShutdown(), endsTasks || client?.interruptTasks()])),
      hasTasks: () => [...(client?.allocations() ?? [])].some(({ terminal }) => !terminal),
      stop,
      reload: (changed) => reload(parts, changed),
    };
  } catch (error) {
    await stop({ leave: false });
    throw error;
  }
}

/**
 * Starts only the node agent, which has no listener and knows no server. It takes over the tasks of an earlier agent,
 * and gets no new ones.
 */
export async function startIsolatedNode(resolved: Configuration, options: AgentOptions): Promise<IsolatedNode> {
  // Certificates or an audit log that cannot be opened may be the reason why no agent runs.
  const parts = await openParts({ ...resolved, tls: undefined, audit: undefined }, options);
  const client = createClient({ ...clientOptions(parts), servers: () => [] });
  await client.start();
  return {
    interruptTasks: () => client.interruptTasks(),
    stop: () => client.stop({ leaveTasksRunning: true }).then(() => parts.directory.close()),
  };
}

/** Locks the data directory, and opens what the server and the node agent share. */
async function openParts(resolved: Configuration, options: AgentOptions): Promise<AgentParts> {
  const { logger, onFatal, onRemoved = () => undefined, clock = systemClock } = options;
  const tls = openTls(resolved, systemClock);
  const directory = await openDataDirectory(resolved.dataDir);
  const lockedAtMs = systemClock.monotonicMs();
  try {
    const configuration = await withAdvertisedAddress(resolved, { clock: systemClock, logger });
    const sources = { configuration, clock: systemClock, random: systemRandom, logger, onRemoved };
    return {
      configuration,
      renewal: tls?.settings.managed === true ? await CertificateRenewal.open({ ...sources, tls }) : undefined,
      listener: makeListener(configuration, systemClock, tls),
      audit: await openAudit(configuration, logger),
      logger,
      clock,
      wireClock: systemClock,
      random: systemRandom,
      directory,
      lockedAtMs,
      tls,
      onFatal,
      chosenServers: { current: [] },
      reload: options.requestReload ?? (() => Promise.resolve()),
      leave: options.requestLeave ?? (() => undefined),
    };
  } catch (error) {
    await directory.close();
    throw error;
  }
}

function reload({ configuration, tls, logger }: AgentParts, changed: Configuration): Promise<void> {
  if (changed.tls !== undefined) tls?.reload(changed.tls);
  if (tls !== undefined && tls.settings.managed !== true)
    logger.info(`The certificate was read again; it is valid until ${tls.validUntil}`);
  logger.level = changed.logLevel === "OFF" ? "error" : changed.logLevel.toLowerCase();
  logger.info(`The configuration was read again; the log level is ${changed.logLevel}`);
  const pending = awaitingRestart(configuration.file, changed.file);
  if (pending.length > 0) logger.warn(`These changes take effect only after a restart: ${pending.join(", ")}`);
  return Promise.resolve();
}

async function openAudit({ audit, advertise }: Configuration, logger: Logger): Promise<AuditLog | undefined> {
  if (audit === undefined) return undefined;
  const sources = { clock: systemClock, random: systemRandom, logger };
  return AuditLog.open({ settings: audit, nodeAddress: advertise.http, ...sources });
}

function serversOf(
  { configuration, chosenServers, renewal }: AgentParts,
  discovery: NodeDiscovery,
): Pick<ClientOptions, "servers" | "onServersUnreachable" | "preferredServers"> {
  const client = must(configuration.client, "the caller has checked");
  // A server in the same process comes first, whatever the configuration lists.
  const own = configuration.server === undefined ? [] : [configuration.advertise.http];
  return {
    servers: () => [...chosenServers.current, ...client.servers, ...discovery.servers, ...(renewal?.servers ?? [])],
    onServersUnreachable: () => discovery.refresh(),
    preferredServers: () => (own.length > 0 ? own : chosenServers.current),
  };
}

function clientOptions(parts: AgentParts): Omit<ClientOptions, "servers"> {
  const { configuration, logger, clock, random, tls, renewal } = parts;
  const client = must(configuration.client, "the caller has checked");
  return {
    config: {
      ...client.file,
      plugin: client.plugin,
      options: { ...client.options },
      meta: { ...client.meta },
      vault: configuration.settings.vault,
    },
    dataDir: configuration.dataDir,
    lockFile: lockFileOf(configuration.dataDir),
    clock,
    random,
    logger,
    nodeName: configuration.name,
    region: configuration.region,
    datacenter: configuration.datacenter,
    httpAdvertiseAddress: configuration.advertise.http,
    listeners: agentListeners(configuration),
    hasServer: configuration.server !== undefined,
    devMode: configuration.devMode,
    sockaddr: renderAddressExpression,
    ...(tls && { tls: (address) => tls.optionsFor(address, { role: "server", region: configuration.region }) }),
    ...(tls && { portableTls: () => tls.portable(configuration.region) }),
    consul: externalConsul(configuration.file),
    catalogDns: configuration.consulApi?.dns,
    overdueCertificateMs: () => overdueCertificateMs({ tls, renewal }),
    tlsEnabled: tls?.settings.http === true,
    // Report a Consul version, so that jobs with Consul services can be placed here. The servers provide the catalog.
    versions: { nomad: NOMAD_VERSION, consul: CONSUL_API_VERSION, steppe: version() },
    revision: revision(),
  };
}
