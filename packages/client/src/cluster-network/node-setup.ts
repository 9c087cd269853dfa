import { readFile } from "node:fs/promises";
import { isDeepStrictEqual } from "node:util";

import { editClusterNames } from "@steppe/drivers";
import { errorMessage, type Logger, systemClock } from "@steppe/shared";
import { type GroupEntry, rangeContains } from "@steppe/structs";

import { type Chains, hasJumps, type OwnedTables, syncChains, updateChains } from "../network/owned-chains.js";
import { findDeadTargets, hasLostTargets } from "./dead-targets.js";
import { DeviceGroups } from "./device-groups.js";
import { type FailClosed, hasFirewallRules } from "./fail-closed.js";
import {
  CHAIN_PREFIX,
  type FirewallInput,
  firewallRules,
  nameChains,
  probeAddress,
  probeChain,
  type RuleDigests,
  ruleDigests,
  SEEN_CHAIN,
} from "./firewall.js";
import type { Layout } from "./layout.js";
import { findOverlap, readLinkState, removeLinks, syncLinks } from "./links.js";
import type { Member } from "./members.js";
import { namesFor, namesVersion } from "./names.js";
import { peersOf } from "./peers.js";
import { deleteStaleFlows } from "./udp-flows.js";
import type { Underlay } from "./underlay.js";

/** Shorter than the interval of repairs, so that each of them probes. */
const REPROBE_MS = 8000;

export interface WantedSetup {
  readonly layout: Layout;
  readonly underlay: Underlay;
  readonly members: readonly Member[];
  /** The members that have their interface and are not about to stop. */
  readonly connected: readonly Member[];
}

/** Brings the node's devices, firewall rules and hosts files into line with a layout. Calls must not overlap. */
export interface NetworkSetup {
  /** The MTU of allocations' interfaces, after the first `apply`. */
  readonly mtu: number;
  /** What the range would hide from this node, if anything. */
  readonly overlap: string | undefined;
  /** Why a reload of the firewall would open the network, if it would. */
  readonly filterFailure?: string | undefined;
  /** Has the next `apply` read everything from the system again, and so repair it. */
  distrust(): void;
  /** Whether the rules that were last written are in effect. */
  hasRules?(): Promise<boolean>;
  /** Whether the firewall has lost the rules, or got older ones, since the last call. It is cheap. */
  hasLostRules?(): Promise<boolean>;
  /** @throws `networkFailed` */
  apply(wanted: WantedSetup): Promise<void>;
  /** @throws `networkFailed` */
  remove(): Promise<void>;
  /** Call this when the agent stops. The network stays. */
  close?(): void;
  /** Creates a task's hosts file. `apply` changes only those that exist. */
  writeNames(file: string, names: ReadonlyMap<string, string>): Promise<void>;
}

type Filters = Pick<FailClosed, keyof FailClosed>;

export class LinuxSetup implements NetworkSetup {
  mtu = 0;
  overlap: string | undefined;
  readonly #failClosed: Filters;
  readonly #groups = new DeviceGroups();
  readonly #logger: Logger;
  /** Those of the rules that were last written. */
  #digests: RuleDigests | undefined;
  /** What the links were last set up for. */
  #linked: Layout["common"] | undefined;
  /** What the firewall was last written for. Undefined after a failure. */
  #written: { readonly members: readonly Member[]; readonly names: Chains } | undefined;
  /** What each member's hosts files were last written for. */
  #named = new WeakMap<Member, string>();
  #deadTargets: readonly string[] = [];
  #probedAllMs = -Infinity;
  #hasWarnedOfFlows = false;
  /** Why the rules were last written without device groups, if they were. */
  #groupFailure: string | undefined;
  /** The rules other than the names. */
  #rules: OwnedTables = {};
  #rulesDigest = "";
  /** The address for `hasFirewallRules`. Undefined while it changes, and until a probe has found the rules. */
  #probe: string | undefined;

  constructor(logger: Logger, failClosed: Filters) {
    this.#failClosed = failClosed;
    this.#logger = logger;
  }

  get filterFailure(): string | undefined {
    return this.#failClosed.failure ?? this.#groupFailure;
  }

  distrust(): void {
    this.#linked = undefined;
  }

  async hasRules(): Promise<boolean> {
    if (this.#probe === undefined || !(await hasFirewallRules(this.#probe))) return false;
    // The probe does not pass FORWARD, which a script can flush alone.
    return await hasJumps(this.#rules).catch(() => false);
  }

  async hasLostRules(): Promise<boolean> {
    const probe = this.#probe;
    if (probe === undefined || (await hasFirewallRules(probe)) || probe !== this.#probe) return false;
    this.#probe = undefined;
    return true;
  }

  async apply(wanted: WantedSetup): Promise<void> {
    const { layout } = wanted;
    const members = wanted.members.filter(({ address }) => rangeContains(layout.subnet, address));
    const probed = hasLostTargets(layout) ? await this.#probeLostTargets(layout) : undefined;
    const targets = targetsOf(wanted, probed);
    const [names, before] = [nameChains(targets), this.#written];
    this.#written = undefined;
    // Most changes concern only the targets of a group, and must not cost work for every node of the cluster.
    const isOnlyTargets =
      before !== undefined &&
      layout.common === this.#linked &&
      isDeepStrictEqual([members, Object.keys(names)], [before.members, Object.keys(before.names)]) &&
      (await hasFirewallRules(this.#probeFor(before.names)));
    const applyAll = (): Promise<boolean> => this.#applyAll({ ...wanted, members }, names);
    const hasNewRules = isOnlyTargets ? await this.#applyNames(before.names, names) : await applyAll();
    if (this.#digests) await this.#groups.sync(this.#digests);
    // The probes come after the names, unless those depend on them.
    const deadTargets = probed ?? (await findDeadTargets(layout, this.#deadTargets));
    if (!isDeepStrictEqual(deadTargets, this.#deadTargets)) {
      this.#deadTargets = deadTargets;
      await applyAll();
    }
    this.#written = { members, names };
    if (hasNewRules && members.length > 0) await this.#moveFlows(layout, targets);
    await this.#writeNames(layout, members);
    if (this.overlap === undefined || members.length > 0) await this.#failClosed.sync(wanted, applyAll);
  }

  /** A machine that was only cut off for a while can serve again. Probing it for each change would delay them all. */
  async #probeLostTargets(layout: Layout): Promise<string[]> {
    const nowMs = systemClock.monotonicMs();
    const isDue = nowMs - this.#probedAllMs >= REPROBE_MS;
    if (isDue) this.#probedAllMs = nowMs;
    return await findDeadTargets(layout, isDue ? [] : this.#deadTargets);
  }

  #probeFor(names: Chains): string {
    return probeAddress([this.#rulesDigest, names]);
  }

  /** Returns whether firewall rules have changed. */
  async #applyNames(before: Chains, names: Chains): Promise<boolean> {
    if (isDeepStrictEqual(before, names)) return false;
    return await this.#writeWithProbe(names, (chains) => updateChains("nat", before, chains));
  }

  async #writeWithProbe(names: Chains, write: (chains: Chains) => Promise<boolean>): Promise<boolean> {
    const [probe, hasWorked] = [this.#probeFor(names), this.#probe !== undefined];
    if (probe !== this.#probe) this.#probe = undefined;
    try {
      return await write({ ...names, ...probeChain(probe) });
    } finally {
      if (hasWorked || (await hasFirewallRules(probe))) this.#probe = probe;
    }
  }

  /** Returns whether firewall rules have changed. */
  async #applyAll({ layout, underlay, members }: WantedSetup, names: Chains): Promise<boolean> {
    const peers = peersOf(layout, underlay);
    const { hasPolicyRouting } = this.#failClosed;
    const state = layout.common === this.#linked ? undefined : await readLinkState(layout.range, hasPolicyRouting);
    if (state) {
      this.#groups.adopt(state);
      const hidden = peers.find(({ destination }) => rangeContains(layout.range, destination));
      this.overlap =
        findOverlap(layout.range, state) ?? (hidden && `the address ${hidden.destination} of another node`);
    }
    // An overlap that appears later does not take the network from running tasks.
    if (this.overlap !== undefined && members.length === 0) {
      await this.remove();
      return false;
    }
    // The rules come first, so that the port is never open without them.
    const marksBeforeRouting = this.#failClosed.usesRoute === true;
    const input = { layout, peers, members, marksBeforeRouting, deadTargets: this.#deadTargets };
    const hasNewRules = await this.#writeRules({ ...input, isTrackingStrict: await isTrackingStrict() }, names);
    if (state) {
      const { mtu, isNew } = await syncLinks(layout, peers, underlay, state);
      this.mtu = mtu;
      if (isNew) this.#groups.distrust();
      this.#failClosed.distrust(isNew ? { ...state, neighbors: [] } : state);
      this.#linked = layout.common;
    }
    return hasNewRules;
  }

  /** Returns whether they have changed. */
  async #writeRules(input: FirewallInput, names: Chains): Promise<boolean> {
    const digests = (this.#digests = ruleDigests(input));
    await this.#groups.prepare(digests);
    const rules = (this.#rules = firewallRules({ ...input, digests }));
    this.#rulesDigest = probeAddress(rules);
    return await this.#writeWithProbe(names, async (chains) => {
      const write = ({ nat, ...others }: Required<OwnedTables>): Promise<boolean> =>
        syncChains(CHAIN_PREFIX, { ...others, nat: { ...nat, chains: { ...nat.chains, ...chains } } });
      try {
        // A single failure can come from a reload.
        const hasChanged = await (this.#groupFailure ? write(rules) : write(rules).catch(() => write(rules)));
        this.#groupFailure = undefined;
        return hasChanged;
      } catch (error) {
        // The allocations that the node has must keep their network.
        const hasChanged = await write(firewallRules(input));
        this.#groupFailure ??= `it needs the iptables match devgroup (xt_devgroup): ${errorMessage(error)}`;
        return hasChanged;
      }
    });
  }

  writeNames(file: string, names: ReadonlyMap<string, string>): Promise<void> {
    return editClusterNames(file, names, { creates: true });
  }

  async remove(): Promise<void> {
    this.#linked = this.#probe = this.#digests = undefined;
    await removeLinks();
    await this.#failClosed.remove();
    for (const prefix of [CHAIN_PREFIX, SEEN_CHAIN]) await syncChains(prefix, {});
  }

  close(): void {
    this.#failClosed.release();
  }

  async #moveFlows({ range }: Layout, targets: ReadonlyMap<string, readonly string[]>): Promise<void> {
    await deleteStaleFlows(range, targets).catch((error: unknown) => {
      if (!this.#hasWarnedOfFlows)
        this.#logger.warn(
          "a UDP socket that keeps sending to a name stays with an instance that has left: install conntrack",
          {
            reason: errorMessage(error),
          },
        );
      this.#hasWarnedOfFlows = true;
    });
  }

  /** One file that cannot be written keeps neither the others from their names nor the node from its network. */
  async #writeNames(layout: Layout, members: readonly Member[]): Promise<void> {
    const version = namesVersion(layout);
    for (const member of members) {
      if (this.#named.get(member) === version) continue;
      try {
        const names = namesFor(layout, member);
        for (const file of member.hostsFiles) await editClusterNames(file, names, { creates: false });
        this.#named.set(member, version);
      } catch (error) {
        this.#logger.warn("cannot write the names of the cluster network", { reason: errorMessage(error) });
      }
    }
  }
}

/** Whether conntrack takes all packets of a connection for invalid once its entry is gone. */
async function isTrackingStrict(): Promise<boolean> {
  // The file exists only after a rule has loaded the module.
  return (await readFile("/proc/sys/net/netfilter/nf_conntrack_tcp_loose", "utf8").catch(() => "")).trim() === "0";
}

/**
 * The servers hear of a new instance only after it has started. Until then it can call its own name on its node.
 * `dead` is from `findDeadTargets`. Without it, all lost targets count as dead.
 */
export function targetsOf(
  { layout, connected }: WantedSetup,
  dead?: readonly string[],
): Map<string, readonly string[]> {
  const localTargets = ({ Namespace, JobID, TaskGroup }: GroupEntry): string[] =>
    connected
      .filter(({ namespace, jobId, group }) => namespace === Namespace && jobId === JobID && group === TaskGroup)
      .map(({ address }) => address);
  const targets = new Map<string, readonly string[]>();
  for (const entry of [...layout.groups.values()].flat()) {
    const living = entry.LostTargets?.filter((address) => dead && !dead.includes(address)) ?? [];
    const reported = (living.length > 0 ? living : entry.Targets).filter((one) => rangeContains(layout.range, one));
    const all = reported.length > 0 ? reported : localTargets(entry);
    if (all.length > 0) targets.set(entry.Assigned, all);
  }
  return targets;
}
