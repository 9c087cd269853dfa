import type { Clock } from "@steppe/shared";
import { ProgressState, type ProgressStatus } from "raft-ts";

import type { RaftDriver } from "../raft/driver.js";
import { raftIdOf } from "../raft/raft-id.js";
import { type AutopilotConfig, durationMs } from "./autopilot-config.js";
import type { Member } from "./member.js";

/** A server of Raft's configuration as the leader sees it. */
export interface ServerHealth {
  readonly id: string;
  readonly name: string;
  /** `host:port` of its RPC. */
  readonly address: string;
  readonly memberStatus: Member["status"] | "none";
  readonly version: string;
  readonly leader: boolean;
  readonly voter: boolean;
  readonly healthy: boolean;
  /** Milliseconds since the last message from it; undefined if there has been none. */
  readonly lastContactMs: number | undefined;
  readonly lastTerm: number;
  readonly lastIndex: number;
  /** When `healthy` last changed, by the wall clock. `stableMs` is the time since then. */
  readonly stableSinceMs: number;
  readonly stableMs: number;
}

/** The inputs of the health check, supplied by `RaftDriver` and `Membership`. */
export interface HealthSources {
  readonly raft: Pick<RaftDriver, "configuration" | "status" | "msSinceContact" | "leader" | "term">;
  readonly members: () => readonly Member[];
  readonly differs: (id: string) => boolean;
  readonly clock: Clock;
}

interface HealthHistory {
  healthy: boolean;
  /** Wall clock, for display. */
  sinceMs: number;
  /** Monotonic, for decisions. */
  stableFromMs: number;
}

/**
 * Tracks the health of each server in the Raft configuration, and for how long it has been stable under this leader.
 */
export class ServersHealth {
  readonly #sources: HealthSources;
  #records = new Map<string, HealthHistory>();

  constructor(sources: HealthSources) {
    this.#sources = sources;
  }

  /** Clears the history when leadership is lost. */
  reset(): void {
    this.#records = new Map();
  }

  /** Evaluates the health of all servers now. Only meaningful on the leader. */
  evaluate(config: AutopilotConfig): readonly ServerHealth[] {
    const { raft, clock, differs } = this.#sources;
    const status = raft.status();
    const leader = raft.leader()?.id;
    const members = new Map(this.#sources.members().map((member) => [member.id, member]));
    const records = new Map<string, HealthHistory>();
    const servers = raft.configuration().map((peer): ServerHealth => {
      const member = members.get(peer.id);
      const leads = peer.id === leader;
      const progress = status?.progress.get(raftIdOf(peer.id));
      const lastIndex = leads ? (status?.lastIndex ?? 0) : (progress?.match ?? 0);
      const lastContactMs = leads ? 0 : raft.msSinceContact(peer.id);
      const healthy =
        leads ||
        (member?.status === "alive" &&
          !differs(peer.id) &&
          lastContactMs !== undefined &&
          lastContactMs <= durationMs(config.LastContactThreshold) &&
          (status?.lastIndex ?? 0) - lastIndex <= config.MaxTrailingLogs &&
          isReplicating(progress));
      const before = this.#records.get(peer.id);
      const record =
        before?.healthy === healthy ? before : { healthy, sinceMs: clock.nowMs(), stableFromMs: clock.monotonicMs() };
      records.set(peer.id, record);
      return {
        id: peer.id,
        name: member?.name ?? peer.name,
        address: peer.address,
        memberStatus: member?.status ?? "none",
        version: member?.build ?? "",
        leader: leads,
        voter: peer.voter,
        healthy,
        lastContactMs,
        // Raft compares terms when it matches entries, so a replicating follower is in the leader's term.
        lastTerm: leads || isReplicating(progress) ? raft.term() : 0,
        lastIndex,
        stableSinceMs: record.sinceMs,
        stableMs: clock.monotonicMs() - record.stableFromMs,
      };
    });
    this.#records = records;
    return servers;
  }
}

/** Whether the server's log matches the leader's up to some entry, and it is receiving new entries. */
function isReplicating(progress: ProgressStatus | undefined): boolean {
  return progress?.state === ProgressState.replicate;
}

/** How many voters may be lost while the healthy ones are still a quorum. */
export function failureTolerance(servers: readonly ServerHealth[]): number {
  const voters = servers.filter((server) => server.voter);
  const healthy = voters.filter((server) => server.healthy).length;
  return Math.max(0, healthy - quorumOf(voters.length));
}

export function quorumOf(voters: number): number {
  return Math.floor(voters / 2) + 1;
}
