import type { IncomingHttpHeaders } from "node:http";

import { Backoff, sleep, StatusError, systemClock } from "@steppe/shared";
import type { Job } from "@steppe/structs";

import { errors } from "./errors.js";

/** How long a request is retried by default. It outlasts an election, and the restart of a single server. */
const PATIENCE_MS = 60_000;
/** Well below the 100 connections that Nomad allows each client. */
const CONCURRENCY = 8;
/** What agents of either cluster answer, with status 500, while their leader is gone. */
const SERVER_GONE =
  /leader|failed to get conn|connection re(fused|set)|\bEOF\b|i\/o (timeout|deadline)|no (known )?servers|shutdown|stream closed|broken pipe|not ready|no path to region|does not answer/i;

export interface TextResponse {
  readonly text: string;
  readonly headers: IncomingHttpHeaders;
}

/** Sends one request. Throws `StatusError` unless the status is 2xx. */
type Transport = (method: string, path: string, body: unknown) => Promise<TextResponse>;

interface RetryOptions {
  readonly patienceMs?: number;
  /** Once it has aborted, no further request is sent. */
  readonly signal?: AbortSignal | undefined;
}

/**
 * One API of one cluster. Old and new clusters have the same APIs, so most code takes either. A request is retried
 * after a failure that may pass, so every write must be safe to repeat.
 */
export class ClusterApi {
  readonly #transport: Transport;
  #retry: RetryOptions = {};
  /** Until the cluster has answered once, a connection that fails means a wrong address, and is not retried. */
  #contact = { hasAnswered: false };

  constructor(
    /** `Nomad`, `Consul` or `Steppe`, for messages. */
    readonly name: string,
    readonly address: string,
    transport: Transport,
  ) {
    this.#transport = transport;
  }

  /** The same API with other options for its retries. */
  with(options: RetryOptions): ClusterApi {
    const other = new ClusterApi(this.name, this.address, this.#transport);
    other.#retry = { ...this.#retry, ...options };
    other.#contact = this.#contact;
    return other;
  }

  async #request(method: string, path: string, body?: unknown): Promise<TextResponse> {
    const { patienceMs = PATIENCE_MS, signal } = this.#retry;
    const deadlineMs = performance.now() + patienceMs;
    const backoff = new Backoff({ minMs: 250, maxMs: 1000, random: { next: () => 1 } });
    for (;;) {
      signal?.throwIfAborted();
      try {
        const response = await this.#transport(method, path, body);
        this.#contact.hasAnswered = true;
        return response;
      } catch (error) {
        const mayPass = error instanceof StatusError ? isTransient(error) : this.#contact.hasAnswered;
        if (error instanceof StatusError) this.#contact.hasAnswered = true;
        if (!mayPass || performance.now() >= deadlineMs) throw this.#named(error, path);
        await sleep(systemClock, backoff.nextMs());
      }
    }
  }

  read(path: string): Promise<TextResponse> {
    return this.#request("GET", path);
  }

  async get<T>(path: string): Promise<T> {
    return this.parse<T>((await this.read(path)).text, path);
  }

  /** Go encodes an empty list as null. */
  async list<T>(path: string): Promise<T[]> {
    const rows = (await this.get<T[] | null>(path)) ?? [];
    if (!Array.isArray(rows)) throw this.#notAnApi(path);
    return rows;
  }

  /** Like `get`, but returns undefined for status 404. */
  find<T>(path: string): Promise<T | undefined> {
    return this.get<T>(path).catch(ignoring(404));
  }

  async send<T = unknown>(method: "PUT" | "DELETE", path: string, body?: unknown): Promise<T> {
    const { text } = await this.#request(method, path, body);
    return this.parse<T>(text === "" ? "null" : text, path);
  }

  /** The parser's own message is dropped, because it quotes the text, which may hold secrets. */
  parse<T>(text: string, path: string): T {
    try {
      return JSON.parse(text) as T;
    } catch {
      throw this.#notAnApi(path);
    }
  }

  #notAnApi(path: string): Error {
    return errors.invalid({ reason: `${this.address} does not answer ${path} as ${this.name} does: check the URL` });
  }

  #named(error: unknown, path: string): unknown {
    if (error instanceof StatusError) error.message = `${this.name}, ${path.split("?")[0]}: ${error.message}`;
    return error;
  }
}

const isTransient = ({ statusCode, message }: StatusError): boolean =>
  [429, 502, 503, 504].includes(statusCode) || (statusCode === 500 && SERVER_GONE.test(message));

/** A `catch` handler that turns these statuses into undefined. */
export const ignoring =
  (...statuses: readonly number[]) =>
  (error: unknown): undefined => {
    if (error instanceof StatusError && statuses.includes(error.statusCode)) return undefined;
    throw error;
  };

/** Maps the items with a few requests in flight, and keeps their order. It stops at the first failure. */
export async function mapConcurrently<T, R>(items: readonly T[], work: (item: T) => Promise<R>): Promise<R[]> {
  const results: R[] = [];
  let next = 0;
  const worker = async (): Promise<void> => {
    try {
      for (let at = next++; at < items.length; at = next++) results[at] = await work(items[at] as T);
    } finally {
      next = items.length;
    }
  };
  await Promise.all(Array.from({ length: CONCURRENCY }, worker));
  return results;
}

export interface NewCluster {
  readonly nomad: ClusterApi;
  readonly consul: ClusterApi;
  readonly namespace: string | undefined;
  readonly token: string | undefined;
}

/** The new cluster, and those of the old ones that the user has named. */
export interface Clusters {
  readonly here: NewCluster;
  readonly nomad: ClusterApi | undefined;
  readonly consul: ClusterApi | undefined;
}

export type NamespacedId = Pick<Job, "ID" | "Namespace">;

/** The path of a job, or of something below it: `jobPath(job, "/versions")`. */
export const jobPath = ({ ID, Namespace }: NamespacedId, below = ""): string =>
  `/v1/job/${encodeURIComponent(ID)}${below}?namespace=${encodeURIComponent(Namespace)}`;

/** A job's key in the records of copies, and its name in messages. */
export const keyOf = ({ ID, Namespace }: NamespacedId): string => `${Namespace}/${ID}`;

export type Side = "Nomad" | "Steppe";

export const SIDES = ["Nomad", "Steppe"] as const;

export const otherSide = (side: Side): Side => (side === "Nomad" ? "Steppe" : "Nomad");

/** The job APIs of both clusters. */
export type Sides = Readonly<Record<Side, ClusterApi>>;
