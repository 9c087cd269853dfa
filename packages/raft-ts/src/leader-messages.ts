// Handlers for the messages that a node receives from the leader of its term, whatever its role was before.

import { promiseNoVotes } from "./lease.js";
import { restoreMembership } from "./membership.js";
import { newMessage } from "./messages.js";
import type { Raft } from "./raft.js";
import { Tracker } from "./tracker.js";
import { MessageType, RaftState, type Message, type Snapshot } from "./types.js";

/** AppendEntries (Raft paper, figure 2). */
export function handleAppend(raft: Raft, message: Message): void {
  const { log } = raft;
  const { from, index, logTerm, entries } = message;
  const response = newMessage(MessageType.msgAppResp, from);
  if (index < log.committed) {
    // Committed entries match every later leader's log, and may already be compacted, so skip the comparison.
    response.index = log.committed;
  } else if (log.maybeAppend(logTerm, index, entries, message.commit)) {
    response.index = index + entries.length;
  } else {
    // Hint at the last index where the logs can match, so that the leader need not back up one entry at a time (Raft
    // paper §5.3).
    const hint = log.findConflictByTerm(Math.min(index, log.lastIndex()), logTerm);
    raft.logger?.debug?.(`${raft.id} rejected msgApp [logterm: ${logTerm}, index: ${index}] from ${from}`);
    response.index = index;
    response.reject = true;
    response.rejectHint = hint.index;
    response.logTerm = hint.term;
  }
  raft.send(response);
}

export function handleHeartbeat(raft: Raft, message: Message): void {
  raft.log.commitTo(message.commit);
  const response = newMessage(MessageType.msgHeartbeatResp, message.from);
  response.context = message.context;
  if (raft.config.leaderLease && message.leaseTick > 0) {
    promiseNoVotes(raft);
    response.leaseTick = message.leaseTick;
  }
  raft.send(response);
}

/** InstallSnapshot (Raft paper §7). */
export function handleSnapshot(raft: Raft, message: Message): void {
  const restored = message.snapshot !== undefined && restoreSnapshot(raft, message.snapshot);
  const index = restored ? raft.log.lastIndex() : raft.log.committed;
  raft.logger?.info?.(`${raft.id} [commit: ${raft.log.committed}] ${restored ? "restored" : "ignored"} a snapshot`);
  raft.send(newMessage(MessageType.msgAppResp, message.from, { index }));
}

/**
 * Adopts a snapshot's state and membership; false if it is ignored. The membership need not include this node: the
 * snapshot may predate its addition, which then follows in the log.
 */
function restoreSnapshot(raft: Raft, snapshot: Snapshot): boolean {
  const { index, term, confState } = snapshot.metadata;
  if (index <= raft.log.committed || raft.state !== RaftState.follower) return false;
  if (raft.log.applying > raft.log.applied) {
    // The driver is still applying entries, and a configuration change among them must not be applied after the
    // snapshot's configuration. The leader sees from the response that the snapshot was ignored, and sends it again.
    raft.logger?.info?.(`${raft.id} ignored a snapshot at index ${index}: still applying up to ${raft.log.applying}`);
    return false;
  }
  if (raft.log.matchTerm(term, index)) {
    // Our log already contains the snapshot's entries: keep it, and only advance the commit index.
    raft.log.commitTo(index);
    return false;
  }
  raft.log.restore(snapshot);
  const fresh = new Tracker(raft.config.maxInflightMsgs, raft.config.maxInflightBytes);
  const { config, progress } = restoreMembership(fresh, raft.log.lastIndex(), confState);
  raft.tracker.switchTo(config, progress);
  raft.logger?.info?.(`${raft.id} [commit: ${raft.log.committed}] restored snapshot [index: ${index}, term: ${term}]`);
  return true;
}
