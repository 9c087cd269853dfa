// Allocations on nodes that do not respond. Their tasks may still run, and no report of their end can be expected.
import { NS_PER_MS, NS_PER_SECOND } from "@steppe/shared";
import type { Node } from "@steppe/structs";
import { isLostButMayRun, removalAdvice } from "@steppe/structs/disconnect-policy";
import type { AllocationFacts } from "@steppe/structs/outcomes";
import { AllocClientStatus, isUnreachableNode, NodeStatus, terminalStatus } from "@steppe/structs/status";

import type { Invocation } from "../invocation.js";
import { undefinedIfDenied } from "../objects/resolve.js";
import { unfinished, type Verdict } from "./verdict.js";

export const isUnreachable = ({ ClientStatus }: AllocationFacts): boolean =>
  ClientStatus === AllocClientStatus.unknown || ClientStatus === AllocClientStatus.lost;

/**
 * The verdict if all allocations that have yet to stop are on unreachable nodes, which may never return. `outcome` is a
 * sentence about what the command has achieved.
 */
export function judgeUnreachable(left: readonly AllocationFacts[], outcome?: string): Verdict | undefined {
  const [first] = left;
  if (!first || !left.every(isUnreachable)) return undefined;
  const { Name, NodeName } = first;
  const others = left.length > 1 ? `, and so may ${left.length - 1} more` : "";
  const onReturn = terminalStatus(first)
    ? "It stops after the node returns"
    : "When the node has returned, run the command again";
  const next = [`${onReturn}: see \`steppe node status ${NodeName}\``, ...removalAdvice(first)];
  const text = `${Name} may still run, because its node does not respond${others}`;
  return unfinished(outcome ? `${text}. ${outcome}` : text, next.join("\n    "));
}

/** Undefined if the node has been removed. */
export const findNode = ({ api }: Invocation, id: string): Promise<Node | "denied" | undefined> =>
  api.find("getNode", { id }).catch((error: unknown) => undefinedIfDenied(error) ?? ("denied" as const));

/**
 * The lost allocations that may still run, no matter when they were lost. The nodes are read after the allocations,
 * because a node that was read earlier may have gone down since.
 */
export async function findLostThatMayRun(
  invocation: Invocation,
  allocations: readonly AllocationFacts[],
): Promise<AllocationFacts[]> {
  const { api } = invocation;
  const lost = allocations.filter(({ ClientStatus }) => ClientStatus === AllocClientStatus.lost);
  const found: AllocationFacts[] = [];
  for (const [id, ofNode] of Map.groupBy(lost, ({ NodeID }) => NodeID)) {
    const node = await findNode(invocation, id);
    if (node === undefined || (node !== "denied" && !isUnreachableNode(node))) continue;
    let isAssumed = false;
    for (const { ID } of ofNode) {
      // A row of a list lacks the job, and with it `stop_on_client_after`.
      const alloc = await api.find("getAllocation", { id: ID, query: { node_status: true } });
      if (alloc === undefined) continue;
      // Older servers do not add the node's status.
      isAssumed ||= node === "denied" && alloc.NodeStatus === undefined;
      const reported = {
        Status: alloc.NodeStatus ?? NodeStatus.down,
        StatusUpdatedAt: alloc.ModifyTime / NS_PER_SECOND,
      };
      // This machine's clock may be behind that of the servers.
      const nowMs = Math.max(Date.now(), alloc.ModifyTime / NS_PER_MS);
      if (isLostButMayRun(alloc, node === "denied" ? reported : node, nowMs)) found.push(alloc);
    }
    if (isAssumed)
      invocation.note(`Warning: the token cannot read nodes, so ${ofNode[0]?.NodeName} counts as still unreachable`);
  }
  return found;
}
