import type { Members, Raft } from "@steppe/peers";
import type { ReadView } from "@steppe/state";

import type { Keyring } from "./keyring.js";
import { recoveryKeyOf } from "./recovery-key.js";

/** Root keys are sealed for the public keys of the region's servers, the recovery key and the backup key. */
export function sealingKeys(context: { members: Members; raft: Raft; keyring: Keyring; state: ReadView }): string[] {
  const { members, raft, keyring, state } = context;
  const servers = new Set(raft.configuration().map((peer) => peer.id));
  const keys = new Set([keyring.publicKey]);
  for (const member of members.members())
    if (member.sealingKey && servers.has(member.id) && member.status !== "left") keys.add(member.sealingKey);
  const recoveryKey = recoveryKeyOf(state);
  if (recoveryKey !== undefined) keys.add(recoveryKey);
  for (const { PublicKey } of state.scan("backupSettings")) keys.add(PublicKey);
  return [...keys];
}
