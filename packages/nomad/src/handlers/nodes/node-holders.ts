// One process at a time holds a node's ID. A copy of the data directory has the ID and the secret too, so a
// registration by another process is either a restart, a move to another machine, or a clone.
import { locationOfInstance, NODE_INSTANCE_ATTRIBUTE } from "@steppe/api";
import { instanceAt, type ServerContext } from "@steppe/server-context";
import { defineErrors } from "@steppe/shared";
import { isUnreachableNode, type Node, NodeStatus } from "@steppe/structs";

const errors = defineErrors({
  duplicateNode: {
    message: "Node {name} at {address} has the same ID and is running, because one data_dir is a copy of the other.",
    status: 409,
  },
  holderUnknown: {
    message: "Another agent has registered with this node's ID: waiting to see whether it still runs",
    status: 503,
  },
});

/** A refused agent reports itself three times in this time. */
const REFUSAL_SHOWN_MS = 60_000;

/** What the leader remembers about a node whose ID two agents want. */
interface Dispute {
  /** When a holder that has sent no heartbeat counts as gone. */
  waitUntilMs?: number;
  holderHasAnswered?: boolean;
  refusal?: { readonly message: string; readonly atMs: number };
}

const disputes = new WeakMap<ServerContext["state"], Map<string, Dispute>>();

function disputeOver({ state }: ServerContext, nodeID: string): Dispute {
  const byNode = disputes.get(state) ?? new Map<string, Dispute>();
  const dispute = byNode.get(nodeID) ?? {};
  disputes.set(state, byNode.set(nodeID, dispute));
  return dispute;
}

export const instanceOf = ({ Attributes }: Node): string => Attributes?.[NODE_INSTANCE_ATTRIBUTE] ?? "";

/** What the registering process knows about its own past. */
interface Claim {
  /** The servers have accepted this process before, and have given the ID to another since. */
  readonly WasRegistered: boolean;
  /** It has never missed a heartbeat. */
  readonly WasInContact: boolean;
}

/**
 * Lets `claimant` take the ID from `holder` unless the holder still answers. A new process does not wait for a holder
 * that the servers cannot reach, because that would delay every node that has moved. If that holder does run, its next
 * heartbeat gets the ID back.
 * @throws 409, or 503 until it is known
 */
export async function checkHolder(context: ServerContext, holder: Node, claimant: Node, claim: Claim): Promise<void> {
  const [held, claimed] = [instanceOf(holder), instanceOf(claimant)];
  // An older agent cannot say which process it is.
  if (held === "" || held === claimed || isUnreachableNode(holder)) return;
  // The lock on the data directory proves that the earlier process has exited.
  if (!claim.WasRegistered && locationOfInstance(held) === locationOfInstance(claimed)) return;
  if (claim.WasInContact && claimed < held) return;
  const answering = await instanceAt(context, holder);
  if (answering === claimed) return;
  if (answering === undefined && (!claim.WasRegistered || !hasSentHeartbeat(context, holder))) return;
  await refuseDuplicate(context, holder, claimant);
}

/** Whether the holder has sent a heartbeat since the first of these calls. @throws 503 while one may still come */
function hasSentHeartbeat(context: ServerContext, { ID }: Node): boolean {
  const dispute = disputeOver(context, ID);
  const nowMs = context.clock.monotonicMs();
  // The node must not count as down meanwhile: one of the two agents is running.
  if (dispute.waitUntilMs === undefined || nowMs > dispute.waitUntilMs + REFUSAL_SHOWN_MS)
    Object.assign(dispute, { waitUntilMs: nowMs + context.duties.heartbeat(ID), holderHasAnswered: false });
  if (!dispute.holderHasAnswered && nowMs < (dispute.waitUntilMs ?? 0)) throw errors.holderUnknown();
  delete dispute.waitUntilMs;
  return dispute.holderHasAnswered === true;
}

/** Records that an agent with the holder's ID is refused, as an event and for the holder to learn. @throws 409 */
export async function refuseDuplicate(
  context: ServerContext,
  holder: Node,
  refused: Pick<Node, "Name" | "HTTPAddr">,
): Promise<never> {
  const { clock, logger, propose, state } = context;
  const message =
    `The agent ${refused.Name} at ${refused.HTTPAddr} is refused, because it has the same ID as node ${holder.Name}. ` +
    "On that machine, set a name of its own, stop the agent, move its data_dir away, and start it again";
  const dispute = disputeOver(context, holder.ID);
  dispute.refusal = { message, atMs: clock.monotonicMs() };
  const current = state.get("nodes", holder.ID);
  if (current?.Status === NodeStatus.ready && !current.Events.some(({ Message }) => Message === message)) {
    logger.warn(message, { nodeID: holder.ID });
    const { ID: nodeID, Status: status } = current;
    await propose("nodeStatusUpdate", { nodeID, status, nowMs: clock.nowMs(), message, evaluations: [] });
  }
  throw errors.duplicateNode({ name: holder.Name, address: holder.HTTPAddr });
}

/** Call this at each heartbeat of the holder. Returns the message about a refused agent that is still running. */
export function noteHolder({ state, clock }: ServerContext, nodeID: string): string | undefined {
  const dispute = disputes.get(state)?.get(nodeID);
  if (dispute === undefined) return undefined;
  dispute.holderHasAnswered = true;
  const { refusal, waitUntilMs = -Infinity } = dispute;
  const isRecent = (atMs: number): boolean => clock.monotonicMs() - atMs < REFUSAL_SHOWN_MS;
  if (refusal !== undefined && isRecent(refusal.atMs)) return refusal.message;
  if (!isRecent(waitUntilMs)) disputes.get(state)?.delete(nodeID);
  return undefined;
}
