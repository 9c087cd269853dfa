import { setMaxListeners } from "node:events";
import type { Readable } from "node:stream";

import type { JsonResponse, JsonRequest, JsonTransport, ResponseStream } from "@steppe/api";
import {
  BACKGROUND,
  type Clock,
  errorMessage,
  inBackground,
  type Logger,
  pause,
  type Random,
  SteppeError,
  systemClock,
} from "@steppe/shared";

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
  /**
   * Marks a heartbeat. The pool settles on the server that responds to it. Each time `slowAfterMs` passes without a
   * response, the pool checks whether the server has gone silent.
   */
  heartbeat?: { readonly slowAfterMs: number; readonly onAttempt?: (() => void) | undefined };
  /** Sends the request on behalf of a task instead of the node: the task's token, or "" for an anonymous request. */
  token?: string;
}

/** A request that waits for a server's response. */
interface Pending {
  readonly address: string;
  /** Called when the pool settles on another server. `isSilent`: no response is to be expected from it. */
  readonly onLeave: (isSilent: boolean) => void;
}

const MOVED = "moved";
const PROBE_TIMEOUT_MS = 5_000;
/** A server counts as silent if it has not responded to a probe this long after another one has. */
const PROBE_LEAD_MS = 1_000;

/**
 * The servers that a node knows, with failover. Any server can handle any request of a node, so the pool stays with the
 * server that works and moves to the next one when it fails. Each node has its own order of servers, so that a fleet
 * spreads over all of them. Pending requests move with the heartbeat, because a blocking query cannot tell a silent
 * server from one that has nothing to report.
 */
export class ServerPool {
  readonly #agentHeaders: () => Readonly<Record<string, string>>;
  readonly #transport: JsonTransport;
  readonly #queries: JsonTransport;
  readonly #configured: () => readonly string[];
  readonly #favored: () => readonly string[];
  readonly #isEncrypted: (address: string) => boolean;
  readonly #secretId: string;
  readonly #clock: Clock;
  readonly #logger: Logger;
  /** The addresses from the servers' responses. They take precedence over the configured ones, which are a fallback. */
  #announced: readonly string[] = [];
  #preferred: string | undefined;
  /** Servers whose last request failed. They are tried last, or every request would first wait for a dead server. */
  readonly #failed = new Set<string>();
  /** Those of them that have let a request time out, or that the other servers no longer list. */
  readonly #silent = new Set<string>();
  readonly #pending = new Set<Pending>();
  readonly #moveDelayMs: () => number;
  readonly #onUnreachable: (() => void) | undefined;

  constructor(options: {
    transport: JsonTransport;
    /** A separate transport for the requests of tasks, whose blocking queries must not starve the node's heartbeats. */
    queries?: JsonTransport;
    /** HTTP addresses (`host:port`) from configuration or discovery. */
    configured: () => readonly string[];
    /** Addresses that go before the configured ones. */
    favored?: (() => readonly string[]) | undefined;
    /** Called when a request has found no server that answers. */
    onUnreachable?: (() => void) | undefined;
    isEncrypted?: (address: string) => boolean;
    secretId: string;
    agentHeaders?: () => Readonly<Record<string, string>>;
    /** How long a request waits before it follows the pool to another server. None by default. */
    moveDelayMs?: () => number;
    /** For the waits on the network, like those of the transport. The system's by default. */
    clock?: Clock | undefined;
    logger: Logger;
  }) {
    this.#transport = options.transport;
    this.#queries = options.queries ?? options.transport;
    this.#configured = options.configured;
    this.#favored = options.favored ?? (() => []);
    this.#isEncrypted = options.isEncrypted ?? (() => false);
    this.#secretId = options.secretId;
    this.#agentHeaders = options.agentHeaders ?? (() => ({}));
    this.#moveDelayMs = options.moveDelayMs ?? (() => 0);
    this.#onUnreachable = options.onUnreachable;
    this.#clock = options.clock ?? systemClock;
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

  /** The servers for a request that does not go through the pool, in order. It should avoid the `failed` ones. */
  servers(): { address: string; failed: boolean }[] {
    const addresses = this.addresses();
    const hasChoice = addresses.some((address) => !this.#silent.has(address));
    const all = new Set(hasChoice ? [...addresses, ...this.#silent] : addresses);
    return [...all].map((address) => ({ address, failed: hasChoice && this.#silent.has(address) }));
  }

  /** Records the servers' own list of addresses. An empty list is ignored. */
  announce(addresses: readonly string[] | null | undefined): void {
    if (!addresses || addresses.length === 0) return;
    const before = this.#announced;
    this.#announced = inOrderFor(this.#secretId, addresses);
    for (const address of addresses) if (!before.includes(address)) this.#silent.delete(address);
    for (const address of before)
      if (!addresses.includes(address)) this.#fail(address, "the other servers no longer list it", true);
    // A configured address may be another name for a listed server.
    if (![...addresses, ...this.#configuredInOrder()].includes(this.#preferred ?? "")) this.#preferred = undefined;
  }

  /** Calls `onSilent` if the server goes silent. Returns a function that ends the watch. */
  watch(address: string, onSilent: () => void): () => void {
    const pending: Pending = { address, onLeave: (isSilent) => isSilent && onSilent() };
    this.#pending.add(pending);
    return () => this.#pending.delete(pending);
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
    if (!(await this.#hasLeader(address, signal))) return;
    this.#succeed(address);
    this.#settleOn(address);
  }

  /**
   * Tries one server after the other until one responds. A 4xx response is thrown without trying others. Requests must
   * be idempotent, because a lost response leads to a retry. @throws `noServers`, `noServerAnswers`
   */
  async request<T>(request: PoolRequest): Promise<JsonResponse<T>> {
    const { token, ...rest } = request;
    return await this.#withFailover(request, (address, signal) =>
      token === undefined
        ? this.#transport.request<T>({ ...rest, address, signal, headers: this.#proof() })
        : this.#queries.request<T>({
            ...rest,
            address,
            signal,
            headers: token === "" ? this.agentHeaders : { ...this.agentHeaders, Authorization: `Bearer ${token}` },
          }),
    );
  }

  /** Like `request`, but returns the body as a stream. `timeoutMs` is an idle timeout, and it never moves. */
  async stream(request: Omit<PoolRequest, "body" | "token">): Promise<Readable> {
    return await this.#withFailover(request, (address) =>
      this.#queries.stream({ ...request, address, headers: this.#proof() }),
    );
  }

  /** One attempt at one server, which ends if that goes silent. A failure does not count against the server. */
  async streamFrom(request: JsonRequest & { signal: AbortSignal }): Promise<ResponseStream> {
    const silent = new AbortController();
    const endWatch = this.watch(request.address, () => silent.abort());
    const signal = AbortSignal.any([request.signal, silent.signal]);
    try {
      const body = await this.#queries.stream({
        ...request,
        signal,
        headers: { ...request.headers, ...this.#proof() },
      });
      return body.once("close", endWatch);
    } catch (error) {
      endWatch();
      throw error;
    }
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

  async #withFailover<T>(request: PoolRequest, send: Send<T>): Promise<T> {
    const tried = new Set<string>();
    const next = (): string | undefined => this.addresses().find((address) => !tried.has(address));
    let last: unknown;
    for (let address = next(); address !== undefined; address = next()) {
      tried.add(address);
      const attempt = new AbortController();
      request.heartbeat?.onAttempt?.();
      try {
        const response = await this.#attempt(request, address, attempt, send);
        this.#preferred ??= address;
        this.#succeed(address);
        if (request.heartbeat !== undefined) this.#settleOn(address);
        return response;
      } catch (error) {
        // A task's request can fail for its own reasons, such as an unknown region, so no error status counts against
        // the server.
        const isFinal = request.token === undefined ? isRefusal(error) : isErrorResponse(error);
        if (request.canWait === true && hasStatus(error, TOO_MANY_REQUESTS)) throw error;
        // A server of another cluster counts as unreachable, and is the most useful reason to report.
        if (request.signal?.aborted || (isFinal && !hasStatus(error, MISDIRECTED))) throw error;
        if (!hasStatus(last, MISDIRECTED)) last = error;
        if (attempt.signal.reason === MOVED) {
          await pause(this.#clock, this.#moveDelayMs(), request.signal ?? new AbortController().signal);
          tried.clear();
        } else this.#fail(address, errorMessage(error), error instanceof SteppeError && error.code === "timedOut");
      }
    }
    this.#onUnreachable?.();
    if (tried.size === 0) throw errors.noServers();
    throw errors.noServerAnswers({ path: request.path, reason: errorMessage(last) }, last);
  }

  /** Sends a request to one server, and aborts it with `MOVED` if the pool settles on another. */
  async #attempt<T>(request: PoolRequest, address: string, attempt: AbortController, send: Send<T>): Promise<T> {
    const { method, signal, heartbeat } = request;
    const abort = (): void => attempt.abort();
    // A write that is repeated while a working server still handles the first could be overtaken by it.
    const pending: Pending = { address, onLeave: (isSilent) => (isSilent || method === "GET") && attempt.abort(MOVED) };
    if (signal?.aborted) abort();
    signal?.addEventListener("abort", abort);
    this.#pending.add(pending);
    // The probes of silent servers overlap, and each listens to the signal.
    if (heartbeat) setMaxListeners(0, attempt.signal);
    let hasProbed = false;
    const check = (): void => {
      hasProbed = true;
      inBackground(this.#leaveIfSilent(address, attempt.signal));
    };
    const timer = heartbeat && this.#clock.every(heartbeat.slowAfterMs, check, BACKGROUND);
    try {
      return await send(address, attempt.signal);
    } finally {
      this.#pending.delete(pending);
      signal?.removeEventListener("abort", abort);
      timer?.clear();
      // Ends the probes. Aborting is slow, so a request without any skips it.
      if (hasProbed) abort();
    }
  }

  /** A slow response may be due to an election. The server is at fault only if another one does better. */
  async #leaveIfSilent(address: string, signal: AbortSignal): Promise<void> {
    const own = this.#hasLeader(address, signal);
    const probes = this.addresses()
      .filter((other) => other !== address)
      .map(async (other) => ((await this.#hasLeader(other, signal)) ? other : Promise.reject(new Error(other))));
    const better = await Promise.any(probes).catch(() => undefined);
    if (better === undefined) return;
    const isWell = await Promise.race([own, pause(this.#clock, PROBE_LEAD_MS, signal)]);
    if (isWell === true || signal.aborted) return;
    this.#succeed(better);
    this.#fail(address, `it is silent or has no leader, unlike ${better}`, true);
    this.#settleOn(better);
  }

  /** Makes a server that has just responded the preferred one, and moves the pending requests there. */
  #settleOn(address: string): void {
    this.#preferred = address;
    for (const pending of this.#pending)
      if (pending.address !== address) pending.onLeave(this.#silent.has(pending.address));
  }

  async #hasLeader(address: string, signal: AbortSignal): Promise<boolean> {
    try {
      const probe = { method: "GET", path: "/v1/status/leader", timeoutMs: PROBE_TIMEOUT_MS, signal } as const;
      return Boolean((await this.#transport.request<string>({ ...probe, address, headers: this.agentHeaders })).data);
    } catch (error) {
      this.#logger.debug("a server does not answer", { address, error: errorMessage(error) });
      return false;
    }
  }

  #succeed(address: string): void {
    this.#failed.delete(address);
    this.#silent.delete(address);
  }

  #fail(address: string, reason: string, isSilent: boolean): void {
    this.#logger.debug("a server does not answer", { address, error: reason });
    this.#failed.add(address);
    if (isSilent) this.#silent.add(address);
    if (this.#preferred === address) this.#preferred = undefined;
  }
}

type Send<T> = (address: string, signal: AbortSignal) => Promise<T>;

const MISDIRECTED = 421;
const TOO_MANY_REQUESTS = 429;
const UNAVAILABLE = 503;

/** Whether a request failed because the servers that responded belong to another cluster than the node's tasks. */
export const isFromAnotherCluster = (error: unknown): boolean =>
  error instanceof Error && hasStatus(error.cause, MISDIRECTED);

/** Only the text tells these from a lasting 500, such as that for a variable whose key is lost. */
const WITHOUT_LEADER =
  /^(No cluster leader|The leader cannot be reached|The connection to the leader was lost|leadership lost|This server is shutting down)/;

/**
 * Whether a request failed because no server could serve it, or because the cluster is overloaded. For the node's own
 * requests, every 5xx becomes `noServerAnswers`. A request for a task gets the first server's response.
 */
export const isOutage = (error: unknown): boolean =>
  hasStatus(error, TOO_MANY_REQUESTS) ||
  hasStatus(error, UNAVAILABLE) ||
  (hasStatus(error, 500) && WITHOUT_LEADER.test(responseText(error))) ||
  (error instanceof SteppeError && error.code === "noServerAnswers");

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

/** The body of a server's error response. */
export const responseText = (error: unknown): string =>
  errorMessage(error).replace(/^Unexpected response code: \d+ \((.*)\)$/s, "$1");

/** What every component that calls the servers on behalf of a node needs. */
export interface NodeCallOptions {
  pool: ServerPool;
  nodeId: string;
  clock: Clock;
  random: Random;
  logger: Logger;
}
