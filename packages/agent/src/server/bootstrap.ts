import type { Membership, RaftDriver, ServerAddress } from "@steppe/peers";
import { errorMessage } from "@steppe/shared";
import type { Logger } from "winston";

export interface BootstrapOptions {
  readonly raft: RaftDriver;
  readonly membership: Membership;
  readonly region: string;
  /** The number of servers that bootstrap a new cluster. With 0, the server only joins an existing one. */
  readonly expect: number;
  readonly logger: Logger;
}

/**
 * Starts Raft once it is known whether a cluster exists. A server with Raft state simply resumes. One without waits
 * until `expect` servers of its region see each other, none of them with state. Each then bootstraps with the same list
 * of servers. If any server of the region has state, this one waits to be added instead, so that a region is
 * bootstrapped only once.
 */
export class Bootstrap {
  readonly #options: BootstrapOptions;
  #unsubscribe: (() => void) | undefined;
  #started = false;

  constructor(options: BootstrapOptions) {
    this.#options = options;
  }

  /** Resolves when Raft has started, or is waiting for other servers. */
  async start(): Promise<void> {
    const { membership, raft } = this.#options;
    this.#unsubscribe = membership.onChange(() => this.#onChange());
    this.#updatePeerAddresses();
    if (raft.hasState()) return this.#startRaft(undefined);
    const servers = this.#readyServers();
    if (servers !== "wait") await this.#startRaft(servers);
  }

  stop(): void {
    this.#unsubscribe?.();
    this.#started = true;
  }

  #onChange(): void {
    this.#updatePeerAddresses();
    if (this.#options.raft.hasState()) this.#options.membership.markBootstrapped();
    if (this.#started) return;
    const servers = this.#readyServers();
    if (servers === "wait") return;
    this.#startRaft(servers).catch((error: unknown) => this.#options.logger.error(`raft: ${errorMessage(error)}`));
  }

  /** The servers of the new cluster, "wait" if too few are known, or undefined if this server should join instead. */
  #readyServers(): ServerAddress[] | "wait" | undefined {
    const { membership, region, expect } = this.#options;
    const members = membership.members().filter((member) => member.region === region && member.status === "alive");
    if (members.some((member) => member.bootstrapped)) return undefined;
    const candidates = members.filter((member) => member.expect === expect && expect > 0);
    if (candidates.length < expect || expect === 0) return "wait";
    const chosen = candidates.sort((a, b) => (a.id < b.id ? -1 : 1)).slice(0, expect);
    if (!chosen.some((member) => member.id === membership.self().id)) return undefined;
    return chosen.map(({ id, name, rpcAddress }) => ({ id, name, address: rpcAddress }));
  }

  async #startRaft(servers: readonly ServerAddress[] | undefined): Promise<void> {
    const { raft, membership, logger } = this.#options;
    if (this.#started || membership.exclusion !== undefined) return;
    this.#started = true;
    if (servers !== undefined) logger.info(`raft: a new cluster of ${servers.map((server) => server.name).join(", ")}`);
    await raft.start(servers);
    // The exclusion can arrive while Raft starts.
    if (membership.exclusion !== undefined) await raft.stop();
    if (servers !== undefined) membership.markBootstrapped();
  }

  /** Updates Raft with the current addresses of the region's servers. */
  #updatePeerAddresses(): void {
    const { raft, membership, region } = this.#options;
    for (const member of membership.members()) {
      if (member.region === region && member.status !== "left")
        raft.updatePeerAddress(member.id, member.name, member.rpcAddress);
    }
  }
}
