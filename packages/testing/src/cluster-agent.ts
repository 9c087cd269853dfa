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

/** The next heartbeat is sent before this share of the time that the servers gave the node. */
const HEARTBEAT_SHARE_MAX = 0.5;
/** Timers of the real clock are late now and then. */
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
  /** `http://127.0.0.1:PORT`, also while it is stopped: it comes back with the same. */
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

  /** What made the agent give up, if anything did. */
  get failure(): Error | undefined {
    return this.#failure;
  }

  /** The HTTP API, asked at this agent; with the management token where ACLs are on. */
  get api(): ApiClient {
    return new ApiClient({ address: this.address, token: this.#parts.token() });
  }

  /** The HTTP API, for `app.use(...)` of an Express app. It passes all requests on while the agent is stopped. */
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

  /** Starts it (again), with what it has on disk. */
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
   * Stops it as a machine stops that is switched off: what it has on disk stays. A server hands leadership over first. A node's tasks go on
   * without it, and the servers notice when its heartbeats are missing: `clock.advance("2m")`.
   */
  async stop(): Promise<void> {
    await this.#stop({ leave: false, killTasks: false });
  }

  /** @internal Resolves when a node agent has been registered. */
  get ready(): Promise<void> {
    return this.#running?.ready ?? Promise.resolve();
  }

  /** @internal It should have sent a heartbeat, and no server has answered yet. */
  get overdue(): boolean {
    const stats = this.#running?.clientStats();
    if (stats?.lastContactMs === undefined) return false;
    return stats.lastContactMs > HEARTBEAT_SHARE_MAX * stats.heartbeatTtlMs + HEARTBEAT_SLACK_MS;
  }

  /** @internal Stops it with its tasks, also those that an earlier `stop` left running. */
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
