/**
 * How long a conflict must last before it makes a server unhealthy: an operator who merges clusters passes through one.
 */
const UNHEALTHY_AFTER_MS = 10_000;
/** A server that has not refused for this long has stopped, and is no longer reported. */
const SILENT_AFTER_MS = 3000;

/** A problem with the servers' identities, such as `retry_join` leading to another cluster of the same region. */
export interface ClusterConflict {
  /** Names the servers, and says how to resolve the conflict. */
  readonly message: string;
  /**
   * True if the conflict has lasted, and this server's cluster has no majority of all these servers. One misconfigured
   * server must not make the servers of a working cluster fail their health checks.
   */
  readonly unhealthy: boolean;
}

interface Refusal {
  readonly name: string;
  readonly firstMs: number;
  readonly lastMs: number;
}

/** The join addresses that lead to a server of another cluster. Pure data: time is passed in. */
export class ClusterConflicts {
  readonly #refusals = new Map<string, Refusal>();

  /** The addresses to probe again. An address stays until its server has joined, so a restart does not hide it. */
  addresses(): string[] {
    return [...this.#refusals.keys()];
  }

  refused(address: string, name: string, nowMs: number): void {
    const before = this.#refusals.get(address);
    const firstMs = before !== undefined && nowMs - before.lastMs < SILENT_AFTER_MS ? before.firstMs : nowMs;
    this.#refusals.set(address, { name, firstMs, lastMs: nowMs });
  }

  joined(address: string): void {
    this.#refusals.delete(address);
  }

  /** @param ownServers how many servers of this server's own cluster are alive */
  report(region: string, ownServers: number, nowMs: number): ClusterConflict | undefined {
    const current = [...this.#refusals].filter(([, { lastMs }]) => nowMs - lastMs < SILENT_AFTER_MS);
    if (current.length === 0) return undefined;
    const servers = current.map(([address, { name }]) => `${name} (${address})`).sort();
    const lasting = current.filter(([, { firstMs }]) => nowMs - firstMs >= UNHEALTHY_AFTER_MS);
    return {
      message:
        `Servers in retry_join belong to another cluster of region ${region}, and cannot join this one: ` +
        `${servers.join(", ")}. To make one cluster, choose the cluster whose data you want to keep. On every other ` +
        "server, stop the agent, move its data_dir away, and start the agent again. To keep separate clusters, " +
        "remove these servers from retry_join, or give each cluster its own region.",
      unhealthy: lasting.length >= ownServers,
    };
  }
}

export const describeForeignServer = (name: string): string =>
  `Server ${name} cannot join: it belongs to another cluster of the same region. To make one cluster, stop the server whose data you do not need, move its data_dir away, and start it again`;
