import type { Readable } from "node:stream";

import type { JsonResponse, JsonRequest, JsonTransport } from "@steppe/api";
import { errorMessage, type Logger, SteppeError } from "@steppe/shared";

import { errors } from "../errors/index.js";

export interface PoolRequest {
  method: JsonRequest["method"];
  path: string;
  body?: unknown;
  timeoutMs: number;
  signal?: AbortSignal;
  nullIfMissing?: boolean;
  /** Sends the request on behalf of a task instead of the node: the task's token, or "" for an anonymous request. */
  token?: string;
}

/**
 * The servers that a node knows, with failover. Any server can handle any request of a node, so the pool stays with the
 * server that works and moves to the next one when it fails.
 */
export class ServerPool {
  readonly #agentHeaders: () => Readonly<Record<string, string>>;
  readonly #transport: JsonTransport;
  readonly #queries: JsonTransport;
  readonly #configured: () => readonly string[];
  readonly #secretId: string;
  readonly #logger: Logger;
  /** The addresses from the servers' responses. They take precedence over the configured ones, which are a fallback. */
  #announced: readonly string[] = [];
  #preferred: string | undefined;
  /** Servers whose last request failed. They are tried last, or every request would first wait for a dead server. */
  readonly #failed = new Set<string>();
  #failureListeners: (() => void)[] = [];

  constructor(options: {
    transport: JsonTransport;
    /** A separate transport for the requests of tasks, whose blocking queries must not starve the node's heartbeats. */
    queries?: JsonTransport;
    /** HTTP addresses (`host:port`) from configuration or discovery, in order of preference. */
    configured: () => readonly string[];
    secretId: string;
    agentHeaders?: () => Readonly<Record<string, string>>;
    logger: Logger;
  }) {
    this.#transport = options.transport;
    this.#queries = options.queries ?? options.transport;
    this.#configured = options.configured;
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
    const all = [...new Set([...first, ...this.#announced, ...this.#configured()])];
    return [
      ...all.filter((address) => !this.#failed.has(address)),
      ...all.filter((address) => this.#failed.has(address)),
    ];
  }

  /** Records the servers' own list of addresses. An empty list is ignored. */
  announce(addresses: readonly string[] | null | undefined): void {
    if (addresses && addresses.length > 0) this.#announced = [...addresses];
    if (this.#preferred !== undefined && this.#announced.length > 0 && !this.#announced.includes(this.#preferred)) {
      // Drop a preferred server that has left. Keep a configured address, which may be another name for a listed
      // server.
      if (!this.#configured().includes(this.#preferred)) this.#preferred = undefined;
    }
  }

  /** Adds a listener for the failure of the preferred server, so that blocking queries can move to another one. */
  onFailure(listener: () => void): void {
    this.#failureListeners.push(listener);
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
        this.#preferred = address;
        this.#failed.delete(address);
        return response;
      } catch (error) {
        // A task's request can fail for its own reasons, such as an unknown region, so no error status counts against
        // the server.
        const isFinal = request.token === undefined ? isRefusal(error) : isErrorResponse(error);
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
    if (this.#preferred !== address) return;
    this.#preferred = undefined;
    for (const listener of this.#failureListeners) listener();
  }
}

const MISDIRECTED = 421;

/** Whether a request failed because the servers that responded belong to another cluster than the node's tasks. */
export const isFromAnotherCluster = (error: unknown): boolean =>
  error instanceof Error && hasStatus(error.cause, MISDIRECTED);

const isErrorResponse = (error: unknown): error is SteppeError =>
  error instanceof SteppeError && error.code === "unexpectedResponse";

/** Whether any other server would reject the request too. 408 and 429 are transient. */
function isRefusal(error: unknown): boolean {
  if (!isErrorResponse(error)) return false;
  return error.status >= 400 && error.status < 500 && error.status !== 429 && error.status !== 408;
}

export function hasStatus(error: unknown, status: number): boolean {
  return isErrorResponse(error) && error.status === status;
}
