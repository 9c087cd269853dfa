import { CONSUL_PREFIX } from "@steppe/api";
import {
  Backoff,
  type Clock,
  errorMessage,
  inBackground,
  type Logger,
  pause,
  type Random,
  SteppeError,
} from "@steppe/shared";

import { errors } from "../errors/index.js";
import type { QuerySource } from "./query-budget.js";
import { hasStatus } from "./server-pool.js";

/** Data that a hook reads from the cluster: a path of the HTTP API, which is watched. */
export interface Dependency {
  readonly path: string;
  /** The name shown in task events. */
  readonly label: string;
}

const RESPONSE_TIMEOUT_MS = 15_000;
/** The poll interval for endpoints without blocking queries, such as the list of regions. */
const POLL_INTERVAL_MS = 10_000;
/** The pause between two queries, so that a rapidly changing service does not overload its watchers. */
const QUIET_PAUSE_MS = 100;
/** A denial counts after this many in a row. The first ones may only mean that the token is being renewed. */
const DENIALS_MIN = 4;

/** One watched dependency. Once `known` is set, `value` is the response, or null if the object does not exist. */
interface Watch {
  readonly dependency: Dependency;
  readonly stop: AbortController;
  known: boolean;
  value: unknown;
  /** The response as JSON, to ignore a new index with the same content. */
  text: string;
  /** Why the last request has failed, if it has. */
  error?: unknown;
}

/** `loading`: a first response, and others are still missing. `loaded`: the last of them. `update`: a later one. */
export type ChangeKind = "loading" | "loaded" | "update";

export interface WatchedQueriesOptions {
  readonly pool: QuerySource;
  /** The token for the requests, such as a task's workload identity. */
  readonly token: () => string;
  /** Called when the servers reject the token. */
  readonly onDenied?: (() => void) | undefined;
  /** Called once when a dependency that has a value is no longer allowed. `read` still returns that value. */
  readonly onAccessLost?: (dependency: Dependency) => void;
  /** Called after each poll that has replaced a blocking query. */
  readonly onPolled?: () => void;
  /** The wait time of a blocking query. One minute by default. */
  readonly queryWaitMs?: number;
  readonly onChange: (kind: ChangeKind) => void;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
}

/** Caches responses of the servers, and keeps them up to date with blocking queries. */
export class WatchedQueries {
  readonly #options: WatchedQueriesOptions;
  readonly #watched = new Map<string, Watch>();
  readonly #unknown = new Set<Watch>();

  constructor(options: WatchedQueriesOptions) {
    this.#options = options;
  }

  /** Returns the cached response, which is null if the object does not exist. The first call starts the watch. */
  read(dependency: Dependency): { known: boolean; value: unknown } {
    let watched = this.#watched.get(dependency.path);
    if (watched === undefined) {
      watched = { dependency, stop: new AbortController(), known: false, value: null, text: "" };
      this.#watched.set(dependency.path, watched);
      this.#unknown.add(watched);
      inBackground(this.#watch(watched));
    }
    return watched;
  }

  /** The last error for a dependency, or "". */
  failureOf(dependency: Dependency): string {
    const error = this.#watched.get(dependency.path)?.error;
    return error === undefined ? "" : errorMessage(error);
  }

  /** Whether a server has responded to the last request for a dependency with this error status. */
  hasFailedWith(dependency: Dependency, status: number): boolean {
    return hasStatus(this.#watched.get(dependency.path)?.error, status);
  }

  /** Stops watching all other paths. */
  retain(paths: ReadonlySet<string>): void {
    for (const [path, watched] of this.#watched) {
      if (paths.has(path)) continue;
      watched.stop.abort();
      this.#watched.delete(path);
      this.#unknown.delete(watched);
    }
  }

  stop(): void {
    this.retain(new Set());
  }

  async #watch(watched: Watch): Promise<void> {
    const { pool, token, queryWaitMs: waitMs = 60_000, clock, random, logger } = this.#options;
    const { dependency, stop } = watched;
    const retry = new Backoff({ minMs: 250, maxMs: 10_000, random });
    const separator = dependency.path.includes("?") ? "&" : "?";
    const pathFrom = (index: number): string => `${dependency.path}${separator}index=${index}&wait=${waitMs}ms`;
    let index = 0;
    let denials = 0;
    while (!stop.signal.aborted) {
      try {
        const response = await pool.request({
          method: "GET",
          path: pathFrom(index),
          pollPath: index > 0 ? pathFrom(0) : undefined,
          timeoutMs: waitMs + waitMs / 16 + RESPONSE_TIMEOUT_MS,
          signal: stop.signal,
          token: token(),
          nullIfMissing: true,
        });
        if (stop.signal.aborted) return;
        if (response.isPolled) this.#options.onPolled?.();
        retry.reset();
        denials = 0;
        index = response.index < index ? 0 : response.index;
        this.#store(watched, response.data);
        await pause(clock, response.index === 0 ? POLL_INTERVAL_MS : QUIET_PAUSE_MS, stop.signal);
      } catch (error) {
        if (stop.signal.aborted) return;
        index = 0;
        if (hasStatus(error, 403)) this.#options.onDenied?.();
        // A missing key yields null. A 404 error has no index, and means that the server's Consul API is disabled.
        const absent = hasStatus(error, 404) && dependency.path.startsWith(CONSUL_PREFIX);
        watched.error = absent ? errors.consulAbsent({}, error) : error;
        if (watched.known && isDenial(error) && ++denials === DENIALS_MIN) this.#options.onAccessLost?.(dependency);
        logger.debug("watched data cannot be read", { what: dependency.label, error: errorMessage(watched.error) });
        await pause(clock, retry.nextMs(), stop.signal);
      }
    }
  }

  #store(watched: Watch, value: unknown): void {
    const text = JSON.stringify(value);
    watched.error = undefined;
    if (watched.known && watched.text === text) return;
    watched.known = true;
    watched.value = value;
    watched.text = text;
    if (this.#unknown.delete(watched)) this.#options.onChange(this.#unknown.size > 0 ? "loading" : "loaded");
    else this.#options.onChange("update");
  }
}

const isDenial = (error: unknown): boolean =>
  hasStatus(error, 403) ||
  (error instanceof SteppeError && error.code === "consulRefused" && error.message.includes("response code: 403"));
