// The mirror and the switches keep their locks and records in variables of the new cluster, so that they are replicated
// and every machine sees them.
import { randomUUID } from "node:crypto";

import { systemClock, type Timer } from "@steppe/shared";

import { type ClusterApi, ignoring } from "./clusters.js";
import { errors } from "./errors.js";

const RENEWALS_PER_TTL = 5;

type Items = Readonly<Record<string, string>>;

interface Variable {
  readonly Lock: object | null;
  readonly Items: Items | null;
  readonly ModifyIndex: number;
}

interface LockOptions {
  readonly ttlMs: number;
  /** Replaces the variable's items. */
  readonly items?: Items;
  /** Whether the lock is taken again after it has expired. Another holder may have come and gone meanwhile. */
  readonly isRetaken?: boolean;
}

const urlOf = (path: string): string => `/v1/var/${path}?namespace=default`;

export const readVariable = (here: ClusterApi, path: string): Promise<Variable | undefined> => here.find(urlOf(path));

export const deleteVariable = (here: ClusterApi, path: string): Promise<unknown> => here.send("DELETE", urlOf(path));

/** A lock that renews itself, and keeps the process alive, until it is released or lost. */
export class VariableLock {
  readonly #here: ClusterApi;
  readonly #url: string;
  readonly #options: LockOptions;
  /** It is chosen here, so that a request whose answer was lost can be repeated. */
  readonly #id = randomUUID();
  readonly #loss = new AbortController();
  #timer: Timer | undefined;
  #renewal: Promise<unknown> = Promise.resolve();

  private constructor(here: ClusterApi, path: string, options: LockOptions) {
    this.#here = here;
    this.#url = urlOf(path);
    this.#options = options;
  }

  /** Undefined if somebody else holds the lock. */
  static async acquire(here: ClusterApi, path: string, options: LockOptions): Promise<VariableLock | undefined> {
    const lock = new VariableLock(here, path, options);
    if (!(await lock.#take())) return undefined;
    lock.#timer = systemClock.every(options.ttlMs / RENEWALS_PER_TTL, () => {
      // The holder's own requests report an unreachable cluster.
      lock.#renewal = lock.#renew(here.with({ patienceMs: 0 })).catch(() => undefined);
    });
    return lock;
  }

  /** Aborts when it turns out that the lock has expired. */
  get lost(): AbortSignal {
    return this.#loss.signal;
  }

  /** Replaces the variable's items. @throws if the lock is lost */
  async write(Items: Items, here = this.#here): Promise<void> {
    // A variable whose lock has expired would take the write.
    await this.#renew(here);
    this.lost.throwIfAborted();
    await here.send("PUT", this.#url, { Items, Lock: { ID: this.#id } });
  }

  /** Never fails, because the lock expires by itself. */
  async release({ deletesVariable }: { deletesVariable: boolean }): Promise<void> {
    this.#timer?.clear();
    await this.#renewal;
    const here = this.#here.with({ patienceMs: this.#options.ttlMs, signal: undefined });
    try {
      const { ModifyIndex } = await here.send<Variable>("PUT", `${this.#url}&lock-release`, { Lock: { ID: this.#id } });
      if (deletesVariable) await here.send("DELETE", `${this.#url}&cas=${ModifyIndex}`);
    } catch {
      // Somebody else has the variable now, or the cluster is unreachable.
    }
  }

  async #take(): Promise<boolean> {
    const { ttlMs, items } = this.#options;
    const body = { Lock: { ID: this.#id, TTL: `${ttlMs}ms`, LockDelay: "1ms" }, Items: items };
    return (await this.#here.send("PUT", `${this.#url}&lock-acquire`, body).catch(ignoring(409))) !== undefined;
  }

  async #renew(here: ClusterApi): Promise<void> {
    const renewed = await here.send("PUT", `${this.#url}&lock-renew`, { Lock: { ID: this.#id } }).catch(ignoring(409));
    if (renewed !== undefined || (this.#options.isRetaken && (await this.#take()))) return;
    this.#timer?.clear();
    this.#loss.abort(errors.invalid({ reason: "its lock has expired, because this command could not renew it" }));
  }
}
