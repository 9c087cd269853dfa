import type { Member, MemberRecord, MemberStatus } from "./member.js";

/** The members that this server knows, its own record among them. Pure data: time is passed in. */
export class MemberList {
  readonly #members = new Map<string, Member>();
  readonly #self: string;
  #digest: string | undefined;

  constructor(self: MemberRecord, nowMs: number) {
    this.#self = self.name;
    this.#members.set(self.name, { ...self, status: "alive", lastSeenMs: nowMs });
  }

  self(): Member {
    return this.#members.get(this.#self) as Member;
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
    const self = this.self();
    this.#put({ ...self, ...change, incarnation: self.incarnation + 1 });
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
      const known = this.#members.get(record.name);
      const isSelf = record.name === this.#self;
      const sameNameOtherId = isSelf && known?.incarnation === record.incarnation && known.id !== record.id;
      if (known !== undefined && record.incarnation <= known.incarnation && !sameNameOtherId) continue;
      if (isSelf) {
        this.#put({ ...this.self(), incarnation: record.incarnation + 1 });
      } else {
        // A server that restarted under another name or in another region replaces its old record.
        const others = this.all().filter((member) => member.id === record.id && member.name !== record.name);
        if (others.some((member) => member.incarnation > record.incarnation)) continue;
        for (const { name } of others) if (name !== this.#self) this.remove(name);
        // Only a running server raises its incarnation (apart from force-leave), so a newer record is a sign of life.
        this.#put({ ...record, status: record.left ? "left" : "alive", lastSeenMs: nowMs });
      }
      changed.push(record.name);
    }
    return changed;
  }

  /** Marks a member as alive after contact with it. Returns true if its status changed. */
  markAlive(name: string, nowMs: number): boolean {
    const member = this.#members.get(name);
    if (member === undefined || member.left) return false;
    this.#members.set(name, { ...member, status: "alive", lastSeenMs: nowMs });
    return member.status !== "alive";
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
  forceLeave(name: string): boolean {
    const member = this.#members.get(name);
    if (member === undefined || member.status === "alive") return false;
    this.#put({ ...member, left: true, status: "left", incarnation: member.incarnation + 1 });
    return true;
  }

  /** Deletes a member's record. */
  remove(name: string): void {
    this.#members.delete(name);
    this.#digest = undefined;
  }

  /** The records as they are sent to other servers, without the local status. */
  records(): MemberRecord[] {
    return this.all().map(({ status: _status, lastSeenMs: _lastSeenMs, ...record }) => record);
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

  #put(member: Member): void {
    this.#members.set(member.name, member);
    this.#digest = undefined;
  }
}
