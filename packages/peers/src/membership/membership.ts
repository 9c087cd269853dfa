import { type Clock, defineErrors, errorMessage, inBackground, type Random, type Timer } from "@steppe/shared";

import type { PeerConnections } from "../tls/agent-tls.js";
import {
  listenForMembers,
  MemberConnection,
  type MemberListener,
  type Protection,
  type RejectsRegion,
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
  /** `host:port` of the servers to join; retried until one responds. */
  readonly retryJoin: readonly string[];
  readonly retryIntervalMs: number;
  /** The servers known before the last restart, which are joined like those in `retryJoin`. */
  readonly remembered?: RememberedPeers;
  readonly probeIntervalMs?: number;
  readonly failAfterMs?: number;
  /** TLS settings; plaintext if omitted. */
  readonly peers?: PeerConnections | undefined;
  /** The newest version of the Raft log that this server can apply. */
  readonly logVersion?: number;
  /** The cluster ID of this server's state; "" while it is unknown. */
  readonly cluster?: () => string;
  /** The second name of this server's region in Consul's API, or "". */
  readonly consulDatacenter?: () => string;
  /** Whether a server is in this server's Raft configuration. */
  readonly isPeer?: (id: string) => boolean;
  /** The keyring that encrypts gossip; unencrypted if omitted. */
  readonly keys?: GossipKeys | undefined;
}

/** The combined replies of all servers to a keyring operation. */
export interface GossipKeysResponse {
  /** Error messages by server name. */
  readonly messages: Readonly<Record<string, string>>;
  /** For each key, how many servers have it installed. */
  readonly keys: Readonly<Record<string, number>>;
  /** How many servers were contacted. */
  readonly count: number;
}

const FOREIGN_SERVER =
  "cannot join: it belongs to another cluster of the same region. To make one cluster, stop the server whose data you do not need, move its data_dir away, and start it again";

/** Bounds the set of logged warnings, because unknown peers can send arbitrary names. */
const WARNINGS_MAX = 1000;
/** How long a server may take to write a key to its disk. */
const KEYS_TIMEOUT_MS = 10_000;

interface PushPull {
  readonly type: "push-pull" | "ping";
  readonly from: string;
  /** The sender's `logVersion`. It is not in the records, because older servers drop unknown fields when relaying. */
  readonly log?: number;
  /** The sender's own record; older servers omit it. */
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
  /** "" on success. */
  readonly error: string;
}

/**
 * Gossip membership: every server knows all servers of all regions. Each probes every other over one persistent
 * connection. A probe carries a digest, and if digests differ the full lists are exchanged (push-pull anti-entropy).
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
  readonly #probing = new Set<string>();
  /** The log version that each server last reported, by name. */
  readonly #logVersions = new Map<string, number>();
  /** Warnings that have been logged, so that each appears once. */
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
    // The start time in milliseconds, so that the record of a previous run never looks newer, even after a fast
    // restart.
    const incarnation = Math.floor(options.clock.nowMs());
    this.#list = new MemberList({ ...options.self, incarnation, left: false }, options.clock.monotonicMs());
  }

  async start(): Promise<void> {
    const { bindHost, bindPort, clock, probeIntervalMs = 500 } = this.#options;
    this.#listener = await listenForMembers(
      bindHost,
      bindPort,
      (request, refuses) => this.#handleRequest(request, refuses),
      this.#protection,
    );
    this.#timers.push(clock.every(probeIntervalMs, () => this.#probeAll(), true));
    this.#retryJoin(0);
  }

  /** Stops gossip. With `leave`, first announces that this server is leaving permanently. */
  async stop(leave: boolean): Promise<void> {
    if (leave && !this.#stopped) {
      this.#list.updateSelf({ left: true });
      // Include the join addresses: those servers may already know this one, though their reply has not arrived.
      const addresses = new Set([...this.#others().map((member) => member.serfAddress), ...this.#joinAddresses]);
      await Promise.allSettled([...addresses].map((address) => this.#exchange(address)));
      // A server that has left rejoins only if it is explicitly configured to.
      this.#options.remembered?.save([]);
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

  /** Marks a failed member as left. With `prune`, its record is also deleted. */
  forceLeave(name: string, prune: boolean): boolean {
    const left = this.#list.forceLeave(name);
    if (left && prune) this.#list.remove(name);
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
  #recordLogVersion({ from, log }: Partial<PushPull>): void {
    if (typeof from !== "string" || this.#list.get(from) === undefined) return;
    this.#logVersions.set(from, typeof log === "number" ? log : 1);
  }

  /** The sender fields of every message. */
  get #sender(): { from: string; log: number; sender: MemberRecord } {
    const { status: _status, lastSeenMs: _lastSeenMs, ...sender } = this.#list.self();
    return { from: sender.name, log: this.#options.logVersion ?? 1, sender };
  }

  /** Whether gossip is encrypted. */
  get sealed(): boolean {
    return this.#options.keys !== undefined;
  }

  /**
   * Lists or changes the gossip keys on all servers of all regions, starting with this one.
   *
   * @throws `noGossipKeys`, or this server's own error, in which case the others are not contacted
   */
  async gossipKeys(operation: GossipOperation, key: string): Promise<GossipKeysResponse> {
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
    const repliesByName = new Map<string, KeyReply>([[self.name, { keys: keys.list(), error: "" }]]);
    for (const [nth, reply] of replies.entries())
      repliesByName.set(
        others[nth]?.name ?? "",
        reply.status === "fulfilled" ? reply.value : { keys: [], error: errorMessage(reply.reason) },
      );
    const counts: Record<string, number> = {};
    for (const { keys: known } of repliesByName.values())
      for (const text of known) counts[text] = (counts[text] ?? 0) + 1;
    const failed = [...repliesByName].filter(([, { error }]) => error !== "");
    return {
      messages: Object.fromEntries(failed.map(([name, { error }]) => [name, error])),
      keys: counts,
      count: repliesByName.size,
    };
  }

  /** Handles another server's keyring operation. Decrypting the request has proved that the sender holds a key. */
  async #handleKeyRequest(request: object): Promise<KeyReply | undefined> {
    const { keys } = this.#options;
    const { operation, key } = request as Partial<KeyRequest>;
    if (keys === undefined || typeof key !== "string" || !isGossipOperation(operation)) return undefined;
    const error = await keys.change(operation, key).then(() => "", errorMessage);
    return { keys: keys.list(), error };
  }

  #retryJoin(attempt: number): void {
    const { clock, random, retryIntervalMs, logger } = this.#options;
    const addresses = this.#joinAddresses;
    if (addresses.length === 0 || this.#stopped) return;
    inBackground(
      this.join(addresses).then(({ joined, errors }) => {
        if (this.#stopped) return;
        // At startup the others may be only milliseconds behind, so quick first retries save a second of waiting.
        const complete = joined === addresses.length || attempt > 20;
        if (joined > 0 && complete) return;
        if (joined === 0 && attempt === 20) logger.warn(`No server could be joined yet: ${errors.join("; ")}`);
        const delayMs = attempt < 20 ? 50 + random.next() * 50 : retryIntervalMs * (0.75 + random.next() / 2);
        this.#timers.push(clock.after(delayMs, () => this.#retryJoin(attempt + 1), true));
      }),
    );
  }

  #others(): Member[] {
    return this.#list.all().filter((member) => member.name !== this.#options.self.name && member.status !== "left");
  }

  #probeAll(): void {
    const { clock, failAfterMs = 3000, logger } = this.#options;
    this.#setCluster(this.#options.cluster?.() ?? "");
    const consulDatacenter = this.#options.consulDatacenter?.() ?? "";
    if (consulDatacenter !== (this.#list.self().consulDatacenter ?? "")) this.#list.updateSelf({ consulDatacenter });
    for (const member of this.#others()) {
      if (this.#probing.has(member.name)) continue;
      this.#probing.add(member.name);
      inBackground(this.#probe(member).finally(() => this.#probing.delete(member.name)));
    }
    for (const address of this.#conflicts.addresses()) {
      if (this.#probing.has(address)) continue;
      this.#probing.add(address);
      inBackground(this.join([address]).finally(() => this.#probing.delete(address)));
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
      // A reply from a different server, or from this one itself, says nothing about the probed member.
      if (reply.from !== member.name) return this.#leaveIfReplaced(member, reply.from);
      this.#recordLogVersion(reply);
      if (reply.digest !== this.#list.digest()) await this.#exchange(member.serfAddress);
      if (this.#list.markAlive(member.name, this.#options.clock.monotonicMs())) {
        this.#options.logger.info(`Server ${member.name} answers again`);
        this.#changed();
      }
    } catch {
      // A single failed probe needs no action: `expire` detects prolonged silence.
    }
  }

  async #exchange(address: string): Promise<void> {
    // Send an unknown server an empty list first, so that another cluster does not learn this one's members.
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
    const { isPeer = () => true } = this.#options;
    return isOfAnotherCluster(record, { self: this.#list.self(), members: this.#list.all(), isPeer });
  }

  /** Whether the sender belongs to a different cluster that uses the name of a known region. */
  #isForeign({ from, sender, members }: Partial<PushPull>): boolean {
    const records = [sender, ...(Array.isArray(members) ? (members as unknown[]) : [])].map(parseRecord);
    const record = records.find((one) => one?.name === from);
    if (record === undefined) return false;
    const self = this.#list.self();
    // An upgraded server that has not received the cluster ID through the log yet adopts that of its Raft peers.
    if (record.region === self.region && self.cluster === undefined && this.#options.isPeer?.(record.id) === true)
      this.#setCluster(record.cluster ?? "");
    return this.#isOfAnotherCluster(record);
  }

  /**
   * Only servers in `retry_join` count: any other server could otherwise change this server's health by contacting it.
   */
  #noteConflict({ sender }: Partial<PushPull>, address: string): void {
    const { self, retryJoin, clock } = this.#options;
    const record = parseRecord(sender);
    // A server without a cluster ID was upgraded a moment ago, and may still turn out to be a member.
    if (record?.region !== self.region || record.cluster === undefined || !retryJoin.includes(address)) return;
    this.#conflicts.refused(address, record.name, clock.monotonicMs());
  }

  /** Another server responds at the member's address. Once the member counts as failed, it is marked as left. */
  #leaveIfReplaced({ name, serfAddress, status }: Member, by: unknown): void {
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

  /** A server's certificate names its region. A peer that claims to be in a different region is rejected. */
  #isImpostor(name: unknown, refuses: RejectsRegion): boolean {
    if (typeof name !== "string" || !refuses(regionOf(name))) return false;
    this.#warnOnce(name, "was rejected: its certificate is not for a server of its region");
    return true;
  }

  #warnOnce(name: unknown, text: string): void {
    const warning = `Server ${String(name)} ${text}`;
    if (this.#warnings.has(warning) || this.#warnings.size >= WARNINGS_MAX) return;
    this.#warnings.add(warning);
    this.#options.logger.warn(warning);
  }

  #handleRequest(request: unknown, refuses: RejectsRegion): unknown {
    if (this.#stopped || typeof request !== "object" || request === null) return undefined;
    if ((request as Partial<KeyRequest>).type === "keys") return this.#handleKeyRequest(request);
    const { type, members, from } = request as Partial<PushPull>;
    if (type !== "ping" && type !== "push-pull") return undefined;
    if (this.#isImpostor(from, refuses)) return undefined;
    if (this.#isForeign(request)) {
      // No warning without a cluster ID: the sender may be an upgraded server that was removed before it learned its
      // own.
      const sender = parseRecord((request as Partial<PushPull>).sender);
      if (sender?.cluster !== undefined) {
        this.#warnOnce(from, FOREIGN_SERVER);
        this.#noteConflict(request, sender.serfAddress);
      }
      return { type, ...this.#sender, digest: "" } satisfies PushPull;
    }
    if (type === "push-pull") this.#merge(members);
    this.#recordLogVersion(request);
    const others = typeof from === "string" && from !== this.#options.self.name;
    const known = others && this.#list.markAlive(from, this.#options.clock.monotonicMs());
    if (known) this.#changed();
    const reply: PushPull = { type, ...this.#sender, digest: this.#list.digest() };
    return type === "ping" ? reply : { ...reply, members: this.#list.records() };
  }

  #merge(members: unknown): void {
    if (!Array.isArray(members)) return;
    const records = members
      .map(parseRecord)
      .filter((record) => record !== undefined)
      .filter((record) => !this.#isOfAnotherCluster(record));
    if (this.#list.merge(records, this.#options.clock.monotonicMs()).length === 0) return;
    this.#changed();
    // Propagate the change now, not in the next round, so that a new server is known everywhere in milliseconds.
    if (!this.#stopped) this.#probeAll();
  }

  #changed(): void {
    // A server that knows only itself has not found the others yet, and must keep their stored addresses.
    if (!this.#stopped && this.#list.all().length > 1)
      this.#options.remembered?.save(this.#others().map((member) => member.serfAddress));
    for (const listener of this.#listeners) listener();
  }
}

/** The region part of a full server name, `NAME.REGION`. */
const regionOf = (name: unknown): string => (typeof name === "string" ? name.slice(name.lastIndexOf(".") + 1) : "");
