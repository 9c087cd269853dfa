// A node is also silent when only its agent is stopped. Its database still takes writes, which a restore would lose.
import type { ServerContext } from "@steppe/server-context";
import type { ReadView } from "@steppe/state";
import { type DynamicHostVolume, isUnresponsiveNode, type Node, sharesMachine } from "@steppe/structs";

import { errors } from "./errors.js";
import { areBackupsSuspended } from "./settings.js";

/** @throws 409 if the node of one of these volumes is silent, although its machine responds */
export async function checkMachinesAreOff(
  { state, duties }: Pick<ServerContext, "state" | "duties">,
  volumes: readonly Pick<DynamicHostVolume, "NodeID">[],
): Promise<void> {
  const nodes = [...new Set(volumes.map(({ NodeID }) => NodeID))].flatMap((id) => state.get("nodes", id) ?? []);
  const suspects = withOwnMachine(state, nodes.filter(isUnresponsiveNode));
  const responses = await Promise.all(suspects.map((node) => duties.machineResponds(node, "any")));
  const running = suspects[responses.indexOf(true)];
  if (running) throw errors.machineResponds({ node: running.Name });
}

/** Those of the nodes at whose address only their own machine can respond. */
export function withOwnMachine(
  view: ReadView,
  nodes: readonly Node[],
  all: Iterable<Node> = view.scan("nodes"),
): Node[] {
  // A restored cluster has the nodes of the original one, which may be meant to run on.
  if (nodes.length === 0 || areBackupsSuspended(view)) return [];
  const ids = new Set(nodes.map(({ ID }) => ID));
  const others = [...all].filter((node) => !ids.has(node.ID) && !isUnresponsiveNode(node));
  const reused = new Set(others.map(({ HTTPAddr }) => HTTPAddr));
  return nodes.filter((node) => !sharesMachine(node) && !reused.has(node.HTTPAddr));
}
