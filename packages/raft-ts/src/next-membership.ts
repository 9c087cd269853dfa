// Computes the result of a configuration change, both to validate a proposal and to apply it.

import { asConfChangeV2, confChangeStep, type ConfChange } from "./conf-change.js";
import { enterJoint, leaveJoint, simpleChange, type MembershipChange } from "./membership.js";
import type { Raft } from "./raft.js";

/**
 * Does not switch the configuration. Throws RaftError `invalidConfChange` for an impossible change, such as removing
 * the last voter.
 */
export function nextMembership(raft: Raft, change: ConfChange): MembershipChange {
  const v2 = asConfChangeV2(change);
  const lastIndex = raft.log.lastIndex();
  const { kind, autoLeave } = confChangeStep(v2);
  if (kind === "leave") return leaveJoint(raft.tracker, lastIndex);
  if (kind === "enter") return enterJoint(raft.tracker, lastIndex, autoLeave, v2.changes);
  return simpleChange(raft.tracker, lastIndex, v2.changes);
}
