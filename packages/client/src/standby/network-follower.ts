import { routedVeths } from "@steppe/linux";
import type { Logger } from "@steppe/shared";
import type { NetworkEntry } from "@steppe/structs";

import { firewallRules } from "../cluster-network/firewall.js";
import { type Layout, layoutOf } from "../cluster-network/layout.js";
import { LinuxSetup, type WantedSetup } from "../cluster-network/node-setup.js";
import { FIREWALL_CHECK_INTERVAL_MS } from "../network/firewall-watch.js";
import { hasJumps } from "../network/owned-chains.js";
import { ClusterNetworkWatch } from "../servers/cluster-network-watch.js";
import type { Follower, FollowerContext } from "./follower.js";
import type { Handover, NetworkOrders } from "./messages.js";

type Apply = (wanted: WantedSetup) => Promise<void>;

function applyOnLinux({ usesRoute }: NetworkOrders, logger: Logger): Apply {
  const [ignore, done] = [(): void => undefined, (): Promise<void> => Promise.resolve()];
  // No interface is added, so the agent's filters suffice.
  const filters = { usesRoute, failure: undefined, sync: done, remove: done, distrust: ignore, release: ignore };
  const setup = new LinuxSetup(logger, filters);
  return async (wanted) => {
    // After a reload of the firewall the network stays closed. Only an agent knows the operator's own rules.
    if (await hasJumps(firewallRules({ ...wanted, peers: [], deadTargets: [] }))) await setup.apply(wanted);
  };
}

/** Sets the cluster network up for the servers' entries, and for the members that the agent has left. */
export class NetworkFollower implements Follower {
  readonly #orders: NetworkOrders;
  readonly #context: FollowerContext;
  readonly #watch: ClusterNetworkWatch;
  readonly #apply: Apply;
  #entries: readonly NetworkEntry[] | undefined;
  #layout: Layout | undefined;
  #applied: { readonly layout: Layout; readonly atMs: number } | undefined;

  constructor(orders: NetworkOrders, context: FollowerContext, apply = applyOnLinux(orders, context.logger)) {
    this.#orders = orders;
    this.#context = context;
    this.#apply = apply;
    this.#watch = new ClusterNetworkWatch({
      ...context,
      namespaces: () => orders.members.map(({ namespace }) => namespace),
      onEntries: (entries) => Promise.resolve(this.#adopt(entries)),
    });
    this.#watch.refresh();
  }

  isNeeded(): boolean {
    return routedVeths().some((veth) => this.#orders.members.some(({ address }) => address === veth.address));
  }

  async step(): Promise<void> {
    const [layout, nowMs] = [this.#layout, this.#context.clock.monotonicMs()];
    // The same layout is applied again, because a silent node's machine can die later.
    if (!layout || (this.#applied?.layout === layout && nowMs < this.#applied.atMs + FIREWALL_CHECK_INTERVAL_MS))
      return;
    await this.#apply({ ...this.#orders, layout });
    this.#applied = { layout, atMs: nowMs };
  }

  async stop(): Promise<Handover> {
    await this.#watch.stop();
    return { entries: this.#entries };
  }

  /** Only an agent can move the members to another subnet. */
  #adopt(entries: readonly NetworkEntry[]): void {
    const layout = layoutOf(entries, this.#context.nodeId, this.#layout);
    if (layout?.subnet !== this.#orders.subnet) return;
    [this.#entries, this.#layout] = [entries, layout];
    this.#context.onChange();
  }
}
