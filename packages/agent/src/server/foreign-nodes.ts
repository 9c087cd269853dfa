import type { IncomingMessage } from "node:http";

import { NODE_CLUSTER_HEADER, NODE_FORMER_CLUSTERS_HEADER } from "@steppe/api";
import { acceptsNodeFrom, isAdopted } from "@steppe/nomad";
import { type Membership, originOf } from "@steppe/peers";
import { type ApiResponse, errorResponse, httpErrors } from "@steppe/pipeline";
import { type Clock, defineErrors, isUUID, type Logger } from "@steppe/shared";
import type { ReadView } from "@steppe/state";

const WARNING_INTERVAL_MS = 60_000;

const errors = defineErrors({
  foreignNode: { message: "this node's allocations came from another cluster", status: 421 },
  noClusterYet: { message: "this server does not belong to a cluster yet", status: 503 },
  leftOut: {
    message:
      "this node belongs to a cluster that was recovered with peers.json, which left this server out. To keep this server's cluster instead, run `steppe node adopt {clusterID}` against it",
    status: 503,
  },
});

/**
 * Refuses every request of a node whose allocations came from another cluster. An empty cluster would otherwise make
 * the node stop its tasks and delete their files, and make their templates render without any data. The same goes for
 * a server whose history has ended.
 */
export class ForeignNodeGuard {
  readonly #context: { state: Pick<ReadView, "get">; clock: Clock; logger: Logger };
  readonly #membership: Pick<Membership, "exclusion" | "self">;
  #warnedMs = -Infinity;

  constructor(
    context: { state: Pick<ReadView, "get">; clock: Clock; logger: Logger },
    membership: Pick<Membership, "exclusion" | "self">,
  ) {
    this.#context = context;
    this.#membership = membership;
  }

  refuse({ headers, socket }: IncomingMessage): ApiResponse | undefined {
    const clusterID = headers[NODE_CLUSTER_HEADER];
    if (typeof clusterID !== "string") return undefined;
    // The request may be forwarded to another region, which is another cluster.
    delete headers[NODE_CLUSTER_HEADER];
    const { state, clock, logger } = this.#context;
    if (this.#membership.exclusion !== undefined) return errorResponse(httpErrors.excluded());
    const { cluster } = this.#membership.self();
    const wasLeftOut = cluster !== undefined && headers[NODE_FORMER_CLUSTERS_HEADER]?.includes(cluster) === true;
    if (wasLeftOut && !isAdopted(state, clusterID, clock.nowMs())) return errorResponse(errors.leftOut({ clusterID }));
    if (acceptsNodeFrom(state, clusterID, clock.nowMs())) return undefined;
    if (originOf(state) === "") return errorResponse(errors.noClusterYet());
    if (isUUID(clusterID) && clock.monotonicMs() - this.#warnedMs >= WARNING_INTERVAL_MS) {
      this.#warnedMs = clock.monotonicMs();
      logger.warn(
        "refusing nodes that run the tasks of another cluster. Restore a snapshot of that cluster, or run " +
          `\`steppe node adopt ${clusterID}\`, which stops those tasks and deletes their files`,
        { address: socket.remoteAddress },
      );
    }
    return errorResponse(errors.foreignNode());
  }
}
