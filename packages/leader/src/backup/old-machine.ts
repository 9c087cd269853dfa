// A node is also silent when only its agent is stopped. Its database still takes writes, which a restore would lose.
import type { ServerContext } from "@steppe/server-context";
import { type DynamicHostVolume, isUnresponsiveNode, type Node, sharesMachine } from "@steppe/structs";

import { errors } from "./errors.js";
import { areBackupsSuspended } from "./settings.js";

/** @throws 409 if the node of one of these volumes is silent, although its machine responds */
export async function checkMachinesAreOff(
  { state, duties }: Pick<ServerContext, "state" | "duties">,
  volumes: readonly Pick<DynamicHostVolume, "NodeID">[],
): Promise<void> {
  // A restored cluster has the nodes of the original one, which may be meant to run on.
  if (areBackupsSuspended(state)) return;
  const isAddressReused = ({ HTTPAddr }: Node): boolean =>
    [...state.scan("nodes")].some((other) => other.HTTPAddr === HTTPAddr && !isUnresponsiveNode(other));
  const suspects = [...new Set(volumes.map(({ NodeID }) => NodeID))]
    .flatMap((id) => state.get("nodes", id) ?? [])
    .filter((node) => isUnresponsiveNode(node) && !sharesMachine(node) && !isAddressReused(node));
  const responses = await Promise.all(suspects.map((node) => duties.machineResponds(node)));
  const running = suspects[responses.indexOf(true)];
  if (running) throw errors.machineResponds({ node: running.Name });
}
