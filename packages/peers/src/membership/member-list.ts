import { splitAddress, withPort } from "@steppe/api";

import type { Member, MemberRecord, MemberStatus } from "./member.js";

/** A member with its record as it is gossiped. */
interface Entry extends Member {
  readonly record: MemberRecord;
  /** The host that its last request came from. */
  readonly sourceHost?: string | undefined;
}

/** The members that this server knows, its own record among them. Pure data: time is passed in. */
export class MemberList {
  readonly #members = new Map<string, Entry>();
  readonly #self: string;
  #digest: string | undefined;

  constructor(self: MemberRecord, nowMs: number) {
    this.#self = self.name;
    this.#put(self, nowMs);
  }

  self(): Member {
    return this.#members.get(this.#self) as Member;
  }

  ownRecord(): MemberRecord {
    return (this.#members.get(this.#self) as Entry).record;
  }

  get(name: string): Member | undefined {
    return this.#members.get(name);
  }

  /** All members, by name. */
  all(): Member[] {
    return [...this.#members.values()].sort((a, b) => (a.name < b.name ? -1 : 1));
  }

  /** The member with this server ID. Of several, the first by name. Every write to the log looks its servers up. */
  withId(id: string): Member | undefined {
    let found: Member | undefined;
    for (const member of this.#members.values())
      if (member.id === id && (found === undefined || member.name < found.name)) found = member;
    return found;
  }

  /** Changes this server's own record. Every change raises its incarnation. */
  updateSelf(change: Partial<Pick<MemberRecord, "bootstrapped" | "cluster" | "consulDatacenter" | "left">>): void {
    const { incarnation, lastSeenMs } = this.self();
    this.#put({ ...this.ownRecord(), ...change, incarnation: incarnation + 1 }, lastSeenMs);
  }

  /**
   * Adopts the records that are newer than the local ones, and returns the names of the changed members.
   *
   * A newer record about this server itself (from a force-leave or a previous run) is refuted by raising the own
   * incarnation above it. So is a record with the same name and incarnation but another ID, because no other server can
   * tell which of the two is alive. If a server ID appears under several names, the newest wins.
   */
  merge(records: readonly MemberRecord[], nowMs: number): string[] {
    const changed: string[] = [];
    for (const record of records) {
      const isSelf = record.name === this.#self || record.id === this.self().id;
      const known = isSelf ? this.self() : this.#members.get(record.name);
      const sameNameOtherId = isSelf && known?.incarnation === record.incarnation && known.id !== record.id;
      if (known !== undefined && record.incarnation <= known.incarnation && !sameNameOtherId) continue;
      if (isSelf) {
        this.#put({ ...this.ownRecord(), incarnation: record.incarnation + 1 }, nowMs);
      } else {
        // A server that restarted under another name or in another region replaces its old record.
        const others = this.all().filter((member) => member.id === record.id && member.name !== record.name);
        if (others.some((member) => member.incarnation > record.incarnation)) continue;
        for (const { name } of others) this.remove(name);
        // Only a running server raises its incarnation (apart from force-leave), so a newer record is a sign of life.
        this.#put(record, nowMs);
      }
      changed.push(record.name);
    }
    return changed;
  }

  /** Marks a member as alive after contact with it. Returns true if its status changed. */
  markAlive(name: string, nowMs: number, sourceHost?: string): boolean {
    const member = this.#members.get(name);
    if (member === undefined || member.left) return false;
    this.#members.set(name, { ...member, status: "alive", lastSeenMs: nowMs, ...(sourceHost && { sourceHost }) });
    return member.status !== "alive";
  }

  /**
   * Contacts a living member at the host that its requests come from, until it advertises another address. Returns the
   * member if that is a change.
   */
  takeDetour(name: string): Member | undefined {
    const member = this.#members.get(name);
    if (member?.status !== "alive" || !member.sourceHost) return undefined;
    if (member.sourceHost === (member.detourHost ?? splitAddress(member.serfAddress).host)) return undefined;
    const detoured = withDetour(member, member.sourceHost);
    this.#members.set(name, detoured);
    return detoured;
  }

  /** Marks members that have been silent for too long; returns their names. */
  expire(nowMs: number, failAfterMs: number): string[] {
    const failed: string[] = [];
    for (const member of this.#members.values()) {
      if (member.name === this.#self || member.status !== "alive" || nowMs - member.lastSeenMs < failAfterMs) continue;
      this.#members.set(member.name, { ...member, status: "failed" });
      failed.push(member.name);
    }
    return failed;
  }

  /** Marks a failed member as left, at an operator's request. Returns false if it is unknown or alive. */
  forceLeave(name: string, prune = false): boolean {
    const member = this.#members.get(name);
    if (member === undefined || member.status === "alive") return false;
    const record = { ...member.record, left: true, incarnation: member.incarnation + 1 };
    this.#put(prune ? { ...record, pruned: true } : record, member.lastSeenMs);
    return true;
  }

  /** Deletes a member's record. */
  remove(name: string): void {
    this.#members.delete(name);
    this.#digest = undefined;
  }

  /** The records as they are sent to other servers, without the local status. */
  records(): MemberRecord[] {
    return (this.all() as Entry[]).map(({ record }) => record);
  }

  /**
   * Equal digests mean equal records, so a probe can cheaply tell whether an exchange is needed. It includes the server
   * IDs: a server that lost its data has a new ID, but may have the same incarnation as before.
   */
  digest(): string {
    this.#digest ??= this.all()
      .map((member) => `${member.name}=${member.incarnation}/${member.id}`)
      .join(",");
    return this.#digest;
  }

  withStatus(status: MemberStatus): Member[] {
    return this.all().filter((member) => member.status === status);
  }

  #put(record: MemberRecord, lastSeenMs: number): void {
    const before = this.#members.get(record.name);
    const entry: Entry = { ...record, record, status: record.left ? "left" : "alive", lastSeenMs };
    const detourHost = before?.serfAddress === record.serfAddress ? before.detourHost : undefined;
    this.#members.set(record.name, detourHost === undefined ? entry : withDetour(entry, detourHost));
    this.#digest = undefined;
  }
}

function withDetour(member: Entry, host: string): Entry {
  const { serfAddress, rpcAddress, httpAddress } = member.record;
  const wrongHost = splitAddress(serfAddress).host;
  const redirect = (address: string): string => {
    const advertised = splitAddress(address);
    return advertised.host === wrongHost ? withPort(host, advertised.port) : address;
  };
  return { ...member, detourHost: host, rpcAddress: redirect(rpcAddress), httpAddress: redirect(httpAddress) };
}
