// The entry point for ticks and messages. A message's term is handled here before a role's handler sees it.

import { campaignTransfer, candidateHandlers, handleVoteRequest, learnCommitted, startElection } from "./election.js";
import { followerHandlers } from "./follower.js";
import { checkQuorum, leaderHandlers } from "./leader.js";
import { isPromised } from "./lease.js";
import { newMessage } from "./messages.js";
import { advanceApplied } from "./proposals.js";
import type { Raft } from "./raft.js";
import { broadcastHeartbeat, payloadSize } from "./replication.js";
import { entriesSize } from "./storage.js";
import { MessageType, NONE, RaftState, type Message, type MessageHandlers, type Snapshot } from "./types.js";

export function tick(raft: Raft): void {
  raft.ticks++;
  if (raft.state === RaftState.leader) tickLeader(raft);
  else tickElection(raft);
}

function tickElection(raft: Raft): void {
  raft.electionElapsed++;
  if (!raft.promotable() || raft.electionElapsed < raft.randomizedElectionTimeout) return;
  raft.electionElapsed = 0;
  startElection(raft);
}

function tickLeader(raft: Raft): void {
  raft.heartbeatElapsed++;
  raft.electionElapsed++;
  if (raft.electionElapsed >= raft.config.electionTick) {
    raft.electionElapsed = 0;
    if (raft.config.checkQuorum) checkQuorum(raft);
    // The target did not take over in time: go on as leader (Raft thesis §3.10).
    raft.leadTransferee = NONE;
  }
  if (raft.state !== RaftState.leader || raft.heartbeatElapsed < raft.config.heartbeatTick) return;
  raft.heartbeatElapsed = 0;
  broadcastHeartbeat(raft);
}

const roleHandlers: Record<RaftState, MessageHandlers<Raft>> = {
  follower: followerHandlers,
  preCandidate: candidateHandlers,
  candidate: candidateHandlers,
  leader: leaderHandlers,
};

/** Handlers that are the same in every role. */
const commonHandlers: MessageHandlers<Raft> = {
  [MessageType.msgHup]: startElection,
  [MessageType.msgStorageAppendResp](raft, message) {
    if (message.index !== 0) raft.log.stableTo({ term: message.logTerm, index: message.index });
    if (message.snapshot !== undefined) snapshotStored(raft, message.snapshot);
  },
  [MessageType.msgStorageApplyResp](raft, { entries }) {
    const last = entries.at(-1);
    if (last === undefined) return;
    advanceApplied(raft, last.index, entriesSize(entries));
    raft.uncommittedSize = Math.max(0, raft.uncommittedSize - payloadSize(entries));
  },
  [MessageType.msgVote](raft, message) {
    if (!votesBarredFor(raft, message)) handleVoteRequest(raft, message);
  },
  [MessageType.msgPreVote](raft, message) {
    if (!votesBarredFor(raft, message)) handleVoteRequest(raft, message);
  },
};

export function step(raft: Raft, message: Message): void {
  if (message.term !== 0 && message.term !== raft.term && !settleTerm(raft, message)) return;
  if (message.committed !== undefined && raft.state !== RaftState.leader) learnCommitted(raft, message.committed);
  const handler = commonHandlers[message.type] ?? roleHandlers[raft.state][message.type];
  handler?.(raft, message);
}

/** Handles a message whose term differs from ours. Returns false if it needs no further handling. */
function settleTerm(raft: Raft, message: Message): boolean {
  if (message.term < raft.term) {
    handleOldTerm(raft, message);
    return false;
  }
  const { type } = message;
  if (type === MessageType.msgVote || type === MessageType.msgPreVote) {
    const follows = raft.lead !== NONE && raft.electionElapsed < raft.config.electionTick;
    const forced = message.context === campaignTransfer;
    if (votesBarredFor(raft, message) || (raft.config.checkQuorum && follows && !forced)) {
      // A node that hears from a leader ignores candidates, so removed nodes cannot disrupt it (Raft thesis §4.2.3).
      raft.logger?.info?.(`${raft.id} at term ${raft.term} ignored a vote request from ${message.from}: leader lease`);
      return false;
    }
  }
  // A pre-vote and its grant are for a term that no node has entered yet, so they do not raise ours.
  if (type === MessageType.msgPreVote) return true;
  if (type === MessageType.msgPreVoteResp && !message.reject) return true;
  const fromLeader = type === MessageType.msgApp || type === MessageType.msgHeartbeat || type === MessageType.msgSnap;
  raft.logger?.info?.(`${raft.id} [term: ${raft.term}] received a message with term ${message.term}`);
  raft.becomeFollower(message.term, fromLeader ? message.from : NONE);
  return true;
}

function votesBarredFor(raft: Raft, message: Message): boolean {
  return isPromised(raft) && message.context !== campaignTransfer;
}

function handleOldTerm(raft: Raft, message: Message): void {
  const { type } = message;
  const { checkQuorum: checks, preVote } = raft.config;
  if ((checks || preVote) && (type === MessageType.msgHeartbeat || type === MessageType.msgApp)) {
    // We cannot follow a leader of an older term, and if our vote requests are ignored or lost it would never learn
    // ours. Responding makes it step down, so that a new election can include us.
    raft.send(newMessage(MessageType.msgAppResp, message.from));
  } else if (type === MessageType.msgPreVote) {
    // Without a rejection that carries our term, a candidate of an old term could keep retrying forever.
    raft.send(newMessage(MessageType.msgPreVoteResp, message.from, { term: raft.term, reject: true }));
  } else if (type === MessageType.msgStorageAppendResp) {
    // The entries may have been replaced since by others that are not stored yet, so ignore their acknowledgement. A
    // snapshot holds only committed state, so its acknowledgement is valid in any term.
    if (message.snapshot !== undefined) snapshotStored(raft, message.snapshot);
  }
}

function snapshotStored(raft: Raft, snapshot: Snapshot): void {
  const { index } = snapshot.metadata;
  raft.log.unstable.stableSnapshotTo(index);
  advanceApplied(raft, Math.max(index, raft.log.applied), 0);
}
