import { CONSUL_PREFIX } from "@steppe/api";
import { Backoff, type Clock, errorMessage, type Logger, pause, type Random } from "@steppe/shared";
import type { ServiceRegistration } from "@steppe/structs";

import { errors } from "../../errors/index.js";
import { hasStatus, type ServerPool } from "../../servers/server-pool.js";
import type { VariableAnswer } from "../../servers/variables.js";

/** What a template reads from the cluster: a path of the HTTP API, whose answer is watched. */
export interface Dependency {
  readonly path: string;
  /** For people who wonder what a template waits for. */
  readonly label: string;
}

/** How the functions of a template come to their data. */
export interface ClusterData {
  /** The cluster's answer: null for what does not exist, undefined for what is not known yet. */
  readonly read: (dependency: Dependency) => unknown;
  /** The template cannot be made without it: it is waited for. */
  readonly require: (dependency: Dependency) => void;
}

export type VariableStub = Omit<VariableAnswer, "Items">;
export type ServiceAnswer = ServiceRegistration;

const ANSWER_MS = 15_000;
/** How often one looks at what says no index that could be waited for: the list of regions. */
const LOOK_INTERVAL_MS = 10_000;
/** Between two answers, so that a busy service does not keep its readers busy. */
const QUIET_PAUSE_MS = 100;

/** Known: the answer, or null for what does not exist. */
interface Watched {
  readonly dependency: Dependency;
  readonly stop: AbortController;
  known: boolean;
  value: unknown;
  /** The answer as text: an index that moved without news is no change. */
  text: string;
  failure: string;
}

export interface TemplateDataOptions {
  readonly pool: ServerPool;
  /** The token to ask with: the task's own identity. */
  readonly token: () => string;
  /** Called when the servers refuse that token. */
  readonly onDenied?: (() => void) | undefined;
  /** How long one question waits for news; a minute by default. */
  readonly queryWaitMs?: number;
  readonly onChange: () => void;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
}

/** Answers of the cluster that the templates of one task are made of, kept up to date by blocking queries. */
export class TemplateData {
  readonly #options: TemplateDataOptions;
  readonly #watched = new Map<string, Watched>();

  constructor(options: TemplateDataOptions) {
    this.#options = options;
  }

  /** The answer as it is known; `known: false` begins to ask. Null for what does not exist. */
  read(dependency: Dependency): { known: boolean; value: unknown } {
    let watched = this.#watched.get(dependency.path);
    if (watched === undefined) {
      watched = { dependency, stop: new AbortController(), known: false, value: null, text: "", failure: "" };
      this.#watched.set(dependency.path, watched);
      void this.#watch(watched);
    }
    return watched;
  }

  /** Why an answer is not there, as far as that is known. */
  failureOf(dependency: Dependency): string {
    return this.#watched.get(dependency.path)?.failure ?? "";
  }

  /** Nothing reads the others any more. */
  retain(paths: ReadonlySet<string>): void {
    for (const [path, watched] of this.#watched) {
      if (paths.has(path)) continue;
      watched.stop.abort();
      this.#watched.delete(path);
    }
  }

  stop(): void {
    this.retain(new Set());
  }

  async #watch(watched: Watched): Promise<void> {
    const { pool, token, queryWaitMs: waitMs = 60_000, clock, random, logger } = this.#options;
    const { dependency, stop } = watched;
    const retry = new Backoff({ minMs: 250, maxMs: 10_000, random });
    let index = 0;
    while (!stop.signal.aborted) {
      try {
        const separator = dependency.path.includes("?") ? "&" : "?";
        const answer = await pool.request({
          method: "GET",
          path: `${dependency.path}${separator}index=${index}&wait=${waitMs}ms`,
          timeoutMs: waitMs + waitMs / 16 + ANSWER_MS,
          signal: stop.signal,
          token: token(),
          nullIfMissing: true,
        });
        retry.reset();
        index = answer.index < index ? 0 : answer.index;
        this.#learn(watched, answer.data);
        await pause(clock, answer.index === 0 ? LOOK_INTERVAL_MS : QUIET_PAUSE_MS, stop.signal);
      } catch (error) {
        if (stop.signal.aborted) return;
        index = 0;
        if (hasStatus(error, 403)) this.#options.onDenied?.();
        // A server without that API knows no such path, and says no index.
        const absent = hasStatus(error, 404) && dependency.path.startsWith(CONSUL_PREFIX);
        watched.failure = errorMessage(absent ? errors.consulAbsent({}, error) : error);
        logger.debug("a template's data cannot be read", { what: dependency.label, error: watched.failure });
        await pause(clock, retry.nextMs(), stop.signal);
      }
    }
  }

  #learn(watched: Watched, value: unknown): void {
    const text = JSON.stringify(value);
    watched.failure = "";
    if (watched.known && watched.text === text) return;
    watched.known = true;
    watched.value = value;
    watched.text = text;
    this.#options.onChange();
  }
}
