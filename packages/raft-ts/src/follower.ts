// The follower role: stores the leader's entries, and forwards requests that are intended for the leader.

import { campaign } from "./election.js";
import { ReadOnlyOption } from "./config.js";
import { RaftError } from "./errors.js";
import { handleAppend, handleHeartbeat, handleSnapshot } from "./leader-messages.js";
import { isPromised } from "./lease.js";
import type { Raft } from "./raft.js";
import { MessageType, NONE, type Message, type MessageHandlers } from "./types.js";

/** Other message types are responses to a role that this node no longer has, and are ignored. */
export const followerHandlers: MessageHandlers<Raft> = {
  [MessageType.msgProp]: forwardProposal,
  [MessageType.msgApp](raft, message) {
    hearFromLeader(raft, message.from);
    handleAppend(raft, message);
  },
  [MessageType.msgHeartbeat](raft, message) {
    hearFromLeader(raft, message.from);
    handleHeartbeat(raft, message);
  },
  [MessageType.msgSnap](raft, message) {
    hearFromLeader(raft, message.from);
    handleSnapshot(raft, message);
  },
  [MessageType.msgTransferLeader]: forwardToLeader,
  [MessageType.msgReadIndex]: forwardToLeader,
  [MessageType.msgForgetLeader]: forgetLeader,
  [MessageType.msgTimeoutNow](raft) {
    // No pre-vote: the leader itself has ordered this election.
    campaign(raft, "transfer");
  },
  [MessageType.msgReadIndexResp](raft, message) {
    if (message.context !== undefined) raft.readStates.push({ index: message.index, context: message.context });
  },
};

function hearFromLeader(raft: Raft, from: number): void {
  raft.electionElapsed = 0;
  raft.lead = from;
}

function forwardProposal(raft: Raft, message: Message): void {
  if (raft.lead === NONE || raft.config.disableProposalForwarding) throw new RaftError("proposalDropped");
  forwardToLeader(raft, message);
}

function forwardToLeader(raft: Raft, message: Message): void {
  if (raft.lead === NONE) {
    raft.logger?.info?.(`${raft.id} knows no leader to forward a request to; dropped`);
    return;
  }
  // Copy the caller's message instead of modifying it. `from` stays the original sender, which gets the response.
  raft.send({ ...message, to: raft.lead, term: 0 });
}

function forgetLeader(raft: Raft): void {
  // With a lease-based readOnlyOption the leader is never forgotten, as in etcd. The lease itself relies only on the
  // promise.
  if (raft.config.readOnlyOption === ReadOnlyOption.leaseBased) {
    raft.logger?.error?.("ignoring msgForgetLeader: a leader may rely on its lease");
  } else if (isPromised(raft)) {
    raft.logger?.info?.("ignoring msgForgetLeader: the promise to the leader has not expired yet");
  } else if (raft.lead !== NONE) {
    raft.logger?.info?.(`${raft.id} forgetting leader ${raft.lead} at term ${raft.term}`);
    raft.lead = NONE;
  }
}
