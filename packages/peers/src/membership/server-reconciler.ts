import { BACKGROUND, type Clock, errorMessage, inBackground, type Logger, type Timer } from "@steppe/shared";
import type { ReadView } from "@steppe/state";

import { quorumOf, type ServerHealth, ServersHealth } from "./server-health.js";
import type { RaftDriver } from "../raft/driver.js";
import { autopilotConfig, type AutopilotConfig, durationMs } from "./autopilot-config.js";
import { clusterOf } from "./cluster-identity.js";
import { requiredLogVersion } from "./log-versions.js";
import type { Member } from "./member.js";
import type { Membership } from "./membership.js";

export interface ServerReconcilerOptions {
  readonly raft: Pick<
    RaftDriver,
    | "addLearner"
    | "addVoter"
    | "configuration"
    | "forgetPeerAddress"
    | "isLeader"
    | "leader"
    | "removePeer"
    | "msSinceContact"
    | "status"
    | "term"
  >;
  readonly membership: Pick<Membership, "members" | "forceLeave" | "self" | "logVersionOf">;
  /** Whether a server's state differed from the local state at their last comparison. */
  readonly differs?: (id: string) => boolean;
  readonly region: string;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Holds the autopilot configuration. */
  readonly state: Pick<ReadView, "get">;
  /** Writes the cluster ID and the initial autopilot configuration, if either is missing. */
  readonly initialize?: () => Promise<void>;
}

const INTERVAL_MS = 1000;
/**
 * A failed voter is kept if fewer than this would remain. Two voters have no quorum without each other, and a restarted
 * server needs its vote at once.
 */
const VOTERS_MIN = 3;

interface Step {
  readonly description: string;
  run(): Promise<void>;
}

/**
 * Autopilot: on the leader, keeps the Raft configuration in step with the gossip members. A new server is added as a
 * learner, and becomes a voter once it has been healthy for the stabilization time. A server that has left is removed.
 * So is one that has been failed for that time, if `CleanupDeadServers` is set and the rest have a healthy quorum. If
 * it returns, it is added as a new server.
 */
export class ServerReconciler {
  readonly #options: ServerReconcilerOptions;
  readonly #health: ServersHealth;
  /** When each member was first seen as failed, by the monotonic clock. */
  #failedFromMs = new Map<string, number>();
  #timer: Timer | undefined;
  #working = false;
  #wasLeader = false;
  /** In this period as leader, the cluster was found initialized, or is being initialized. */
  #hasCheckedInitialization = false;

  constructor(options: ServerReconcilerOptions) {
    const { raft, clock, differs = () => false } = options;
    this.#options = options;
    this.#health = new ServersHealth({ raft, clock, differs, members: () => this.#members() });
  }

  start(): void {
    this.#timer ??= this.#options.clock.every(INTERVAL_MS, () => inBackground(this.reconcile()), BACKGROUND);
  }

  stop(): void {
    this.#timer?.clear();
    this.#timer = undefined;
  }

  /** The current health of the servers in the configuration. Only meaningful on the leader. */
  servers(): readonly ServerHealth[] {
    return this.#health.evaluate(autopilotConfig(this.#options.state));
  }

  /** Makes the most urgent change. Raft accepts the next configuration change only after this one is applied. */
  async reconcile(): Promise<void> {
    const { raft, logger } = this.#options;
    if (!raft.isLeader()) return this.#resetAfterLeadership();
    if (this.#working) return;
    const step = this.#firstStep() ?? this.#nextStep();
    if (step === undefined) return;
    this.#working = true;
    try {
      await step.run();
      logger.info(`raft: ${step.description}`);
    } catch (error) {
      logger.warn(`raft: ${step.description}: ${errorMessage(error)}; it will be tried again`);
    } finally {
      this.#working = false;
    }
  }

  #resetAfterLeadership(): void {
    if (!this.#wasLeader) return;
    this.#wasLeader = false;
    this.#hasCheckedInitialization = false;
    this.#health.reset();
    this.#failedFromMs = new Map();
  }

  #firstStep(): Step | undefined {
    const { state, membership, initialize } = this.#options;
    this.#wasLeader = true;
    if (this.#hasCheckedInitialization) return undefined;
    this.#hasCheckedInitialization = true;
    const isInitialized = autopilotConfig(state).ModifyIndex > 0 && clusterOf(state) === membership.self().cluster;
    if (initialize === undefined || isInitialized) return undefined;
    return {
      description: "the cluster has its identity and its first configuration",
      run: () =>
        initialize().catch((error) => {
          this.#hasCheckedInitialization = false;
          throw error;
        }),
    };
  }

  #members(): readonly Member[] {
    const { membership, region } = this.#options;
    return membership.members().filter((member) => member.region === region);
  }

  #nextStep(): Step | undefined {
    const { raft, state } = this.#options;
    const config = autopilotConfig(state);
    const servers = this.#health.evaluate(config);
    const known = new Map(servers.map((server) => [server.id, server]));
    const stableMs = durationMs(config.ServerStabilizationTime);
    const failedMs = this.#countFailed();
    const members = this.#members();
    const replaced = servers.find(
      ({ id, name }) =>
        !members.some((member) => member.id === id) &&
        members.some((member) => member.name === name && member.status === "alive"),
    );
    // A server that came back with a new ID has overwritten its old gossip record, so the old ID is never marked
    // failed.
    if (replaced !== undefined && canRemove(replaced, servers, config))
      return { description: `server ${replaced.name} has come back with a new ID`, run: () => this.#remove(replaced) };
    // Two voters need each other. A third leaves the quorum at two, so it can only help, however unstable it is.
    const probationMs = servers.filter(({ voter }) => voter).length === 2 ? 0 : stableMs;
    for (const member of members) {
      const server = known.get(member.id);
      const address = { id: member.id, name: member.name, address: member.rpcAddress };
      if (member.status === "left" && server !== undefined && servers.length > 1)
        return { description: `server ${member.name} has left and is removed`, run: () => this.#remove(member) };
      const hasFailed = member.status === "failed" && (failedMs.get(member.id) ?? 0) >= stableMs;
      if (hasFailed && server !== undefined && canRemove(server, servers, config))
        return { description: `server ${member.name} has failed and is removed`, run: () => this.#cleanUp(member) };
      if (member.status !== "alive" || this.#isTooOld(member) || state.get("machines", member.id)?.Removed) continue;
      if (server === undefined)
        return { description: `server ${member.name} is added and gets the log`, run: () => raft.addLearner(address) };
      if (!server.voter && server.healthy && server.stableMs >= probationMs)
        return { description: `server ${member.name} has caught up and may vote`, run: () => raft.addVoter(address) };
    }
    return this.#addressStep(servers);
  }

  #isTooOld({ id }: Member): boolean {
    const { membership, state } = this.#options;
    return (membership.logVersionOf(id) ?? Infinity) < requiredLogVersion(state);
  }

  /**
   * Writes a voter's new address to the log, for restarts and `raft info`, once the voter responds there. Adding a
   * voter again changes no vote.
   */
  #addressStep(servers: readonly ServerHealth[]): Step | undefined {
    const { raft } = this.#options;
    const responds = (id: string): boolean => servers.some((server) => server.id === id && server.healthy);
    const moved = raft.configuration().find((peer) => peer.voter && peer.movedFrom !== undefined && responds(peer.id));
    if (moved === undefined) return undefined;
    return {
      description: `server ${moved.name} has moved from ${moved.movedFrom} to ${moved.address}`,
      run: () => raft.addVoter(moved),
    };
  }

  /** For how long each failed member has been failed, in milliseconds. */
  #countFailed(): ReadonlyMap<string, number> {
    const nowMs = this.#options.clock.monotonicMs();
    const failed = this.#members().filter((member) => member.status === "failed");
    this.#failedFromMs = new Map(failed.map(({ id }) => [id, this.#failedFromMs.get(id) ?? nowMs]));
    return new Map([...this.#failedFromMs].map(([id, fromMs]) => [id, nowMs - fromMs]));
  }

  async #remove(member: Pick<Member, "id">): Promise<void> {
    const { raft } = this.#options;
    await raft.removePeer(member.id);
    raft.forgetPeerAddress(member.id);
  }

  async #cleanUp(member: Member): Promise<void> {
    await this.#remove(member);
    // Stops the others from probing it. If it is alive, it refutes this with a newer record.
    this.#options.membership.forceLeave(member.name, false);
  }
}

/** A failed server is removed only if enough voters remain and a quorum of them is healthy. */
function canRemove(server: ServerHealth, servers: readonly ServerHealth[], config: AutopilotConfig): boolean {
  if (!config.CleanupDeadServers || server.leader) return false;
  const rest = servers.filter((other) => other.voter && other.id !== server.id);
  const healthy = rest.filter((other) => other.healthy).length;
  if (server.voter && rest.length < Math.max(config.MinQuorum, VOTERS_MIN)) return false;
  return rest.length > 0 && healthy >= quorumOf(rest.length);
}
