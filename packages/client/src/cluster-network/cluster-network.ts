import { BACKGROUND, errorMessage, inBackground, Mutex, pause, type Timer, WriteBack } from "@steppe/shared";
import { CLUSTER_MODE, NETWORK_ATTRIBUTES, type NetworkEntry, rangeContains } from "@steppe/structs";

import { errors } from "../errors/index.js";
import { FIREWALL_CHECK_INTERVAL_MS } from "../network/firewall-watch.js";
import { ClusterNetworkWatch } from "../servers/cluster-network-watch.js";
import type { NodeCallOptions } from "../servers/server-pool.js";
import type { Lease } from "./cni-list.js";
import { type Layout, layoutOf } from "./layout.js";
import { freeAddress, type Member, type MemberRequest, MEMBERS_MAX } from "./members.js";
import { namesFor } from "./names.js";
import type { NetworkSetup } from "./node-setup.js";
import type { PeerProbes } from "./peer-probes.js";
import { formerAddress } from "./peers.js";
import type { Underlay } from "./underlay.js";

/** How long `join` waits for the servers before it returns the reason. */
const JOIN_WAIT_MS = 5_000;
const RULES_CHECK_MS = 1000;
const PROBLEM_LENGTH_MAX = 300;
const NO_SUBNET = "no subnet is free: widen server.cluster_network_range";

export interface ClusterNetworkOptions extends NodeCallOptions {
  /** Returns the reason if this node has none now. */
  readonly findUnderlay: () => Underlay | string;
  readonly setup: NetworkSetup;
  /** Without them, the node does not report which other nodes it reaches. */
  readonly probes?: PeerProbes;
  /** Called after the repair, because the rules of published ports are gone too. */
  readonly onFirewallReload?: () => void;
  /** See `FirewallWatch.prepareChange`. */
  readonly prepareFirewall?: (isExempt: () => Promise<boolean>) => Promise<void> | undefined;
  /** Resolves when no other process sets the network up. If one has, it first calls `continueFrom`. */
  readonly recallStandby?: () => Promise<void>;
  /** What an earlier agent has saved. */
  readonly stored: ClusterNetworkState | undefined;
  readonly save: (state: ClusterNetworkState) => Promise<void>;
}

export interface ClusterNetworkState {
  readonly entries: readonly NetworkEntry[];
  readonly members: Readonly<Record<string, Member>>;
  readonly lastAddress: string;
}

export interface JoinRequest {
  readonly member: MemberRequest;
  /** The `JobModifyIndex` of the allocation's job. A first start waits for the names of that version. */
  readonly jobIndex: number;
  /** The address of the interface that the allocation has, or "". */
  readonly heldAddress: string;
  /** Called when the node has got another subnet, in which the allocation must join again. */
  readonly onMoved: () => void;
  readonly signal: AbortSignal;
}

/**
 * This node's part of the cluster network. It stores the servers' last entries and its own members, and sets the node
 * up from those alone: after a change, a restart, a reboot, and every few seconds as a repair.
 */
export class ClusterNetwork {
  readonly #options: ClusterNetworkOptions;
  readonly #watch: ClusterNetworkWatch;
  readonly #setup: NetworkSetup;
  readonly #mutex = new Mutex();
  readonly #saving = new WriteBack(() => this.#options.save(this.#state()));
  /** By allocation. */
  readonly #members: Map<string, Member>;
  readonly #requests = new Map<string, JoinRequest>();
  readonly #connected = new Set<string>();
  #underlay: Underlay | string;
  #entries: readonly NetworkEntry[];
  #layout: Layout | undefined;
  #lastAddress: string;
  #isClosed = false;
  #failure = "";
  #hasHadProblem: boolean;
  #nextSync: Promise<void> | undefined;
  #arrival = new AbortController();
  #timer: Timer | undefined;
  #rulesTimer: Timer | undefined;
  #report: (attributes: Readonly<Record<string, string>>) => void = () => undefined;

  constructor(options: ClusterNetworkOptions) {
    const { stored } = options;
    this.#options = options;
    this.#underlay = options.findUnderlay();
    this.#hasHadProblem = typeof this.#underlay === "string";
    this.#entries = stored?.entries ?? [];
    this.#layout = layoutOf(this.#entries, options.nodeId);
    this.#members = new Map(Object.entries(stored?.members ?? {}));
    this.#lastAddress = stored?.lastAddress ?? "";
    this.#setup = options.setup;
    const members = (): MemberRequest[] => [
      ...this.#members.values(),
      ...[...this.#requests.values()].map((one) => one.member),
    ];
    this.#watch = new ClusterNetworkWatch({
      ...options,
      namespaces: () => members().map(({ namespace }) => namespace),
      onEntries: (entries) => this.#adopt(entries),
    });
  }

  /** The attributes that the node registers with. */
  get attributes(): Record<string, string> {
    const underlay = this.#underlay;
    if (typeof underlay === "string") return { [NETWORK_ATTRIBUTES.missing]: underlay };
    const layout = this.#layout;
    const former = layout && formerAddress(layout, underlay);
    return {
      [NETWORK_ATTRIBUTES.address]: underlay.address,
      ...(layout && { [NETWORK_ATTRIBUTES.subnet]: layout.subnet }),
      // Reports are merged, so only an empty value withdraws one.
      ...((former ?? layout?.own.FormerIP) && { [NETWORK_ATTRIBUTES.formerAddress]: former ?? "" }),
    };
  }

  /** Sets up what was stored. A node that has never joined does nothing until `follow`. */
  start(report: (attributes: Readonly<Record<string, string>>) => void): void {
    this.#report = report;
    if (this.#entries.length === 0) return;
    this.follow();
    inBackground(this.#sync());
  }

  /** Call this when some job uses the network. */
  follow(): void {
    if (this.#isClosed) return;
    if (typeof this.#underlay !== "string") this.#watch.refresh();
    this.#timer ??= this.#options.clock.every(FIREWALL_CHECK_INTERVAL_MS, () => this.#repair(), BACKGROUND);
    if (this.#setup.hasLostRules)
      this.#rulesTimer ??= this.#options.clock.every(
        RULES_CHECK_MS,
        () => inBackground(this.#checkRules()),
        BACKGROUND,
      );
  }

  /** Call this when the standby has set the network up. Its entries are newer than this agent's. */
  continueFrom(entries: readonly NetworkEntry[] | undefined): void {
    if (!this.#layout) return;
    this.#setup.distrust();
    this.#watch.readAgain();
    inBackground(entries ? this.#adopt(entries) : this.#sync());
  }

  /** The network is closed without its rules, so they must return before callers give up. */
  async #checkRules(): Promise<void> {
    if (!(await this.#setup.hasLostRules?.()) || this.#isClosed) return;
    this.#repair();
    await this.#sync();
    this.#options.onFirewallReload?.();
  }

  /** An interface can get its address after the agent has started. One that loses it may get it back, and is kept. */
  #repair(): void {
    const found = this.#options.findUnderlay();
    if (typeof found !== "string") this.#underlay = found;
    this.follow();
    this.#setup.distrust();
    if (this.#layout) inBackground(this.#sync().then(() => this.#probe()));
    else this.#reportState();
  }

  async #probe(): Promise<void> {
    const { probes } = this.#options;
    if (!probes || !this.#layout || this.#isClosed) return;
    await probes.run(this.#layout);
    if (!this.#isClosed) this.#reportState();
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    this.#timer?.clear();
    this.#rulesTimer?.clear();
    await this.#watch.stop();
    await this.#mutex.idle();
    this.#setup.close?.();
  }

  /**
   * Gives the allocation its address, and resolves when the node has its rules. Returns a text instead if the servers
   * have yet to provide something. @throws `networkAbsent`
   */
  async join(id: string, request: JoinRequest): Promise<Lease | string> {
    const { clock } = this.#options;
    const refusal = (reason: string): Error =>
      Object.assign(errors.networkAbsent({ mode: CLUSTER_MODE, reason }), { recoverable: true });
    if (typeof this.#underlay === "string") this.#repair();
    // After a reboot the interface may only be late, which must not use up the tasks' restart attempts.
    if (typeof this.#underlay === "string" && this.#members.has(id)) return this.#underlay;
    if (typeof this.#underlay === "string") throw refusal(this.#underlay);
    this.#requests.set(id, request);
    this.follow();
    const untilMs = clock.monotonicMs() + JOIN_WAIT_MS;
    while (this.#awaited(id, request) !== undefined && clock.monotonicMs() < untilMs && !request.signal.aborted)
      await pause(clock, untilMs - clock.monotonicMs(), this.#arrival.signal);
    request.signal.throwIfAborted();
    // The check for an overlap must come before the first member, which would keep the network up in spite of one.
    if (this.#members.size === 0 && this.#awaited(id, request) === undefined) await this.#sync();
    request.signal.throwIfAborted();
    // A node without members gives up its subnet whenever the servers lack it, also during that check.
    const [awaited, layout] = [this.#awaited(id, request), this.#layout];
    if (awaited !== undefined || !layout) return awaited ?? NO_SUBNET;
    const kept = this.#members.get(id)?.address ?? request.heldAddress;
    const isTaken = [...this.#members].some(([other, { address }]) => other !== id && address === kept);
    const isKept = rangeContains(layout.subnet, kept) && !isTaken;
    if (!isKept && (this.#setup.overlap ?? this.#setup.filterFailure) !== undefined) throw refusal(this.#problem());
    const address = isKept ? kept : freeAddress(layout, this.#members.values(), this.#lastAddress);
    if (address === undefined) throw refusal(`the node has ${MEMBERS_MAX} allocations in it already`);
    if (!isKept) this.#lastAddress = address;
    this.#put(id, { ...request.member, address });
    await this.#sync();
    if (this.#failure !== "") throw refusal(this.#failure);
    // The address is on the disk before an interface has it.
    await this.#mutex.run(() => this.#saving.flush());
    return { address, gateway: layout.gateway, mtu: this.#setup.mtu };
  }

  /** Call this after an in-place update. */
  update(id: string, member: MemberRequest): void {
    const address = this.#members.get(id)?.address;
    if (address !== undefined && this.#put(id, { ...member, address })) inBackground(this.#sync());
  }

  /** Whether the allocation has its interface and is not about to stop. The interface may be a new one. */
  async setConnected(id: string, isConnected: boolean): Promise<void> {
    if (isConnected) this.#connected.add(id);
    else this.#connected.delete(id);
    await this.#sync();
  }

  /** Writes the names into a task's hosts file, which is kept up to date from then on. */
  writeNames(id: string, file: string): Promise<void> {
    return this.#mutex.run(async () => {
      const member = this.#members.get(id);
      if (member && this.#layout) await this.#setup.writeNames(file, namesFor(this.#layout, member));
    });
  }

  /** Frees the addresses of the allocations that match. Call this when their interfaces are gone. */
  async leave(isGone: (id: string) => boolean): Promise<void> {
    for (const id of [...this.#requests.keys()].filter(isGone)) this.#requests.delete(id);
    const gone = [...this.#members.keys()].filter(isGone);
    if (gone.length === 0) return;
    for (const id of gone) for (const all of [this.#members, this.#connected]) all.delete(id);
    this.#saving.markDirty();
    await this.#sync();
  }

  /** Returns whether that changes the member. */
  #put(id: string, member: Member): boolean {
    if (JSON.stringify(this.#members.get(id)) === JSON.stringify(member)) return false;
    this.#members.set(id, member);
    this.#saving.markDirty();
    return true;
  }

  /** What the allocation still needs from the servers. One that has run before starts with the names that there are. */
  #awaited(id: string, { member, jobIndex, heldAddress }: JoinRequest): string | undefined {
    const layout = this.#layout;
    if (!layout) return this.#lacksSubnet() ? NO_SUBNET : "the servers have not yet given this node a subnet";
    if (this.#members.has(id) || heldAddress !== "") return undefined;
    const entry = this.#entries
      .filter((one) => one.Kind === "group")
      .find(
        (one) => one.Namespace === member.namespace && one.JobID === member.jobId && one.TaskGroup === member.group,
      );
    if (entry?.Assigned === "") return "no address is free for the group: widen server.cluster_network_range";
    const isCurrent = entry && entry.JobIndex >= jobIndex && rangeContains(layout.range, entry.Assigned);
    return isCurrent && layout.namespaces.has(member.namespace) ? undefined : "the servers have not yet sent the names";
  }

  /** Whether the servers have found no subnet for this node, as opposed to not having looked yet. */
  #lacksSubnet(entries = this.#entries): boolean {
    return entries.some((one) => one.Kind === "node" && one.NodeID === this.#options.nodeId && !one.Assigned);
  }

  async #adopt(entries: readonly NetworkEntry[]): Promise<void> {
    const layout = layoutOf(entries, this.#options.nodeId, this.#layout);
    // After a restore or a collection the servers lack this node for a moment. Its tasks keep their network meanwhile.
    if (!layout && !this.#lacksSubnet(entries) && this.#members.size > 0) return;
    [this.#entries, this.#layout] = [entries, layout];
    this.#saving.markDirty();
    await this.#sync();
    this.#arrival.abort();
    this.#arrival = new AbortController();
    for (const [id, { address }] of this.#members)
      if (layout && !rangeContains(layout.subnet, address)) this.#requests.get(id)?.onMoved();
  }

  /** Resolves after a run that began after this call. Calls that arrive during a run share the next. Never rejects. */
  #sync(): Promise<void> {
    return (this.#nextSync ??= this.#mutex.run(async () => {
      // Lets the caller set `#nextSync` first.
      await Promise.resolve();
      // A repair waits for the end of a reload. One that has left the rules alone must not delay a failover.
      await this.#options.prepareFirewall?.(async () => this.#isClosed || (await this.#setup.hasRules?.()) === true);
      await this.#options.recallStandby?.();
      this.#nextSync = undefined;
      if (this.#isClosed) return;
      const failure = await this.#apply().then(() => "", errorMessage);
      if (failure !== "" && failure !== this.#failure)
        this.#options.logger.warn("cannot set up the cluster network, and keeps trying", { reason: failure });
      this.#failure = failure;
      this.#reportState();
      // With a full disk the network goes on, and the next run tries again.
      await this.#saving.flush().catch(() => undefined);
    }));
  }

  async #apply(): Promise<void> {
    const [layout, underlay] = [this.#layout, this.#underlay];
    if (typeof underlay === "string") {
      // The operator may have taken the node out. Its running tasks keep their rules until they end.
      if (this.#members.size > 0) return;
      await this.#setup.remove();
      [this.#entries, this.#layout] = [[], undefined];
      this.#saving.markDirty();
    } else if (layout) {
      const connected = [...this.#connected].flatMap((id) => this.#members.get(id) ?? []);
      await this.#setup.apply({ layout, underlay, members: [...this.#members.values()], connected });
    } else if (this.#members.size === 0) await this.#setup.remove();
  }

  /** Why the node takes no new allocations, or "". */
  #problem(): string {
    const { overlap, filterFailure } = this.#setup;
    if (!this.#layout) return this.#lacksSubnet() ? NO_SUBNET : "";
    if (filterFailure !== undefined) return filterFailure;
    if (overlap === undefined) return this.#failure;
    return `its range ${this.#layout.range} overlaps ${overlap}: choose another server.cluster_network_range`;
  }

  #reportState(): void {
    if (typeof this.#underlay === "string") return;
    const problem = this.#problem().slice(0, PROBLEM_LENGTH_MAX);
    // Even an empty attribute changes the node's class, which would cost evaluations for every node that joins.
    this.#hasHadProblem ||= problem !== "";
    const missing = this.#hasHadProblem && { [NETWORK_ATTRIBUTES.missing]: problem };
    const { probes } = this.#options;
    const unreachable = probes && { [NETWORK_ATTRIBUTES.unreachable]: probes.unreachable.join(",") };
    this.#report({
      ...this.attributes,
      ...missing,
      ...unreachable,
      [NETWORK_ATTRIBUTES.subnet]: this.#layout?.subnet ?? "",
    });
  }

  #state(): ClusterNetworkState {
    return { entries: this.#entries, members: Object.fromEntries(this.#members), lastAddress: this.#lastAddress };
  }
}
