import type { ParsedRequest, WriteResult } from "@steppe/pipeline";
import type { RaftPeer } from "@steppe/peers";
import { requireOtherCopies } from "../images/server-removal.js";
import type { ServerContext } from "../server-context.js";
import { clusterErrors as errors } from "./errors.js";

/** Takes the server that `?id=` or `?address=` names out of Raft's configuration. */
export async function removePeer(context: ServerContext, request: ParsedRequest): Promise<WriteResult> {
  const peer = namedPeer(context, request, errors.peerMissing());
  if (context.images) await requireOtherCopies(context.state, context.images.servers(), peer.id);
  await context.operations.removePeer(peer.id);
  context.logger.warn(`raft: server ${peer.name} (${peer.id}) was removed by an operator`);
  return {};
}

/** Transfers leadership to the server that `?id=` or `?address=` names. */
export async function transferLeadership(context: ServerContext, request: ParsedRequest): Promise<WriteResult> {
  const to = namedPeer(context, request, errors.transferTargetMissing());
  const from = context.raft.leader();
  const noop = from?.id === to.id;
  if (!noop) {
    if (!to.voter) throw errors.transferToNonVoter({ id: to.id });
    await context.operations.transferLeadership(to.id);
  }
  const pair = (peer: RaftPeer | undefined) => ({ ID: peer?.id ?? "", Address: peer?.address ?? "" });
  return { data: { From: pair(from), To: pair(to), Noop: noop, Err: null, Index: 0 } };
}

/** The server that `?id=` or `?address=` names. @throws 400, 404 */
function namedPeer(context: ServerContext, { query }: ParsedRequest, missing: Error): RaftPeer {
  const [id, address] = [query.get("id") ?? "", query.get("address") ?? ""];
  if (id === "" && address === "") throw missing;
  if (id !== "" && address !== "") throw errors.peerNamedTwice();
  const peers = context.raft.configuration();
  const found = peers.find((peer) => (id === "" ? peer.address === address : peer.id === id.toLowerCase()));
  if (found === undefined)
    throw errors.peerNotFound(id === "" ? { by: "address", value: address } : { by: "id", value: id });
  return found;
}

/** `NAME.REGION`. Bootstrap servers are stored with the region suffix, and servers added later without it. */
export function memberName(name: string, region: string): string {
  return name.endsWith(`.${region}`) ? name : `${name}.${region}`;
}
