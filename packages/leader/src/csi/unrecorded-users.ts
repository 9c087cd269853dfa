import { hasUnrecordedRecovery, restoredAt } from "@steppe/peers";
import type { ServerContext } from "@steppe/server-context";
import { errorMessage } from "@steppe/shared";
import { type CSIClaim, isUnreachableNode } from "@steppe/structs";

import { type PluginCallContext, releaseOnNode } from "./plugin-calls.js";

export type UnrecordedUsersContext = PluginCallContext &
  Pick<ServerContext, "members"> & { readonly raft: Pick<ServerContext["raft"], "readIndex"> };

/**
 * The allocations that use a claim's volume on its node although the claims do not show it. A restore or a recovery
 * loses claims, so after one only the node knows whether the last claim is also the last user.
 * @throws if the node does not respond, or the claim's own allocation still runs
 */
export async function unrecordedUsers(
  context: UnrecordedUsersContext,
  claim: CSIClaim,
  signal: AbortSignal,
): Promise<readonly string[]> {
  const restoreIndex = hasUnrecordedRecovery(context) ? Infinity : restoredAt(context.state);
  if (restoreIndex === 0 || claim.UnusedSinceRestore === restoreIndex) return [];
  const node = context.state.get("nodes", claim.NodeID);
  // Otherwise one restore would make every later attachment to a failing node wait for an operator.
  if (claim.CreateIndex > restoreIndex && (!node || isUnreachableNode(node))) return [];
  const unconfirmed = (reason: string): Error =>
    new Error(
      `after a restore or a recovery, the node must confirm that it does not use the volume: ${reason}. ` +
        `If it does not for certain: steppe volume detach -force '${claim.VolumeID}' ${claim.NodeID}`,
    );
  if (!node) throw unconfirmed("the node is unknown");
  const users = await releaseOnNode(context, node, claim, signal).catch((error: unknown) => {
    throw unconfirmed(errorMessage(error));
  });
  // The node may have taken long to respond, and this leader may have been replaced meanwhile.
  await context.raft.readIndex();
  return users;
}
