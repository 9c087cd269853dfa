import { matchesGlob } from "@steppe/shared/glob";

import { useLiveList } from "../data/live.js";
import type { NodeRow } from "../data/rows.js";
import { plural } from "../format.js";
import { nodesSpec } from "../pages/cluster/node-requests.js";

interface NoNodeProps {
  /** As the job names them; they may have wildcards. */
  readonly datacenters: readonly string[];
  readonly pool: string;
}

/** Why the scheduler had no node to look at: there is none where the job wants to be, or none of them is ready. */
export function NoNode({ datacenters, pool }: NoNodeProps) {
  const nodes = useLiveList<NodeRow>(nodesSpec).value;
  if (nodes === undefined) return <>No nodes were checked.</>;
  const inPool = nodes.filter((node) => pool === "all" || node.NodePool === pool);
  const inPlace = inPool.filter((node) => datacenters.some((pattern) => matchesGlob(node.Datacenter, pattern)));
  const there = [...new Set(inPool.map((node) => node.Datacenter))].sort();
  if (inPool.length === 0) return <>There is no node in the pool {pool}.</>;
  if (inPlace.length > 0)
    return (
      <>
        {plural(inPlace.length, "node")} of the pool {pool} {inPlace.length === 1 ? "is" : "are"} in{" "}
        {datacenters.join(", ")}, but none is ready and eligible.
      </>
    );
  return (
    <>
      No node is in the datacenter {datacenters.join(", ")}: those of the pool {pool} are in {there.join(", ")}.
    </>
  );
}
