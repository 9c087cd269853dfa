import {
  type Configuration,
  type ConfigurationFile,
  createLogger,
  resolveConfiguration,
  type RunningAgent,
  startAgent,
  type StopOptions,
} from "@steppe/agent";
import { ApiClient } from "@steppe/api/client";
import type { Clock } from "@steppe/shared";

/** A node sends its next heartbeat within this fraction of its heartbeat TTL. */
const HEARTBEAT_SHARE_MAX = 0.5;
/** Allows for real timers that fire late. */
const HEARTBEAT_SLACK_MS = 50;

export interface AgentParts {
  readonly name: string;
  readonly file: ConfigurationFile;
  readonly clock: Clock;
  readonly token: () => string | undefined;
}

/** A server or a node agent of the cluster. */
export class ClusterAgent {
  readonly name: string;
  /** `http://127.0.0.1:PORT`. It stays the same across `stop` and `start`. */
  readonly address: string;
  /** `HOST:PORT` of a server, as /v1/status/leader names it. */
  readonly rpcAddress: string;
  readonly #parts: AgentParts;
  #running: RunningAgent | undefined;
  #configuration: Configuration | undefined;
  #hasRun = false;
  #failure: Error | undefined;

  /** @internal Made by `createCluster`. */
  constructor(parts: AgentParts) {
    this.#parts = parts;
    this.name = parts.name;
    this.address = `http://127.0.0.1:${parts.file.ports?.http}`;
    this.rpcAddress = `127.0.0.1:${parts.file.ports?.rpc}`;
  }

  get running(): boolean {
    return this.#running !== undefined;
  }

  /** The fatal error that stopped the agent, if any. */
  get failure(): Error | undefined {
    return this.#failure;
  }

  /** A client for this agent's HTTP API. With ACLs it uses the management token. */
  get api(): ApiClient {
    return new ApiClient({ address: this.address, token: this.#parts.token() });
  }

  /** The HTTP API as middleware for an Express app. While the agent is stopped, it calls `next` for every request. */
  readonly middleware: RunningAgent["middleware"] = (request, response, next) => {
    if (this.#running === undefined) next();
    else this.#running.middleware(request, response, next);
  };

  /** `http://127.0.0.1:PORT` of the Controller API; undefined where `controller_api` is not enabled. */
  get controllerAddress(): string | undefined {
    return addressOf(this.#configuration?.controllerApi);
  }

  /** `http://127.0.0.1:PORT` of the Consul-compatible API; undefined where `consul_api` is not enabled. */
  get consulAddress(): string | undefined {
    return addressOf(this.#configuration?.consulApi);
  }

  /** Starts the agent, or restarts it from its data directory. */
  async start(): Promise<void> {
    if (this.#running !== undefined) return;
    this.#failure = undefined;
    const configuration = resolveConfiguration(this.#parts.file, { dev: false });
    this.#configuration = configuration;
    const logger = createLogger(configuration);
    const onFatal = (error: Error): void => {
      this.#failure = error;
      logger.error(error.message);
    };
    this.#running = await startAgent(configuration, { logger, onFatal, clock: this.#parts.clock });
    this.#hasRun = true;
  }

  /**
   * Stops the agent cleanly and keeps its data. A leader transfers leadership first. A node's tasks keep running, and
   * the servers mark the node down once it has missed its heartbeats: `clock.advance("2m")`.
   */
  async stop(): Promise<void> {
    await this.#stop({ leave: false, killTasks: false });
  }

  /** @internal Resolves when a node agent has been registered. */
  get ready(): Promise<void> {
    return this.#running?.ready ?? Promise.resolve();
  }

  /** @internal Whether a heartbeat is due and no server has acknowledged it yet. */
  get overdue(): boolean {
    const stats = this.#running?.clientStats();
    if (stats?.lastContactMs === undefined) return false;
    return stats.lastContactMs > HEARTBEAT_SHARE_MAX * stats.heartbeatTtlMs + HEARTBEAT_SLACK_MS;
  }

  /** @internal Stops the agent and its tasks, including those that an earlier `stop` left running. */
  async end(): Promise<void> {
    if (!this.running && this.#hasRun && this.#parts.file.client?.enabled === true) await this.start();
    await this.#stop({ leave: false, killTasks: true, handOver: false });
  }

  async #stop(options: StopOptions): Promise<void> {
    const running = this.#running;
    this.#running = undefined;
    await running?.stop(options);
  }
}

const addressOf = (listener: { readonly host: string; readonly port: number } | undefined): string | undefined =>
  listener && `http://${listener.host}:${listener.port}`;
