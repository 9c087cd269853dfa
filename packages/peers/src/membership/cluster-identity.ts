import type { ReadView } from "@steppe/state";

import type { Member, MemberRecord } from "./member.js";

/** The key of the cluster's identity in table `meta`: a UUID that its first leader has made. */
export const CLUSTER_KEY = "cluster";

/** Which cluster this state is of; "" until a leader has said so. */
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

/** What is known of the clusters here. */
export interface KnownClusters {
  readonly self: MemberRecord;
  readonly members: readonly Member[];
  /** Whether this server's Raft configuration names that one. */
  readonly isPeer: (id: string) => boolean;
}

/**
 * Whether that server is of another cluster that has the name of a region which is known here. Two such clusters would follow each other's
 * leaders, and one of them would lose its data. A server without data is of none yet.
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
  // One of them has not heard yet which cluster it is of, or cannot say it: then the log knows.
  return !isPeer(record.id);
}
