import { editClusterNames } from "@steppe/drivers";
import { errorMessage, type Logger } from "@steppe/shared";
import { type GroupEntry, rangeContains } from "@steppe/structs";

import { syncChains } from "../network/owned-chains.js";
import { CHAIN_PREFIX, firewallRules } from "./firewall.js";
import type { Layout } from "./layout.js";
import { findOverlap, removeLinks, syncLinks } from "./links.js";
import type { Member } from "./members.js";
import { namesFor } from "./names.js";
import { deleteStaleFlows } from "./udp-flows.js";
import { isPublic, type Underlay } from "./underlay.js";

export interface WantedSetup {
  readonly layout: Layout;
  readonly underlay: Underlay;
  readonly members: readonly Member[];
  /** The members that have their interface and are not about to stop. */
  readonly connected: readonly Member[];
}

/** Brings the node's devices, firewall rules and hosts files into line with a layout. Calls must not overlap. */
export class NodeSetup {
  /** The MTU of allocations' interfaces, after the first `apply`. */
  mtu = 0;
  /** What the range would hide from this node, if anything. */
  overlap: string | undefined;
  readonly #logger: Logger;
  /** What the links were last set up for. Most changes concern only the targets of a group. */
  #linked = "";
  /** What each member's hosts files were last written for. */
  #named = new WeakMap<Member, string>();
  #hasWarnedOfFlows = false;

  constructor(logger: Logger) {
    this.#logger = logger;
  }

  /** Has the next `apply` read everything from the system again, and so repair it. */
  distrust(): void {
    this.#linked = "";
  }

  /** @throws `networkFailed` */
  async apply(wanted: WantedSetup): Promise<void> {
    const { layout, underlay } = wanted;
    // A node that allows no public address of its own sends nothing to those of others.
    const peers = layout.peers.filter(({ HostIP }) => underlay.allowsPublic || !isPublic(HostIP));
    const members = wanted.members.filter(({ address }) => rangeContains(layout.subnet, address));
    const links = [layout.range, layout.subnet, ...peers.map(({ Assigned, HostIP }) => `${Assigned} ${HostIP}`)].join();
    if (links !== this.#linked) {
      const hidden = peers.find(({ HostIP }) => rangeContains(layout.range, HostIP));
      this.overlap = (await findOverlap(layout.range)) ?? (hidden && `the address ${hidden.HostIP} of another node`);
    }
    // An overlap that appears later does not take the network from running tasks.
    if (this.overlap !== undefined && members.length === 0) return await this.remove();
    const targets = targetsOf(wanted);
    // The rules come first, so that the port is never open without them.
    const hasNewRules = await syncChains(CHAIN_PREFIX, firewallRules({ layout, peers, members, targets }));
    if (links !== this.#linked) {
      this.mtu = await syncLinks(layout, peers, underlay);
      this.#linked = links;
    }
    if (hasNewRules && members.length > 0) await this.#moveFlows(layout, targets);
    await this.#writeNames(layout, members);
  }

  /** @throws `networkFailed` */
  async remove(): Promise<void> {
    this.#linked = "";
    await removeLinks();
    await syncChains(CHAIN_PREFIX, {});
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
    const namespaces = [...layout.namespaces.values()].map(({ Namespace, AllowedFrom }) => [Namespace, AllowedFrom]);
    const groups = [...layout.groups.values()]
      .flat()
      .map((one) => [one.Assigned, one.JobID, one.TaskGroup, one.Aliases]);
    const version = JSON.stringify([namespaces, groups]);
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

/** The servers hear of a new instance only after it has started. Until then it can call its own name on its node. */
function targetsOf({ layout, connected }: WantedSetup): Map<string, readonly string[]> {
  const localTargets = ({ Namespace, JobID, TaskGroup }: GroupEntry): string[] =>
    connected
      .filter(({ namespace, jobId, group }) => namespace === Namespace && jobId === JobID && group === TaskGroup)
      .map(({ address }) => address);
  const targets = new Map<string, readonly string[]>();
  for (const entry of [...layout.groups.values()].flat()) {
    const reported = entry.Targets.filter((address) => rangeContains(layout.range, address));
    const all = reported.length > 0 ? reported : localTargets(entry);
    if (all.length > 0) targets.set(entry.Assigned, all);
  }
  return targets;
}
