import { BACKGROUND, errorMessage, inBackground, type Timer } from "@steppe/shared";
import { isFederated } from "@steppe/state";

import {
  listenForMembers,
  MemberConnection,
  type MemberListener,
  type Protection,
  type RejectsRegion,
} from "./exchange.js";
import { type ClusterConflict, ClusterConflicts, describeForeignServer } from "./cluster-conflicts.js";
import { isOfAnotherCluster } from "./cluster-identity.js";
import { membershipErrors } from "./errors.js";
import {
  describeExclusion,
  type Exclusion,
  exclusionShownBy,
  ExclusionNotices,
  NOTICE_INTERVAL_MS,
} from "./exclusion.js";
import {
  type GossipKeysResponse,
  handleKeyRequest,
  isKeyRequest,
  type KeyRequest,
  runKeyOperation,
} from "./gossip-key-operations.js";
import { gossipErrors, type GossipOperation } from "./gossip-keys.js";
import type { GossipMessage } from "./gossip-message.js";
import { IdentityHolders } from "./identity-holders.js";
import { describeDetour, type Member, type MemberRecord, parseRecord, regionOf } from "./member.js";
import { MemberList } from "./member-list.js";
import type { MembershipOptions } from "./membership-options.js";
import { ProbeSchedule } from "./probe-schedule.js";
import { type Region, unreachedAddresses } from "./regions.js";
import { retryJoin } from "./retry-join.js";

/** Bounds the set of logged warnings, because unknown peers can send arbitrary names. */
const WARNINGS_MAX = 1000;
const FAIL_AFTER_MS = 3000;

type Received = Partial<GossipMessage>;

/**
 * Gossip membership: every server knows all servers of all regions. Each two probe each other over persistent
 * connections. A probe carries a digest, and if digests differ the full lists are exchanged (push-pull anti-entropy).
 * With only dozens of servers a full mesh is cheap, and a change reaches all of them in one round.
 */
export class Membership {
  readonly #options: MembershipOptions;
  readonly #list: MemberList;
  readonly #connections = new Map<string, MemberConnection>();
  readonly #listeners = new Set<() => void>();
  readonly #protection: Protection;
  /** The addresses to join at startup. */
  readonly #joinAddresses: readonly string[];
  readonly #conflicts = new ClusterConflicts();
  readonly #notices: ExclusionNotices;
  readonly #holders: IdentityHolders;
  #exclusion: Exclusion | undefined;
  readonly #probes: ProbeSchedule;
  /** The log version that each server last reported, by name. */
  readonly #logVersions = new Map<string, number>();
  /** Warnings that have been logged, so that each appears once. */
  readonly #warnings = new Set<string>();
  #listener: MemberListener | undefined;
  #timers: Timer[] = [];
  readonly #joining = new AbortController();
  #stopped = false;

  constructor(options: MembershipOptions) {
    this.#options = options;
    this.#probes = new ProbeSchedule(options.self.name);
    this.#protection = { peers: options.peers, keys: options.keys };
    const addresses = new Set([...options.retryJoin, ...(options.remembered?.addresses ?? [])]);
    addresses.delete(options.self.serfAddress);
    this.#joinAddresses = [...addresses];
    // The start time in milliseconds, so that a previous run's record never looks newer, even after a fast restart.
    const incarnation = Math.floor(options.clock.nowMs());
    this.#list = new MemberList({ ...options.self, incarnation, left: false }, options.clock.monotonicMs());
    this.#exclusion = options.exclusion;
    const { clock, failAfterMs = FAIL_AFTER_MS } = options;
    const ping = (address: string, timeoutMs: number): Promise<Received> => this.#ping(address, timeoutMs);
    this.#holders = new IdentityHolders({ list: this.#list, ping, failAfterMs, clock });
    this.#notices = new ExclusionNotices(clock, (text) => this.#warnOnce(text));
  }

  async start(): Promise<void> {
    const { bindHost, bindPort, clock, probeIntervalMs = 500 } = this.#options;
    this.#listener = await listenForMembers(
      bindHost,
      bindPort,
      (request, refuses, host) => this.#handleRequest(request, refuses, host),
      { ...this.#protection, logger: this.#options.logger },
    );
    this.#timers.push(clock.every(probeIntervalMs, () => this.#probeAll(), BACKGROUND));
    this.#timers.push(clock.every(NOTICE_INTERVAL_MS, () => this.#sendNotices(), BACKGROUND));
    const joiner = { addresses: this.#joinAddresses, list: this.#list, signal: this.#joining.signal };
    const exchange = (address: string): Promise<void> => this.#exchange(address);
    if (this.#takesPart) inBackground(retryJoin(this.#options, { ...joiner, exchange }));
  }

  /** Stops gossip. With `leave`, first announces that this server is leaving permanently. */
  async stop(leave: boolean): Promise<void> {
    if (leave && this.#takesPart) {
      this.#list.updateSelf({ left: true });
      // Include the join addresses: those servers may already know this one, though their reply has not arrived.
      const addresses = new Set([...this.#others().map((member) => member.serfAddress), ...this.#joinAddresses]);
      await Promise.allSettled([...addresses].map((address) => this.#exchange(address)));
      // A server that has left rejoins only if it is explicitly configured to.
      this.#options.remembered?.save([]);
    }
    this.#stopped = true;
    this.#joining.abort();
    for (const timer of this.#timers) timer.clear();
    for (const connection of this.#connections.values()) connection.close();
    await this.#listener?.close();
    await this.#options.remembered?.written();
  }

  members({ withPruned = false } = {}): Member[] {
    return this.#list.all().filter(({ pruned }) => withPruned || !pruned);
  }

  self(): Member {
    return this.#list.self();
  }

  /** Set if this server takes no part in its cluster. It then exchanges nothing with the others but its notice. */
  get exclusion(): Exclusion | undefined {
    return this.#exclusion;
  }

  get #takesPart(): boolean {
    return !this.#stopped && this.#exclusion === undefined;
  }

  conflict(): ClusterConflict | undefined {
    if (this.#exclusion !== undefined) return { message: describeExclusion(this.#exclusion), unhealthy: true };
    const { self, clock } = this.#options;
    const own = this.#list.withStatus("alive").filter((member) => member.region === self.region);
    const foreign = this.#conflicts.report(self.region, own.length, clock.monotonicMs());
    const misdirected = own.filter(({ detourHost }) => detourHost !== undefined).map(describeDetour);
    const messages = [foreign?.message ?? [], this.#notices.texts(), misdirected].flat();
    return messages.length === 0 ? undefined : { message: messages.join(" "), unhealthy: foreign?.unhealthy === true };
  }

  /** Calls `fn` after every change to the members or their records. Returns an unsubscribe function. */
  onChange(fn: () => void): () => void {
    this.#listeners.add(fn);
    return () => this.#listeners.delete(fn);
  }

  /** Announces that this server has Raft state. */
  markBootstrapped(): void {
    if (this.#list.self().bootstrapped) return;
    this.#list.updateSelf({ bootstrapped: true });
    this.#changed();
    this.#probeAll();
  }

  /** Contacts other servers now. Returns how many responded, and the errors of the others. */
  async join(addresses: readonly string[]): Promise<{ joined: number; errors: string[] }> {
    const results = await Promise.allSettled(addresses.map((address) => this.#exchange(address)));
    const failures = results.filter((result) => result.status === "rejected");
    return {
      joined: results.length - failures.length,
      errors: failures.map((failure) => errorMessage(failure.reason)),
    };
  }

  /** Marks a failed member as left. With `prune`, lists omit it too. */
  forceLeave(name: string, prune: boolean): boolean {
    const left = this.#list.forceLeave(name, prune);
    if (left) this.#changed();
    return left;
  }

  /** The first of these servers that is not known to support this log version; undefined if all do. */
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
    return this.#logVersions.get(this.#list.withId(id)?.name ?? "");
  }

  /** Records the sender's log version. A server that sends none has version 1. */
  #recordLogVersion({ from, log }: Received): void {
    if (typeof from !== "string" || this.#list.get(from) === undefined) return;
    this.#logVersions.set(from, typeof log === "number" ? log : 1);
  }

  /** The sender fields of every message. */
  get #sender(): Pick<GossipMessage, "from" | "log" | "sender" | "formerClusters" | "leads"> {
    const { logVersion = 1, formerClusters, leads } = this.#options;
    const sender = this.#list.ownRecord();
    return { from: sender.name, log: logVersion, sender, formerClusters: formerClusters?.() ?? [], leads: !!leads?.() };
  }

  /** Whether gossip is encrypted. */
  get sealed(): boolean {
    return this.#options.keys !== undefined;
  }

  /** Lists or changes the gossip keys on all servers that share them, starting with this one. */
  gossipKeys(operation: GossipOperation, key: string): Promise<GossipKeysResponse> {
    const { keys, self } = this.#options;
    const sharing = this.#others().filter(({ region }) => region === self.region || !isFederated(this.#row(region)));
    const others = sharing.map(({ name, serfAddress }) => ({
      name,
      request: (message: KeyRequest, timeoutMs: number) => this.#connection(serfAddress).request(message, timeoutMs),
    }));
    return runKeyOperation({ type: "keys", operation, key }, { name: self.name, keys }, others);
  }

  #row(region: string): Region | undefined {
    return this.#options.regions?.().find(({ Name }) => Name === region);
  }

  #others(): Member[] {
    return this.#list.all().filter((member) => member.name !== this.#options.self.name && member.status !== "left");
  }

  #probeAll(): void {
    const { clock, failAfterMs = FAIL_AFTER_MS, logger } = this.#options;
    const failed = this.#list.expire(clock.monotonicMs(), failAfterMs);
    if (!this.#takesPart) return;
    for (const name of failed) logger.warn(`Server ${name} does not answer`);
    const removed = this.#list.all().filter(({ region }) => this.#row(region)?.Removed === true);
    for (const { name } of removed) this.#list.remove(name);
    if (failed.length + removed.length > 0) this.#changed();
    this.#setCluster(this.#options.cluster?.() ?? "");
    const consulDatacenter = this.#options.consulDatacenter?.() ?? "";
    if (consulDatacenter !== (this.#list.self().consulDatacenter ?? "")) this.#list.updateSelf({ consulDatacenter });
    for (const member of this.#others())
      this.#probes.startIfDue(member.name, this.#list.digest(), () => this.#probe(member));
    const unreached = unreachedAddresses(this.#options.regions?.() ?? [], this.#list.all());
    for (const address of [...this.#conflicts.addresses(), ...unreached])
      this.#probes.start(address, () => this.join([address]));
  }

  async #ping(address: string, timeoutMs: number): Promise<Received> {
    const message: GossipMessage = { type: "ping", ...this.#sender, digest: this.#list.digest() };
    return (await this.#connection(address).request(message, timeoutMs)) as Received;
  }

  async #probe(member: Member): Promise<void> {
    try {
      const reply = await this.#ping(member.serfAddress, 2000);
      this.#checkOwnStanding(reply);
      if (this.#isForeign(reply)) return this.#noteConflict(reply, member.serfAddress);
      // A reply from a different server, or from this one itself, says nothing about the probed member.
      if (reply.from !== member.name) return this.#onOtherResponder(member, reply.from);
      this.#recordLogVersion(reply);
      if (reply.digest !== this.#list.digest()) await this.#exchange(member.serfAddress);
      else this.#probes.recordReply(member.name, reply.digest);
      if (this.#list.markAlive(member.name, this.#options.clock.monotonicMs())) {
        this.#options.logger.info(`Server ${member.name} answers again`);
        this.#changed();
      }
    } catch {
      // A single failed probe needs no action: `expire` detects prolonged silence.
    }
  }

  async #exchange(address: string): Promise<void> {
    if (this.#exclusion !== undefined) throw membershipErrors.excluded({ reason: describeExclusion(this.#exclusion) });
    // Send an unknown server an empty list first, so that another cluster does not learn this one's members.
    if (!this.#list.all().some((member) => member.serfAddress === address)) await this.#pushPull(address, []);
    await this.#pushPull(address, this.#list.records());
  }

  async #pushPull(address: string, members: readonly MemberRecord[]): Promise<void> {
    const message: GossipMessage = { type: "push-pull", ...this.#sender, digest: "", members };
    const connection = this.#connection(address);
    const reply = (await connection.request(message, 3000)) as Received;
    const { self } = this.#options;
    this.#checkOwnStanding(reply);
    if (this.#isForeign(reply)) {
      this.#noteConflict(reply, address);
      throw membershipErrors.anotherCluster({ address, region: regionOf(reply.from) });
    }
    this.#conflicts.joined(address);
    if (reply.holder !== undefined) {
      // The list names the leader, whose verdict counts.
      this.#merge(reply.members);
      const holder = parseRecord(reply.holder);
      if (holder && holder.id !== self.id)
        throw membershipErrors.excluded({ reason: this.#notices.recordSameName(this.self(), holder) });
      throw membershipErrors.sameId({ address, holder: holder?.name ?? "another server" });
    }
    if (reply.from === self.name) throw gossipErrors.leadsHere({ address });
    // A reply without members is a rejection.
    if (reply.members === undefined) throw membershipErrors.regionTaken({ address, region: self.region });
    if (this.#isImpostor(reply.from, (region) => connection.refuses(region)))
      throw membershipErrors.impostor({ address });
    this.#merge(reply.members);
    this.#recordLogVersion(reply);
  }

  /** Sets this server's cluster ID, once, and drops the members that turn out to belong to another cluster. */
  #setCluster(cluster: string): void {
    if (cluster === "" || this.#list.self().cluster !== undefined) return;
    this.#list.updateSelf({ cluster });
    for (const member of this.#others()) if (this.#isOfAnotherCluster(member)) this.#list.remove(member.name);
    this.#changed();
  }

  #isOfAnotherCluster(record: MemberRecord): boolean {
    const isPeer = (id: string): boolean => !this.#options.raftPeers || this.#raftAddressOf(id) !== undefined;
    return isOfAnotherCluster(record, { self: this.#list.self(), members: this.#list.all(), isPeer });
  }

  /** Whether the sender belongs to a different cluster that uses the name of a known region. */
  #isForeign({ from, sender, members }: Received): boolean {
    const records = [sender, ...(Array.isArray(members) ? (members as unknown[]) : [])].map(parseRecord);
    const record = records.find((one) => one?.name === from);
    if (record === undefined) return false;
    const self = this.#list.self();
    // An upgraded server that has not received the cluster ID through the log yet adopts that of its Raft peers.
    if (record.region === self.region && self.cluster === undefined && this.#raftAddressOf(record.id) !== undefined)
      this.#setCluster(record.cluster ?? "");
    return this.#isOfAnotherCluster(record);
  }

  /**
   * Only servers in `retry_join` count: any other server could otherwise change this server's health by contacting it.
   */
  #noteConflict({ sender }: Received, address: string): void {
    const { self, retryJoin: configured, clock } = this.#options;
    const record = parseRecord(sender);
    // A server without a cluster ID was upgraded a moment ago, and may still turn out to be a member.
    if (record?.region !== self.region || record.cluster === undefined || !configured.includes(address)) return;
    // A server that the recovery left out must not make the recovered cluster unhealthy.
    if (this.#options.formerClusters?.().includes(record.cluster)) return;
    this.#conflicts.refused(address, record.name, clock.monotonicMs());
  }

  #raftAddressOf(id: string): string | undefined {
    return this.#options.raftPeers?.().find((peer) => peer.id === id)?.address;
  }

  /** Excludes this server if the message shows that it is a clone, or that its cluster was recovered without it. */
  #checkOwnStanding(message: Received): void {
    const rpcAddressesOf = (id: string) => [this.#raftAddressOf(id), this.#list.withId(id)?.rpcAddress];
    const selfLeads = !!this.#options.leads?.();
    const exclusion = exclusionShownBy(message, { self: this.#list.self(), selfLeads, rpcAddressesOf });
    if (exclusion !== undefined) this.exclude(exclusion);
  }

  /** Ends this server's part in its cluster. */
  exclude(exclusion: Exclusion): void {
    if (!this.#takesPart) return;
    this.#exclusion = exclusion;
    this.#joining.abort();
    this.#options.onExcluded?.(exclusion);
    this.#sendNotices();
  }

  #sendNotices(): void {
    if (this.#exclusion === undefined || this.#stopped) return;
    const { reason, other } = this.#exclusion;
    const notice: GossipMessage = { type: "excluded", ...this.#sender, digest: "", reason };
    const known = this.#others().map(({ serfAddress }) => serfAddress);
    for (const address of new Set([other.serfAddress, ...this.#joinAddresses, ...known]))
      this.#connection(address)
        .request(notice, NOTICE_INTERVAL_MS)
        .catch(() => undefined);
  }

  /** Another server responds at the member's address. Once the member counts as failed, it is marked as left. */
  #onOtherResponder({ name, serfAddress, status }: Member, by: unknown): void {
    const successor = typeof by === "string" && by !== this.#options.self.name ? this.#list.get(by) : undefined;
    if (status === "failed" && successor?.status === "alive" && successor.serfAddress === serfAddress) {
      this.#options.logger.info(`Server ${name} has left: ${successor.name} is at its address now`);
      this.forceLeave(name, false);
    }
    const detoured = this.#list.takeDetour(name);
    if (detoured === undefined) return;
    this.#options.logger.warn(describeDetour(detoured));
    this.#changed();
  }

  #connection(address: string): MemberConnection {
    const { clock } = this.#options;
    let connection = this.#connections.get(address);
    if (connection === undefined)
      this.#connections.set(address, (connection = new MemberConnection(address, clock, this.#protection)));
    return connection;
  }

  /** A server's certificate names its region. A peer that claims to be in a different region is rejected. */
  #isImpostor(name: unknown, refuses: RejectsRegion): boolean {
    if (typeof name !== "string" || !refuses(regionOf(name))) return false;
    this.#warnOnce(`Server ${name} was rejected: its certificate is not for a server of its region`);
    return true;
  }

  #warnOnce(warning: string): void {
    if (this.#warnings.has(warning) || this.#warnings.size >= WARNINGS_MAX) return;
    this.#warnings.add(warning);
    this.#options.logger.warn(warning);
  }

  #handleRequest(request: unknown, refuses: RejectsRegion, host: string): unknown {
    if (!this.#takesPart || typeof request !== "object" || request === null) return undefined;
    if (isKeyRequest(request)) return handleKeyRequest(request, this.#options.keys);
    const { type, from, reason } = request as Received;
    if (type !== "ping" && type !== "push-pull" && type !== "excluded") return undefined;
    if (this.#isImpostor(from, refuses)) return undefined;
    const [self, sender] = [this.#list.self(), parseRecord((request as Received).sender)];
    if (type === "excluded") {
      if (sender?.region !== self.region || reason === undefined) return {};
      this.#notices.record(sender, reason, this.#list.withId(sender.id));
      return {};
    }
    this.#checkOwnStanding(request);
    if (!this.#takesPart) return undefined;
    if (this.#isForeign(request)) {
      // No warning without a cluster ID: the sender may be an upgraded server that was removed before it learned its
      // own.
      if (sender?.cluster !== undefined) {
        this.#warnOnce(describeForeignServer(String(from)));
        this.#noteConflict(request, sender.serfAddress);
      }
      return { type, ...this.#sender, digest: "" } satisfies GossipMessage;
    }
    if ((sender?.id === self.id || sender?.name === self.name) && sender.serfAddress !== self.serfAddress)
      return this.#refusal(type, sender, self);
    const rival = sender && this.#holders.rivalOf(sender);
    if (sender === undefined || rival === undefined) return this.#accept(type, request, host);
    return this.#holders.stillAnswers(rival).then((answers) => {
      if (answers) return this.#refusal(type, sender, rival);
      this.#adopt([sender]);
      return this.#accept(type, request, host);
    });
  }

  #accept(type: GossipMessage["type"], request: Received, host: string): GossipMessage {
    const { from, members, sender } = request;
    if (type === "push-pull") this.#merge(members);
    this.#recordLogVersion(request);
    const isOther = typeof from === "string" && from !== this.#options.self.name;
    // A new server's ping must not revive the dead one of its name, whose cluster would then keep the region.
    const isKnown = isOther && (!sender || sender.id === this.#list.get(from)?.id);
    if (isKnown && this.#list.markAlive(from, this.#options.clock.monotonicMs(), host)) this.#changed();
    if (isKnown && type === "ping") this.#probes.recordProbeFrom(from, request.digest);
    const reply: GossipMessage = { type, ...this.#sender, digest: this.#list.digest() };
    return type === "ping" ? reply : { ...reply, members: this.#list.records() };
  }

  /** The reply to a server whose ID or name is held by another. */
  #refusal(type: GossipMessage["type"], sender: MemberRecord, holder: Member): GossipMessage {
    if (sender.id !== holder.id) this.#notices.recordSameName(sender, holder);
    const members = this.#list.records();
    return { type, ...this.#sender, digest: "", members, holder: members.find(({ id }) => id === holder.id) ?? holder };
  }

  #merge(members: unknown): void {
    if (!Array.isArray(members)) return;
    const records = members
      .map(parseRecord)
      .filter((record) => record !== undefined)
      .filter((record) => !this.#isOfAnotherCluster(record) && this.#row(record.region)?.Removed !== true);
    const uncontested: MemberRecord[] = [];
    for (const record of records) {
      const rival = this.#holders.rivalOf(record);
      if (rival === undefined) uncontested.push(record);
      else if (record.incarnation > rival.incarnation)
        inBackground(this.#holders.stillAnswers(rival).then((answers) => this.#adopt(answers ? [] : [record])));
    }
    this.#adopt(uncontested);
  }

  #adopt(records: readonly MemberRecord[]): void {
    if (this.#list.merge(records, this.#options.clock.monotonicMs()).length === 0) return;
    this.#changed();
    // Propagate the change now, not in the next round, so that a new server is known everywhere in milliseconds.
    this.#probeAll();
  }

  #changed(): void {
    // A server that knows only itself has not found the others yet, and must keep their stored addresses.
    if (this.#takesPart && this.#list.all().length > 1)
      this.#options.remembered?.save(this.#others().map((member) => member.serfAddress));
    for (const listener of this.#listeners) listener();
  }
}
