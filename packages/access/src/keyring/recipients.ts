import type { Members, Raft } from "@steppe/peers";
import type { ReadView } from "@steppe/state";

import type { Keyring } from "./keyring.js";
import { recoveryKeyOf } from "./recovery-key.js";

/** The public keys that root keys are sealed for: those of the region's servers, and the recovery key. */
export function sealingKeys(context: { members: Members; raft: Raft; keyring: Keyring; state: ReadView }): string[] {
  const { members, raft, keyring, state } = context;
  const servers = new Set(raft.configuration().map((peer) => peer.id));
  const keys = new Set([keyring.publicKey]);
  for (const member of members.members())
    if (member.sealingKey && servers.has(member.id) && member.status !== "left") keys.add(member.sealingKey);
  const recoveryKey = recoveryKeyOf(state);
  if (recoveryKey !== undefined) keys.add(recoveryKey);
  return [...keys];
}
