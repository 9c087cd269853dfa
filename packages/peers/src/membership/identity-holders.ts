import type { Clock } from "@steppe/shared";

import type { GossipMessage } from "./gossip-message.js";
import { type Member, type MemberRecord, parseRecord } from "./member.js";
import type { MemberList } from "./member-list.js";

export interface IdentityHoldersOptions {
  readonly list: MemberList;
  /** Sends a ping to a gossip address. */
  readonly ping: (address: string, timeoutMs: number) => Promise<Partial<GossipMessage>>;
  /** After so long without contact, a member counts as failed. */
  readonly failAfterMs: number;
  readonly clock: Clock;
}

/**
 * Tells a server that has changed its address from a copy of its data directory. Both appear as a known ID at a new
 * address. The ID moves only if its holder no longer answers at the old one. So does a name, which a new server takes
 * over from the one that it replaces.
 *
 * A real move does not wait for long: the old port refuses the connection at once, or the holder is silent, and then
 * the wait ends when it would count as failed anyway.
 */
export class IdentityHolders {
  readonly #options: IdentityHoldersOptions;
  /** The checks that are under way, by the holder's address. */
  readonly #checks = new Map<string, Promise<boolean>>();

  constructor(options: IdentityHoldersOptions) {
    this.#options = options;
  }

  /** The other member that has the record's ID or name at another address, and was alive when last heard of. */
  rivalOf(record: MemberRecord): Member | undefined {
    const { list } = this.#options;
    return [list.withId(record.id), list.get(record.name)].find(
      (known) =>
        known?.status === "alive" && known.serfAddress !== record.serfAddress && known.name !== list.self().name,
    );
  }

  /** Whether the member's process still runs at its address. Never rejects. */
  stillAnswers(member: Member): Promise<boolean> {
    const { serfAddress } = member;
    let check = this.#checks.get(serfAddress);
    if (check === undefined) {
      check = this.#check(member).finally(() => this.#checks.delete(serfAddress));
      this.#checks.set(serfAddress, check);
    }
    return check;
  }

  async #check({ id, serfAddress, lastSeenMs }: Member): Promise<boolean> {
    const { ping, failAfterMs, clock } = this.#options;
    const timeoutMs = Math.max(failAfterMs / 10, lastSeenMs + failAfterMs - clock.monotonicMs());
    const reply = await ping(serfAddress, timeoutMs).catch(() => undefined);
    const responder = parseRecord(reply?.sender);
    // A server that listens on all interfaces answers at its old address too, but then it names the new one.
    return responder?.id === id && responder.serfAddress === serfAddress;
  }
}
