import { existsSync } from "node:fs";

import { createJsonTransport, peerTlsOf } from "@steppe/api";
import { errorMessage, inBackground, type Logger, pause, systemClock as clock, systemRandom } from "@steppe/shared";

import { ServerPool } from "../servers/server-pool.js";
import type { Follower, FollowerContext } from "./follower.js";
import type { Access, Handover, Orders } from "./messages.js";
import { NetworkFollower } from "./network-follower.js";
import { hasNextAgent } from "./next-agent.js";
import { ProxyFollower } from "./proxy-follower.js";

const STEP_INTERVAL_MS = 1000;
const PING_INTERVAL_MS = 2000;
const PING_TIMEOUT_MS = 10_000;
/** An agent that has served for this long without recalling the standby is of a release that knows none. */
const RECALL_WAIT_MS = 120_000;

const ignore = (): void => undefined;
/** The process has no log. The next agent logs the last failure. */
const logger: Logger = { debug: ignore, info: ignore, warn: ignore, error: ignore };

interface Surroundings {
  /** False while the agent only hangs. */
  readonly hasAgentExited: () => boolean;
  /** Called when there is no more work. */
  readonly onEnd: () => void;
}

/** The work of a standby whose agent is away. */
export class Followers {
  readonly #access: Access;
  readonly #surroundings: Surroundings;
  readonly #followers: readonly Follower[];
  readonly #stop = new AbortController();
  readonly #loop: Promise<void>;
  #change = new AbortController();
  #failure: string | undefined;

  constructor(access: Access, orders: readonly Orders[], surroundings: Surroundings) {
    this.#access = access;
    this.#surroundings = surroundings;
    const [pool, onChange] = [poolOf(access), (): void => this.#change.abort()];
    const context: FollowerContext = { pool, nodeId: access.nodeId, clock, random: systemRandom, logger, onChange };
    const proxies = orders.filter((one) => one.kind === "proxy");
    const networks = orders.filter((one) => one.kind === "network").map((one) => new NetworkFollower(one, context));
    this.#followers = [new ProxyFollower(proxies, context, this.#stop.signal), ...networks];
    inBackground(this.#ping(pool));
    this.#loop = this.#run();
  }

  /** Resolves when nothing more is written. */
  async stop(): Promise<Handover> {
    this.#stop.abort();
    this.#change.abort();
    await this.#loop;
    const parts = await Promise.all(this.#followers.map((follower) => follower.stop()));
    return Object.assign({ failure: this.#failure }, ...parts) as Handover;
  }

  async #run(): Promise<void> {
    let aloneAtMs = clock.monotonicMs();
    while (!this.#stop.signal.aborted) {
      this.#change = new AbortController();
      // The credentials must not outlast the data directory.
      const needed = existsSync(this.#access.lockFile) ? this.#followers.filter((one) => one.isNeeded()) : [];
      // The next agent may be older than the standby, and write without recalling it. Or it may fail to start.
      if (!this.#surroundings.hasAgentExited() || !(await hasNextAgent(this.#access))) {
        aloneAtMs = clock.monotonicMs();
        const results = await Promise.allSettled(needed.map((follower) => follower.step()));
        const failed = results.find((result) => result.status === "rejected");
        this.#failure = failed && errorMessage(failed.reason);
      }
      if (needed.length === 0 || clock.monotonicMs() - aloneAtMs > RECALL_WAIT_MS) return this.#surroundings.onEnd();
      await pause(clock, STEP_INTERVAL_MS, this.#change.signal);
    }
  }

  /** A blocking query cannot tell that its server has gone silent. The pool moves it when such a request is slow. */
  async #ping(pool: ServerPool): Promise<void> {
    const { signal } = this.#stop;
    const ping = { method: "GET", path: "/v1/status/leader", timeoutMs: PING_TIMEOUT_MS, signal } as const;
    while (!signal.aborted) {
      await pool.request({ ...ping, heartbeat: { slowAfterMs: STEP_INTERVAL_MS } }).catch(ignore);
      await pause(clock, PING_INTERVAL_MS, signal);
    }
  }
}

function poolOf({ servers, tls, secretId, headers }: Access): ServerPool {
  const peerTls = tls && peerTlsOf(tls);
  const encrypted = new Set(servers.flatMap(({ address, isEncrypted }) => (isEncrypted ? address : [])));
  return new ServerPool({
    transport: createJsonTransport({ tls: (address) => (encrypted.has(address) ? peerTls : undefined) }),
    favored: () => servers.flatMap(({ address, isOnThisMachine }) => (isOnThisMachine ? [] : address)),
    configured: () => servers.map(({ address }) => address),
    secretId,
    agentHeaders: () => headers,
    logger,
  });
}
