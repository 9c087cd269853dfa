import type { Readable } from "node:stream";

import type { JsonResponse, JsonRequest, JsonTransport } from "@steppe/api";
import { errorMessage, type Logger, SteppeError } from "@steppe/shared";

import { errors } from "../errors/index.js";
import { inOrderFor } from "./server-order.js";

export interface PoolRequest {
  method: JsonRequest["method"];
  path: string;
  body?: unknown;
  timeoutMs: number;
  signal?: AbortSignal;
  nullIfMissing?: boolean;
  /** A 429 is thrown without trying other servers. In an overloaded cluster, moving would only add connections. */
  canWait?: boolean;
  /** Sends the request on behalf of a task instead of the node: the task's token, or "" for an anonymous request. */
  token?: string;
}

const PROBE_TIMEOUT_MS = 5_000;

/**
 * The servers that a node knows, with failover. Any server can handle any request of a node, so the pool stays with the
 * server that works and moves to the next one when it fails. Each node has its own order of servers, so that a fleet
 * spreads over all of them.
 */
export class ServerPool {
  readonly #agentHeaders: () => Readonly<Record<string, string>>;
  readonly #transport: JsonTransport;
  readonly #queries: JsonTransport;
  readonly #configured: () => readonly string[];
  readonly #favored: () => readonly string[];
  readonly #isEncrypted: (address: string) => boolean;
  readonly #secretId: string;
  readonly #logger: Logger;
  /** The addresses from the servers' responses. They take precedence over the configured ones, which are a fallback. */
  #announced: readonly string[] = [];
  #preferred: string | undefined;
  /** Servers whose last request failed. They are tried last, or every request would first wait for a dead server. */
  readonly #failed = new Set<string>();
  readonly #moveListeners: (() => void)[] = [];

  constructor(options: {
    transport: JsonTransport;
    /** A separate transport for the requests of tasks, whose blocking queries must not starve the node's heartbeats. */
    queries?: JsonTransport;
    /** HTTP addresses (`host:port`) from configuration or discovery. */
    configured: () => readonly string[];
    /** Addresses that go before the configured ones. */
    favored?: (() => readonly string[]) | undefined;
    isEncrypted?: (address: string) => boolean;
    secretId: string;
    agentHeaders?: () => Readonly<Record<string, string>>;
    logger: Logger;
  }) {
    this.#transport = options.transport;
    this.#queries = options.queries ?? options.transport;
    this.#configured = options.configured;
    this.#favored = options.favored ?? (() => []);
    this.#isEncrypted = options.isEncrypted ?? (() => false);
    this.#secretId = options.secretId;
    this.#agentHeaders = options.agentHeaders ?? (() => ({}));
    this.#logger = options.logger;
  }

  /** The headers of every request of this agent, including those that it makes for tasks. */
  get agentHeaders(): Readonly<Record<string, string>> {
    return this.#agentHeaders();
  }

  /** All servers in the order in which they are tried. */
  addresses(): string[] {
    const first = this.#preferred === undefined ? [] : [this.#preferred];
    const all = [...new Set([...first, ...this.#announced, ...this.#configuredInOrder()])];
    return [
      ...all.filter((address) => !this.#failed.has(address)),
      ...all.filter((address) => this.#failed.has(address)),
    ];
  }

  /** Records the servers' own list of addresses. An empty list is ignored. */
  announce(addresses: readonly string[] | null | undefined): void {
    if (addresses && addresses.length > 0) this.#announced = inOrderFor(this.#secretId, addresses);
    if (this.#preferred !== undefined && this.#announced.length > 0 && !this.#announced.includes(this.#preferred)) {
      // Drop a preferred server that has left. Keep a configured address, which may be another name for a listed
      // server.
      if (!this.#configuredInOrder().includes(this.#preferred)) this.#preferred = undefined;
    }
  }

  /** Adds a listener for when the pool leaves its server, so that blocking queries can move too. */
  onMove(listener: () => void): void {
    this.#moveListeners.push(listener);
  }

  /**
   * Moves to the first server in this node's order, if that responds and has a leader. Without this, a server that has
   * restarted would get no nodes back, and nodes that are configured with one address would all stay there.
   */
  async rebalance(signal: AbortSignal): Promise<void> {
    const [from, address] = [this.#preferred, this.#firstChoice()];
    if (from === undefined || address === undefined || address === from) return;
    // With TLS on the RPC port only, the announced addresses are not encrypted.
    if (this.#isEncrypted(from) && !this.#isEncrypted(address)) return;
    try {
      const probe = { method: "GET", path: "/v1/status/leader", timeoutMs: PROBE_TIMEOUT_MS, signal } as const;
      const { data: leader } = await this.#transport.request<string>({ ...probe, address, headers: this.agentHeaders });
      if (!leader) return;
    } catch (error) {
      return this.#logger.debug("a server does not answer", { address, error: errorMessage(error) });
    }
    this.#failed.delete(address);
    this.#moveTo(address);
  }

  /**
   * Tries one server after the other until one responds. A 4xx response is thrown without trying others. Requests must
   * be idempotent, because a lost response leads to a retry. @throws `noServers`, `noServerAnswers`
   */
  async request<T>(request: PoolRequest): Promise<JsonResponse<T>> {
    const { token, ...rest } = request;
    return await this.#withFailover(request, (address) =>
      token === undefined
        ? this.#transport.request<T>({ ...rest, address, headers: this.#proof() })
        : this.#queries.request<T>({
            ...rest,
            address,
            headers: token === "" ? this.agentHeaders : { ...this.agentHeaders, Authorization: `Bearer ${token}` },
          }),
    );
  }

  /** Like `request`, but returns the body as a stream. `timeoutMs` is an idle timeout. */
  async stream(request: Omit<PoolRequest, "body" | "token">): Promise<Readable> {
    return await this.#withFailover(request, (address) =>
      this.#queries.stream({ ...request, address, headers: this.#proof() }),
    );
  }

  #configuredInOrder(): string[] {
    return [this.#favored(), this.#configured()].flatMap((addresses) => inOrderFor(this.#secretId, addresses));
  }

  /** Several configured addresses are the operator's choice of routes. A single one is only a way to find servers. */
  #firstChoice(): string | undefined {
    const configured = this.#configuredInOrder();
    return this.#favored().length > 0 || configured.length > 1 || this.#announced.length < 2
      ? configured[0]
      : this.#announced[0];
  }

  #proof(): Record<string, string> {
    return { ...this.agentHeaders, "X-Steppe-Node-Secret": this.#secretId };
  }

  async #withFailover<T>(request: PoolRequest, send: (address: string) => Promise<T>): Promise<T> {
    const addresses = this.addresses();
    if (addresses.length === 0) throw errors.noServers();
    let last: unknown;
    for (const address of addresses) {
      try {
        const response = await send(address);
        this.#preferred ??= address;
        this.#failed.delete(address);
        return response;
      } catch (error) {
        // A task's request can fail for its own reasons, such as an unknown region, so no error status counts against
        // the server.
        const isFinal = request.token === undefined ? isRefusal(error) : isErrorResponse(error);
        if (request.canWait === true && hasStatus(error, TOO_MANY_REQUESTS)) throw error;
        // A server of another cluster counts as unreachable, and is the most useful reason to report.
        if (request.signal?.aborted || (isFinal && !hasStatus(error, MISDIRECTED))) throw error;
        if (!hasStatus(last, MISDIRECTED)) last = error;
        this.#fail(address, error);
      }
    }
    throw errors.noServerAnswers({ path: request.path, reason: errorMessage(last) }, last);
  }

  #fail(address: string, error: unknown): void {
    this.#logger.debug("a server does not answer", { address, error: errorMessage(error) });
    this.#failed.add(address);
    if (this.#preferred === address) this.#moveTo(undefined);
  }

  #moveTo(address: string | undefined): void {
    this.#preferred = address;
    for (const listener of this.#moveListeners) listener();
  }
}

const MISDIRECTED = 421;
const TOO_MANY_REQUESTS = 429;

/** Whether a request failed because the servers that responded belong to another cluster than the node's tasks. */
export const isFromAnotherCluster = (error: unknown): boolean =>
  error instanceof Error && hasStatus(error.cause, MISDIRECTED);

/** Whether a request failed because no server could serve it, or because the cluster is overloaded. */
export const isOutage = (error: unknown): boolean =>
  hasStatus(error, TOO_MANY_REQUESTS) || (error instanceof SteppeError && error.code === "noServerAnswers");

const isErrorResponse = (error: unknown): error is SteppeError =>
  error instanceof SteppeError && error.code === "unexpectedResponse";

/** Whether any other server would reject the request too. 408 and 429 are transient. */
function isRefusal(error: unknown): boolean {
  if (!isErrorResponse(error)) return false;
  return error.status >= 400 && error.status < 500 && error.status !== TOO_MANY_REQUESTS && error.status !== 408;
}

export function hasStatus(error: unknown, status: number): boolean {
  return isErrorResponse(error) && error.status === status;
}
