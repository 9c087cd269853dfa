import { matchesGlob } from "@steppe/shared/glob";

import { useLiveList } from "../data/live.js";
import type { NodeRow } from "../data/rows.js";
import { plural } from "../format.js";
import { nodesSpec } from "../data/node-requests.js";

interface NoNodeProps {
  /** The job's datacenters, which may contain wildcards. */
  readonly datacenters: readonly string[];
  readonly pool: string;
}

/** Explains why the scheduler evaluated no nodes: none is in the job's pool and datacenters, or none is ready. */
export function NoNode({ datacenters, pool }: NoNodeProps) {
  const nodes = useLiveList<NodeRow>(nodesSpec).value;
  if (nodes === undefined) return <>No nodes were checked.</>;
  const inPool = nodes.filter((node) => pool === "all" || node.NodePool === pool);
  const inDatacenters = inPool.filter((node) => datacenters.some((pattern) => matchesGlob(node.Datacenter, pattern)));
  const poolDatacenters = [...new Set(inPool.map((node) => node.Datacenter))].sort();
  if (inPool.length === 0) return <>There is no node in the pool {pool}.</>;
  if (inDatacenters.length > 0)
    return (
      <>
        {plural(inDatacenters.length, "node")} of the pool {pool} {inDatacenters.length === 1 ? "is" : "are"} in{" "}
        {datacenters.join(", ")}, but none is ready and eligible.
      </>
    );
  return (
    <>
      No node is in the datacenter {datacenters.join(", ")}: those of the pool {pool} are in{" "}
      {poolDatacenters.join(", ")}.
    </>
  );
}
