// Which of a context's servers a command uses. A machine that loses power closes no connection, and a timeout cannot
// tell it from a slow request or a blocking query. A new handshake can, so a slow request only starts a check.
import { type Clock, pause } from "@steppe/shared";

import { errors } from "./errors.js";

/** The interval of the checks while a request waits. A faster request causes none. */
export const CHECK_INTERVAL_MS = 2000;
/** The server's head start in a check. After it, reads and new requests move to a server that completes a handshake. */
export const MOVE_AFTER_MS = 2000;
/** A write cannot be repeated, so it waits longer for its server's handshake. */
export const FAIL_WRITES_AFTER_MS = 5000;

export interface Server {
  readonly address: string;
  /** The IP address that has completed the handshake. A DNS name can stand for several servers. */
  readonly ip?: string;
  readonly port?: number;
}

/** Resolves with undefined if the handshake fails. */
export type Handshake = (server: Server, signal: AbortSignal) => Promise<Server | undefined>;

/**
 * What happens to a request whose server has gone silent. A `read` is repeated at another server, and a `write` fails.
 * A `long-write`, such as an upload or a restore, can itself stall its server, so only its own timeout ends it.
 */
export type RequestKind = "read" | "write" | "long-write";

/** Sends a request to the server. It must reject when `abandoned` aborts. */
type Attempt<T> = (server: Server, abandoned?: AbortSignal) => Promise<T>;

export interface ChoiceOptions {
  readonly clock: Clock;
  /** Tells the user that the command has left a silent server. */
  readonly note: (text: string) => void;
}

interface WaitingRequest {
  readonly server: Server;
  readonly kind: RequestKind;
  readonly abandoned: AbortController;
}

export class ServerChoice {
  /** The server that gets new requests. */
  current: Server;
  readonly #addresses: readonly string[];
  readonly #handshake: Handshake;
  readonly #options: ChoiceOptions;
  readonly #waiting = new Set<WaitingRequest>();
  /** All requests to a server share one check. */
  readonly #checks = new Map<Server, AbortController>();
  /** The race that is in progress. */
  #choice: Promise<void> | undefined;
  #mustChoose: boolean;

  constructor(addresses: readonly string[], handshake: Handshake, options: ChoiceOptions) {
    this.current = { address: addresses[0] ?? "" };
    this.#addresses = addresses;
    this.#mustChoose = addresses.length > 1;
    this.#handshake = handshake;
    this.#options = options;
  }

  /** Of several addresses, takes the first that completes a handshake. It stays in use until it fails or is silent. */
  async choose(): Promise<Server> {
    if (this.#mustChoose) await (this.#choice ??= this.#chooseAgain());
    return this.current;
  }

  /** Makes the next request choose again, after a connection to the server has failed. */
  distrust(server: Server): void {
    if (server === this.current && this.#addresses.length > 1) this.#mustChoose = true;
  }

  /** Runs a request at the chosen server. A read gets as many attempts as there are addresses. */
  async run<T>(kind: RequestKind, attempt: Attempt<T>): Promise<T> {
    if (this.#addresses.length <= 1) return attempt(this.current);
    for (let attemptsLeft = this.#addresses.length - 1; ; attemptsLeft--) {
      const server = await this.choose();
      try {
        return await this.#watch(server, kind, attempt);
      } catch (error) {
        if (!isConnectionFailure(error)) throw error;
        this.distrust(server);
        if (kind !== "read" || attemptsLeft === 0) throw error;
        // If the last race has reached no server, another one would only delay the error.
        const next = server.ip === undefined ? this.current : await this.choose();
        if (isSame(next, server)) throw error;
      }
    }
  }

  async #chooseAgain(): Promise<void> {
    // If none is reachable, the request reports why.
    this.current = (await this.#race()) ?? this.current;
    this.#mustChoose = false;
    this.#choice = undefined;
  }

  #moveTo(living: Server): void {
    this.#options.note(`No answer from ${this.current.address}: using ${living.address}`);
    this.current = living;
    this.#mustChoose = false;
  }

  /** The first server that completes a handshake. */
  async #race(cancelled?: AbortSignal): Promise<Server | undefined> {
    const done = new AbortController();
    cancelled?.addEventListener("abort", () => done.abort());
    const attempts = this.#addresses.map(async (address) => {
      const server = await this.#handshake({ address }, done.signal);
      if (server === undefined) throw new Error(`${address} is unreachable`);
      return server;
    });
    const first = await Promise.any(attempts).catch(() => undefined);
    done.abort();
    return first;
  }

  /** Checks the server for as long as the attempt waits for it. */
  async #watch<T>(server: Server, kind: RequestKind, attempt: Attempt<T>): Promise<T> {
    const request = { server, kind, abandoned: new AbortController() };
    const timer = this.#options.clock.every(CHECK_INTERVAL_MS, () => void this.#checkOnce(server));
    this.#waiting.add(request);
    try {
      return await attempt(server, request.abandoned.signal);
    } catch (error) {
      if (!request.abandoned.signal.aborted) throw error;
      const { address } = server;
      throw kind === "read" ? errors.silent({ address }) : errors.silentDuringWrite({ address });
    } finally {
      timer.clear();
      this.#waiting.delete(request);
      // A check's sockets would keep a finished command from exiting.
      if (this.#checks.has(server) && this.#waitingFor(server).length === 0) this.#checks.get(server)?.abort();
    }
  }

  async #checkOnce(server: Server): Promise<void> {
    if (this.#checks.has(server)) return;
    const ended = new AbortController();
    this.#checks.set(server, ended);
    try {
      await this.#check(server, ended);
    } finally {
      ended.abort();
      this.#checks.delete(server);
    }
  }

  /** The server's own handshake ends the check at any step. Without another server, its requests keep waiting. */
  async #check(server: Server, ended: AbortController): Promise<void> {
    const { clock } = this.#options;
    const { signal } = ended;
    const writesDeadline = pause(clock, FAIL_WRITES_AFTER_MS, signal);
    void this.#handshake(server, signal).then((completed) => completed && ended.abort());
    await pause(clock, MOVE_AFTER_MS, signal);
    if (signal.aborted) return;
    const living = await this.#race(signal);
    if (signal.aborted || living === undefined || isSame(living, server)) return;
    if (isSame(this.current, server)) this.#moveTo(living);
    this.#abandon(server, "read");
    await writesDeadline;
    if (!signal.aborted) this.#abandon(server, "write");
  }

  #abandon(server: Server, kind: RequestKind): void {
    for (const request of this.#waitingFor(server)) if (request.kind === kind) request.abandoned.abort();
  }

  #waitingFor(server: Server): WaitingRequest[] {
    return [...this.#waiting].filter((request) => request.server === server);
  }
}

const isSame = (a: Server, b: Server): boolean => a.ip === b.ip && a.port === b.port;

/** A request that its caller has cancelled, or whose own timeout has expired, must not be repeated. */
function isConnectionFailure(error: unknown): boolean {
  const { code = "", cause } = error as { code?: string; cause?: { name?: string } };
  return ["unreachable", "silent", "ECONNRESET"].includes(code) && cause?.name !== "AbortError";
}
