import type { Members, Raft } from "@steppe/peers";

import type { Keyring } from "./keyring.js";

/** The public keys of all servers of the region that are known: whom root keys are sealed for. */
export function sealingKeys({ members, raft, keyring }: { members: Members; raft: Raft; keyring: Keyring }): string[] {
  const servers = new Set(raft.configuration().map((peer) => peer.id));
  const keys = new Set([keyring.publicKey]);
  for (const member of members.members())
    if (member.sealingKey && servers.has(member.id) && member.status !== "left") keys.add(member.sealingKey);
  return [...keys];
}
