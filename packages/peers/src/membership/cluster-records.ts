import type { Random } from "@steppe/shared";
import type { ReadView } from "@steppe/state";

import type { RecoveredCluster } from "../raft/peers-file.js";
import type { Propose } from "../raft/propose.js";
import { CLUSTER_KEY, FORMER_CLUSTERS_KEY, formerClustersOf, ORIGIN_KEY, originOf } from "./cluster-identity.js";

/** How many recoveries are remembered. Node agents send the list with every request. */
const FORMER_CLUSTERS_MAX = 4;

/** The cluster's IDs before its recoveries, including one that no leader has written to the state yet. */
export function formerClusters(state: ReadView, recovered: RecoveredCluster | undefined): readonly string[] {
  const stored = formerClustersOf(state);
  const isNew = recovered !== undefined && recovered.formerCluster !== "" && !stored.includes(recovered.formerCluster);
  return isNew ? [...stored, recovered.formerCluster].slice(-FORMER_CLUSTERS_MAX) : stored;
}

/** A new leader writes the cluster's ID: the one that it knows, or a new one if the cluster has none. */
export async function recordClusterIdentity(
  { state, propose, random }: { state: ReadView; propose: Propose; random: Random },
  cluster: string | undefined,
  recovered: RecoveredCluster | undefined,
): Promise<void> {
  const former = formerClusters(state, recovered);
  if (former.at(-1) !== formerClustersOf(state).at(-1)) {
    // Node agents know the state by its origin, which a recovery does not change. Writing it also makes them report
    // again what only the lost servers may have had.
    await propose("metaSet", { key: ORIGIN_KEY, value: originOf(state) });
    await propose("metaSet", { key: FORMER_CLUSTERS_KEY, value: former });
  }
  await propose("metaSet", { key: CLUSTER_KEY, value: cluster ?? random.uuid(), onlyIfMissing: cluster === undefined });
}
