import type { ReadView } from "@steppe/state";

import type { Member, MemberRecord, Members } from "./member.js";

/** The key of the cluster ID in table `meta`: a UUID that the first leader generates. */
export const CLUSTER_KEY = "cluster";

/** The ID of the cluster that this state belongs to; "" until a leader has written it. */
export function clusterOf(state: Pick<ReadView, "get">): string {
  const id = state.get("meta", CLUSTER_KEY)?.Value;
  return typeof id === "string" ? id : "";
}

/** The key in table `meta` under which a restore records the origin of the snapshot. */
export const ORIGIN_KEY = "origin";

/**
 * The cluster in which this state began; "" until the first leader has named the cluster. Unlike `clusterOf` it moves
 * with a snapshot, so node agents recognize their own state on new servers.
 */
export function originOf(state: Pick<ReadView, "get">): string {
  const id = state.get("meta", ORIGIN_KEY)?.Value;
  return typeof id === "string" ? id : clusterOf(state);
}

/** The key in table `meta` of the IDs that the cluster had before it was recovered with a peers file. */
export const FORMER_CLUSTERS_KEY = "former-clusters";

/** Servers that still have one of these cluster IDs were left out of a recovery. */
export const formerClustersOf = (state: Pick<ReadView, "get">): readonly string[] =>
  (state.get("meta", FORMER_CLUSTERS_KEY)?.Value ?? []) as string[];

/**
 * The index at which a restore or a recovery has last dropped acknowledged writes; 0 if none has. Both write the row of
 * the origin.
 */
export const restoredAt = (state: Pick<ReadView, "get">): number => state.get("meta", ORIGIN_KEY)?.ModifyIndex ?? 0;

/**
 * Whether this server was recovered with a peers file, and its state does not show that yet. A new leader's loops and
 * handlers start before it has recorded the recovery.
 */
export function hasUnrecordedRecovery(server: {
  state: Pick<ReadView, "get">;
  members: Pick<Members, "self">;
}): boolean {
  const [own = "", recorded] = [server.members.self().cluster, clusterOf(server.state)];
  return own !== "" && recorded !== "" && own !== recorded;
}

/** What this server knows about its own cluster and those of other regions. */
export interface KnownClusters {
  readonly self: MemberRecord;
  readonly members: readonly Member[];
  /** Whether a server is in this server's Raft configuration. */
  readonly isPeer: (id: string) => boolean;
}

/**
 * Whether a server belongs to a different cluster that uses the name of a known region. Two such clusters would follow
 * each other's leaders, and one would lose its data. A server without data belongs to no cluster yet.
 */
export function isOfAnotherCluster(record: MemberRecord, { self, members, isPeer }: KnownClusters): boolean {
  const { cluster = "", region } = record;
  if (region !== self.region) {
    const differs = (member: Member): boolean => (member.cluster ?? cluster) !== cluster;
    const isReplaced = ({ name, serfAddress }: Member): boolean =>
      name === record.name && serfAddress === record.serfAddress;
    return (
      cluster !== "" &&
      members.some((one) => one.region === region && one.status === "alive" && differs(one) && !isReplaced(one))
    );
  }
  if (record.id === self.id || !record.bootstrapped || !self.bootstrapped) return false;
  if (cluster !== "" && self.cluster !== undefined) return cluster !== self.cluster;
  // One of the two does not know its cluster ID yet, or is too old to send it, so the Raft configuration decides.
  return !isPeer(record.id);
}
