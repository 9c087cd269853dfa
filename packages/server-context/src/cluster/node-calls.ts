import { clusterOf } from "@steppe/peers";
import { Query, withChanges, withoutParameters } from "@steppe/pipeline";
import type { StateStore } from "@steppe/state";

import type { NodeAgents } from "../server-context.js";

/**
 * Adds the server's cluster ID to each of its calls to a node. Servers that a recovery has left out can still elect a
 * leader, which must not detach a volume or delete its files. A copy of the cluster that was restored from a snapshot
 * has the nodes' secrets too. So a node obeys only the cluster that has last accepted its heartbeat.
 */
export function withClusterID(nodeAgents: NodeAgents, state: StateStore): NodeAgents {
  return {
    serve: (node, request) => {
      const given = withoutParameters(request.query.text, ["cluster"]);
      const query = new Query(`cluster=${clusterOf(state)}${given && `&${given}`}`);
      return nodeAgents.serve(node, withChanges(request, { query }));
    },
  };
}
