import { Backoff, errorMessage, pause } from "@steppe/shared";
import { allowsConnections, type NetworkChanges, type NetworkEntry, networkKey } from "@steppe/structs";

import { hasStatus, isOutage, type NodeCallOptions } from "./server-pool.js";

const WAIT_MS = 60_000;
/** The time allowed for the response, beyond the wait time and its jitter. A busy server may queue it for 15 s. */
const RESPONSE_TIMEOUT_MS = 30_000;
/** A pause between queries batches the changes of a large cluster, for the node and for the servers. */
const PAUSE_PER_ENTRY_MS = 0.1;
const PAUSE_MAX_MS = 500;

export interface ClusterNetworkWatchOptions extends NodeCallOptions {
  /** The namespaces in which this node has allocations in the cluster network. Call `refresh` when they grow. */
  readonly namespaces: () => Iterable<string>;
  /** Receives all entries after each change. Changes that happen until it resolves arrive together. Never rejects. */
  readonly onEntries: (entries: readonly NetworkEntry[]) => Promise<void>;
}

/**
 * Keeps a copy of the entries of the cluster network that this node needs, with a blocking query for their changes. The
 * query is `consistent`, so that no response is older than an earlier one from another server.
 */
export class ClusterNetworkWatch {
  readonly #options: ClusterNetworkWatchOptions;
  readonly #entries = new Map<string, NetworkEntry>();
  readonly #stop = new AbortController();
  readonly #retry: Backoff;
  /** The namespaces whose groups the query asks for. */
  #followed = new Set<string>();
  #index = 0;
  /** The entries have changed since `onEntries` last got them. */
  #isUndelivered = false;
  #query = new AbortController();
  #loop: Promise<void> | undefined;

  constructor(options: ClusterNetworkWatchOptions) {
    this.#options = options;
    this.#retry = new Backoff({ minMs: 100, maxMs: 5_000, random: options.random });
  }

  /** Starts the watch, or has it follow a new namespace. */
  refresh(): void {
    if (this.#newNamespaces()) this.#query.abort();
    this.#loop ??= this.#run();
  }

  /** Drops a response that is on its way, and may be old. The next one is complete. */
  readAgain(): void {
    this.#index = 0;
    this.#query.abort();
  }

  async stop(): Promise<void> {
    this.#stop.abort();
    this.#query.abort();
    await this.#loop;
  }

  async #run(): Promise<void> {
    const { clock, logger } = this.#options;
    while (!this.#stop.signal.aborted) {
      this.#query = new AbortController();
      const { signal } = this.#query;
      try {
        await this.#poll(signal);
        this.#retry.reset();
        await pause(clock, Math.min(PAUSE_MAX_MS, this.#entries.size * PAUSE_PER_ENTRY_MS), signal);
      } catch (error) {
        if (signal.aborted) continue;
        // The registration reports an outage, and registers a node again that the servers do not know.
        const [reason, isReported] = [errorMessage(error), isOutage(error) || hasStatus(error, 404)];
        if (!isOutage(error)) this.#index = 0;
        if (!isReported && this.#retry.isNewReason(reason)) logger.warn("cannot read the cluster network", { reason });
        await pause(clock, this.#retry.nextMs(), signal);
      }
    }
  }

  async #poll(signal: AbortSignal): Promise<void> {
    const { pool, nodeId, onEntries } = this.#options;
    const wanted = this.#newNamespaces();
    if (wanted) [this.#followed, this.#index] = [wanted, 0];
    const query = `consistent&namespaces=${[...this.#followed].join(",")}&index=${this.#index}&wait=${WAIT_MS}ms`;
    const { data } = await pool.request<NetworkChanges>({
      method: "GET",
      path: `/v1/node/${nodeId}/cluster-network?${query}`,
      timeoutMs: WAIT_MS + WAIT_MS / 16 + RESPONSE_TIMEOUT_MS,
      signal,
      canWait: true,
    });
    this.#index = data.Index;
    if (data.IsComplete) this.#entries.clear();
    this.#isUndelivered ||= data.IsComplete || data.Entries.length + data.DeletedKeys.length > 0;
    for (const key of data.DeletedKeys) this.#entries.delete(key);
    for (const entry of data.Entries) this.#entries.set(networkKey(entry), entry);
    // Without the groups of a namespace that is still to be read, the node would take their names from running tasks.
    if (!this.#isUndelivered || this.#newNamespaces()) return;
    this.#isUndelivered = false;
    await onEntries([...this.#entries.values()]);
  }

  /**
   * The namespaces to follow, if one of them is new. Another list costs a complete response, so a namespace that is no
   * longer needed stays until then.
   */
  #newNamespaces(): Set<string> | undefined {
    const own = [...new Set(this.#options.namespaces())];
    const wanted = new Set(own);
    for (const entry of this.#entries.values())
      if (entry.Kind === "namespace" && own.some((from) => allowsConnections(entry, from))) wanted.add(entry.Namespace);
    return [...wanted].some((name) => !this.#followed.has(name)) ? wanted : undefined;
  }
}
