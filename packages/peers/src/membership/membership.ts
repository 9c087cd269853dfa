import { type Clock, defineErrors, errorMessage, type Random, type Timer } from "@steppe/shared";

import type { PeerConnections } from "../tls/agent-tls.js";
import {
  listenForMembers,
  MemberConnection,
  type MemberListener,
  type Protection,
  type RefusesRegion,
} from "./exchange.js";
import { type ClusterConflict, ClusterConflicts } from "./cluster-conflicts.js";
import { isOfAnotherCluster } from "./cluster-identity.js";
import { gossipErrors, type GossipKeys, type GossipOperation, isGossipOperation } from "./gossip-keys.js";
import { type Member, type MemberRecord, parseRecord } from "./member.js";
import { MemberList } from "./member-list.js";
import type { RememberedPeers } from "./remembered-peers.js";

const membershipErrors = defineErrors({
  impostor: { message: "The certificate of {address} is not for a server of the region that it names" },
  anotherCluster: {
    message:
      "{address} belongs to another cluster of region {region}: to add that server here, stop it, move its data_dir away and start it again; to keep both clusters, give one of them another region",
  },
  regionTaken: {
    message: "{address} knows another cluster of region {region}: give one of them another region",
  },
});

export interface MembershipOptions {
  readonly self: Omit<MemberRecord, "incarnation" | "left">;
  readonly bindHost: string;
  readonly bindPort: number;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: { info(text: string): void; warn(text: string): void };
  /** `host:port` of servers to find the others through; tried again until one answers. */
  readonly retryJoin: readonly string[];
  readonly retryIntervalMs: number;
  /** The servers that this one knew before it was started again: joined as those of `retryJoin` are. */
  readonly remembered?: RememberedPeers;
  readonly probeIntervalMs?: number;
  readonly failAfterMs?: number;
  /** Plain without it. */
  readonly peers?: PeerConnections | undefined;
  /** The newest version of the Raft log that this server can apply. */
  readonly logVersion?: number;
  /** Which cluster this server's state is of; "" while it does not know. */
  readonly cluster?: () => string;
  /** Whether this server's Raft configuration names that one. */
  readonly isPeer?: (id: string) => boolean;
  /** The keys that the exchange is sealed with; not sealed without. */
  readonly keys?: GossipKeys | undefined;
}

/** What the servers said when they were asked about their gossip keys. */
export interface GossipAnswer {
  /** What went wrong, by the server's name. */
  readonly messages: Readonly<Record<string, string>>;
  /** How many servers have a key, by the key. */
  readonly keys: Readonly<Record<string, number>>;
  /** How many servers were asked. */
  readonly count: number;
}

const FOREIGN_SERVER =
  "cannot join: it belongs to another cluster of the same region. To make one cluster, stop the server whose data you do not need, move its data_dir away, and start it again";

/** Of strangers, who may call themselves anything. */
const WARNINGS_MAX = 1000;
/** How long a server may take to put a key on its disk. */
const KEYS_TIMEOUT_MS = 10_000;

interface PushPull {
  readonly type: "push-pull" | "ping";
  readonly from: string;
  /** The sender's own `logVersion`. It is no part of the records, which older servers pass on without what they do not know. */
  readonly log?: number;
  /** The sender's own record; older servers do not say it. */
  readonly sender?: MemberRecord;
  readonly digest: string;
  readonly members?: readonly MemberRecord[];
}

interface KeyRequest {
  readonly type: "keys";
  readonly operation: GossipOperation;
  readonly key: string;
}

interface KeyReply {
  readonly keys: readonly string[];
  /** "" where it is done. */
  readonly error: string;
}

/**
 * Who is there: all servers of all regions, known to each. Every server probes every other over one kept connection; a
 * probe carries a digest, and where digests differ the full lists are exchanged (push-pull anti-entropy). There are
 * dozens of servers, so a full mesh is cheap, and a change reaches everybody in one round.
 */
export class Membership {
  readonly #options: MembershipOptions;
  readonly #list: MemberList;
  readonly #connections = new Map<string, MemberConnection>();
  readonly #listeners = new Set<() => void>();
  readonly #protection: Protection;
  /** Where the others may be found at the start. */
  readonly #joinAddresses: readonly string[];
  readonly #conflicts = new ClusterConflicts();
  readonly #probing = new Set<string>();
  /** What others said of the log when they were heard last, by their names. */
  readonly #logVersions = new Map<string, number>();
  /** Said once each. */
  readonly #warnings = new Set<string>();
  #listener: MemberListener | undefined;
  #timers: Timer[] = [];
  #stopped = false;

  constructor(options: MembershipOptions) {
    this.#options = options;
    this.#protection = { peers: options.peers, keys: options.keys };
    const addresses = new Set([...options.retryJoin, ...(options.remembered?.addresses ?? [])]);
    addresses.delete(options.self.serfAddress);
    this.#joinAddresses = [...addresses];
    // The time of its start, in milliseconds: an earlier life of this server never looks newer, even one that ended within the second.
    const incarnation = Math.floor(options.clock.nowMs());
    this.#list = new MemberList({ ...options.self, incarnation, left: false }, options.clock.monotonicMs());
  }

  async start(): Promise<void> {
    const { bindHost, bindPort, clock, probeIntervalMs = 500 } = this.#options;
    this.#listener = await listenForMembers(
      bindHost,
      bindPort,
      (request, refuses) => this.#answer(request, refuses),
      this.#protection,
    );
    this.#timers.push(clock.every(probeIntervalMs, () => this.#probeAll(), true));
    this.#joinUntilAnswered(0);
  }

  /** Stops; with `leave`, the others are told first that this server will not be back. */
  async stop(leave: boolean): Promise<void> {
    if (leave && !this.#stopped) {
      this.#list.updateSelf({ left: true });
      // Those that it has asked to join may know it already, though their answer has not come yet.
      const addresses = new Set([...this.#others().map((member) => member.serfAddress), ...this.#joinAddresses]);
      await Promise.allSettled([...addresses].map((address) => this.#exchange(address)));
      // Who has left comes back only when it is told whom to join.
      this.#options.remembered?.keep([]);
    }
    this.#stopped = true;
    for (const timer of this.#timers) timer.clear();
    for (const connection of this.#connections.values()) connection.close();
    await this.#listener?.close();
    await this.#options.remembered?.written();
  }

  members(): Member[] {
    return this.#list.all();
  }

  self(): Member {
    return this.#list.self();
  }

  conflict(): ClusterConflict | undefined {
    const { self, clock } = this.#options;
    const own = this.#list.withStatus("alive").filter((member) => member.region === self.region);
    return this.#conflicts.report(self.region, own.length, clock.monotonicMs());
  }

  /** Calls `fn` after every change of who is there or what they say. Returns how to end that. */
  onChange(fn: () => void): () => void {
    this.#listeners.add(fn);
    return () => this.#listeners.delete(fn);
  }

  /** Says of this server that its region has been bootstrapped. */
  markBootstrapped(): void {
    if (this.#list.self().bootstrapped) return;
    this.#list.updateSelf({ bootstrapped: true });
    this.#changed();
    this.#probeAll();
  }

  /** Contacts other servers now; returns how many answered, with the errors of those that did not. */
  async join(addresses: readonly string[]): Promise<{ joined: number; errors: string[] }> {
    const results = await Promise.allSettled(addresses.map((address) => this.#exchange(address)));
    const failures = results.filter((result) => result.status === "rejected");
    return {
      joined: results.length - failures.length,
      errors: failures.map((failure) => errorMessage(failure.reason)),
    };
  }

  /** Marks a failed member as gone; with `prune` it is forgotten altogether. */
  forceLeave(name: string, prune: boolean): boolean {
    const left = this.#list.forceLeave(name);
    if (left && prune) this.#list.remove(name);
    if (left) this.#changed();
    return left;
  }

  /** The first of these servers that cannot apply entries of this version of the log, as far as is known; undefined where all can. */
  olderThan(
    version: number,
    serverIDs: readonly string[],
    remembered: Readonly<Record<string, number>> = {},
  ): string | undefined {
    return serverIDs.find((id) => (this.logVersionOf(id) ?? remembered[id] ?? 1) < version);
  }

  /** Undefined for a server that this process has not heard from. */
  logVersionOf(id: string): number | undefined {
    const { self, logVersion = 1 } = this.#options;
    if (id === self.id) return logVersion;
    return this.#logVersions.get(this.#list.all().find((one) => one.id === id)?.name ?? "");
  }

  /** Notes what a server said of itself; one that says nothing is of the first version. */
  #heard({ from, log }: Partial<PushPull>): void {
    if (typeof from !== "string" || this.#list.get(from) === undefined) return;
    this.#logVersions.set(from, typeof log === "number" ? log : 1);
  }

  /** What each message says of its sender. */
  get #sender(): { from: string; log: number; sender: MemberRecord } {
    const { status: _status, lastSeenMs: _lastSeenMs, ...sender } = this.#list.self();
    return { from: sender.name, log: this.#options.logVersion ?? 1, sender };
  }

  /** Whether members are exchanged under gossip keys. */
  get sealed(): boolean {
    return this.#options.keys !== undefined;
  }

  /**
   * Has all servers of all regions, this one included, tell or change their gossip keys.
   * @throws `noGossipKeys`, and where this server refuses: the others are not asked then
   */
  async gossipKeys(operation: GossipOperation, key: string): Promise<GossipAnswer> {
    const { keys, self } = this.#options;
    if (keys === undefined) throw gossipErrors.noGossipKeys();
    await keys.change(operation, key);
    const request: KeyRequest = { type: "keys", operation, key };
    const others = this.#others();
    const replies = await Promise.allSettled(
      others.map(
        async ({ serfAddress }) => (await this.#connection(serfAddress).request(request, KEYS_TIMEOUT_MS)) as KeyReply,
      ),
    );
    const answers = new Map<string, KeyReply>([[self.name, { keys: keys.list(), error: "" }]]);
    for (const [nth, reply] of replies.entries())
      answers.set(
        others[nth]?.name ?? "",
        reply.status === "fulfilled" ? reply.value : { keys: [], error: errorMessage(reply.reason) },
      );
    const counts: Record<string, number> = {};
    for (const { keys: known } of answers.values()) for (const text of known) counts[text] = (counts[text] ?? 0) + 1;
    const failed = [...answers].filter(([, { error }]) => error !== "");
    return {
      messages: Object.fromEntries(failed.map(([name, { error }]) => [name, error])),
      keys: counts,
      count: answers.size,
    };
  }

  /** What another server asks of this one's keys. It knows one of them, or its question would not have been understood. */
  async #answerKeys(request: object): Promise<KeyReply | undefined> {
    const { keys } = this.#options;
    const { operation, key } = request as Partial<KeyRequest>;
    if (keys === undefined || typeof key !== "string" || !isGossipOperation(operation)) return undefined;
    const error = await keys.change(operation, key).then(() => "", errorMessage);
    return { keys: keys.list(), error };
  }

  #joinUntilAnswered(attempt: number): void {
    const { clock, random, retryIntervalMs, logger } = this.#options;
    const addresses = this.#joinAddresses;
    if (addresses.length === 0 || this.#stopped) return;
    void this.join(addresses).then(({ joined, errors }) => {
      if (this.#stopped) return;
      // At start-up the others may be a few milliseconds behind: quick first tries save a second of waiting.
      const complete = joined === addresses.length || attempt > 20;
      if (joined > 0 && complete) return;
      if (joined === 0 && attempt === 20) logger.warn(`No server could be joined yet: ${errors.join("; ")}`);
      const delayMs = attempt < 20 ? 50 + random.next() * 50 : retryIntervalMs * (0.75 + random.next() / 2);
      this.#timers.push(clock.after(delayMs, () => this.#joinUntilAnswered(attempt + 1), true));
    });
  }

  #others(): Member[] {
    return this.#list.all().filter((member) => member.name !== this.#options.self.name && member.status !== "left");
  }

  #probeAll(): void {
    const { clock, failAfterMs = 3000, logger } = this.#options;
    this.#belongTo(this.#options.cluster?.() ?? "");
    for (const member of this.#others()) {
      if (this.#probing.has(member.name)) continue;
      this.#probing.add(member.name);
      void this.#probe(member).finally(() => this.#probing.delete(member.name));
    }
    for (const address of this.#conflicts.addresses()) {
      if (this.#probing.has(address)) continue;
      this.#probing.add(address);
      void this.join([address]).finally(() => this.#probing.delete(address));
    }
    const failed = this.#list.expire(clock.monotonicMs(), failAfterMs);
    for (const name of failed) logger.warn(`Server ${name} does not answer`);
    if (failed.length > 0) this.#changed();
  }

  async #probe(member: Member): Promise<void> {
    const message: PushPull = { type: "ping", ...this.#sender, digest: this.#list.digest() };
    try {
      const reply = (await this.#connection(member.serfAddress).request(message, 2000)) as Partial<PushPull>;
      if (this.#isForeign(reply)) return this.#noteConflict(reply, member.serfAddress);
      // An address that leads elsewhere, to this server itself for one, says nothing of who is said to be there.
      if (reply.from !== member.name) return this.#replaced(member, reply.from);
      this.#heard(reply);
      if (reply.digest !== this.#list.digest()) await this.#exchange(member.serfAddress);
      if (this.#list.answered(member.name, this.#options.clock.monotonicMs())) {
        this.#options.logger.info(`Server ${member.name} answers again`);
        this.#changed();
      }
    } catch {
      // Silence is what `expire` counts; nothing else is to be done about one probe.
    }
  }

  async #exchange(address: string): Promise<void> {
    // Who is not known yet is heard first: another cluster must not learn who is in this one.
    if (!this.#list.all().some((member) => member.serfAddress === address)) await this.#pushPull(address, []);
    await this.#pushPull(address, this.#list.records());
  }

  async #pushPull(address: string, members: readonly MemberRecord[]): Promise<void> {
    const message: PushPull = { type: "push-pull", ...this.#sender, digest: "", members };
    const connection = this.#connection(address);
    const reply = (await connection.request(message, 3000)) as Partial<PushPull>;
    const { self } = this.#options;
    if (this.#isForeign(reply)) {
      this.#noteConflict(reply, address);
      throw membershipErrors.anotherCluster({ address, region: regionOf(reply.from) });
    }
    this.#conflicts.joined(address);
    if (reply.from === self.name) throw gossipErrors.leadsHere({ address });
    // Who does not say whom it knows has refused.
    if (reply.members === undefined) throw membershipErrors.regionTaken({ address, region: self.region });
    if (this.#isImpostor(reply.from, (region) => connection.refuses(region)))
      throw membershipErrors.impostor({ address });
    this.#merge(reply.members);
    this.#heard(reply);
  }

  /** Which cluster this server is of, as soon as that is known, and for good. Members that turn out to be of another one are none. */
  #belongTo(cluster: string): void {
    if (cluster === "" || this.#list.self().cluster !== undefined) return;
    this.#list.updateSelf({ cluster });
    for (const member of this.#others()) if (this.#isOfAnother(member)) this.#list.remove(member.name);
    this.#changed();
  }

  #isOfAnother(record: MemberRecord): boolean {
    const { isPeer = () => true } = this.#options;
    return isOfAnotherCluster(record, { self: this.#list.self(), members: this.#list.all(), isPeer });
  }

  /** Whether whoever sent this is of another cluster that has the name of a region which is known here. */
  #isForeign({ from, sender, members }: Partial<PushPull>): boolean {
    const said = [sender, ...(Array.isArray(members) ? (members as unknown[]) : [])].map(parseRecord);
    const record = said.find((one) => one?.name === from);
    if (record === undefined) return false;
    const self = this.#list.self();
    // A server that was upgraded and has not got the log since is of the cluster of those whom its log names.
    if (record.region === self.region && self.cluster === undefined && this.#options.isPeer?.(record.id) === true)
      this.#belongTo(record.cluster ?? "");
    return this.#isOfAnother(record);
  }

  /** Only servers in `retry_join` count: any other server could otherwise change this server's health by contacting it. */
  #noteConflict({ sender }: Partial<PushPull>, address: string): void {
    const { self, retryJoin, clock } = this.#options;
    const record = parseRecord(sender);
    // A server without a cluster ID was upgraded a moment ago, and may still turn out to be a member.
    if (record?.region !== self.region || record.cluster === undefined || !retryJoin.includes(address)) return;
    this.#conflicts.refused(address, record.name, clock.monotonicMs());
  }

  /** Another server answers where that one was: as soon as it counts as failed, it has left. */
  #replaced({ name, serfAddress, status }: Member, by: unknown): void {
    const successor = typeof by === "string" && by !== this.#options.self.name ? this.#list.get(by) : undefined;
    if (status !== "failed" || successor?.status !== "alive" || successor.serfAddress !== serfAddress) return;
    this.#options.logger.info(`Server ${name} has left: ${successor.name} is at its address now`);
    this.forceLeave(name, false);
  }

  #connection(address: string): MemberConnection {
    const { clock } = this.#options;
    let connection = this.#connections.get(address);
    if (connection === undefined)
      this.#connections.set(address, (connection = new MemberConnection(address, clock, this.#protection)));
    return connection;
  }

  /** A server's certificate is for its own region: one of another region is no member of this one, whatever it calls itself. */
  #isImpostor(name: unknown, refuses: RefusesRegion): boolean {
    if (typeof name !== "string" || !refuses(regionOf(name))) return false;
    this.#warnOnce(name, "is not let in: its certificate is not for a server of its region");
    return true;
  }

  #warnOnce(name: unknown, text: string): void {
    const warning = `Server ${String(name)} ${text}`;
    if (this.#warnings.has(warning) || this.#warnings.size >= WARNINGS_MAX) return;
    this.#warnings.add(warning);
    this.#options.logger.warn(warning);
  }

  #answer(request: unknown, refuses: RefusesRegion): unknown {
    if (this.#stopped || typeof request !== "object" || request === null) return undefined;
    if ((request as Partial<KeyRequest>).type === "keys") return this.#answerKeys(request);
    const { type, members, from } = request as Partial<PushPull>;
    if (type !== "ping" && type !== "push-pull") return undefined;
    if (this.#isImpostor(from, refuses)) return undefined;
    if (this.#isForeign(request)) {
      // One that was upgraded, and was removed meanwhile, cannot say yet whose it is: that is no news.
      const sender = parseRecord((request as Partial<PushPull>).sender);
      if (sender?.cluster !== undefined) {
        this.#warnOnce(from, FOREIGN_SERVER);
        this.#noteConflict(request, sender.serfAddress);
      }
      return { type, ...this.#sender, digest: "" } satisfies PushPull;
    }
    if (type === "push-pull") this.#merge(members);
    this.#heard(request);
    const others = typeof from === "string" && from !== this.#options.self.name;
    const known = others && this.#list.answered(from, this.#options.clock.monotonicMs());
    if (known) this.#changed();
    const reply: PushPull = { type, ...this.#sender, digest: this.#list.digest() };
    return type === "ping" ? reply : { ...reply, members: this.#list.records() };
  }

  #merge(members: unknown): void {
    if (!Array.isArray(members)) return;
    const records = members
      .map(parseRecord)
      .filter((record) => record !== undefined)
      .filter((record) => !this.#isOfAnother(record));
    if (this.#list.merge(records, this.#options.clock.monotonicMs()).length === 0) return;
    this.#changed();
    // Pass the news on at once rather than at the next round: a new server is known everywhere in milliseconds.
    if (!this.#stopped) this.#probeAll();
  }

  #changed(): void {
    // Alone, this server has not found the others yet, and must not forget them.
    if (!this.#stopped && this.#list.all().length > 1)
      this.#options.remembered?.keep(this.#others().map((member) => member.serfAddress));
    for (const listener of this.#listeners) listener();
  }
}

/** Of a server's full name, `NAME.REGION`. */
const regionOf = (name: unknown): string => (typeof name === "string" ? name.slice(name.lastIndexOf(".") + 1) : "");
