import * as os from "node:os";
import * as path from "node:path";

import { splitAddress } from "@steppe/api";
import { hostsFile } from "@steppe/drivers";
import { findPrograms } from "@steppe/linux";
import { errorMessage, inBackground } from "@steppe/shared";
import { AllocDesiredStatus } from "@steppe/structs";

import { ClusterNetwork, type ClusterNetworkState } from "../../cluster-network/cluster-network.js";
import { CLUSTER_PLUGINS, type Lease } from "../../cluster-network/cni-list.js";
import type { FailClosed } from "../../cluster-network/fail-closed.js";
import type { Layout } from "../../cluster-network/layout.js";
import { type MemberRequest, memberRequest } from "../../cluster-network/members.js";
import { namesFor, namesVersion } from "../../cluster-network/names.js";
import { LinuxSetup, type WantedSetup } from "../../cluster-network/node-setup.js";
import { PeerProbes } from "../../cluster-network/peer-probes.js";
import { chooseUnderlay, type Underlay } from "../../cluster-network/underlay.js";
import { CLIENT } from "../../config/settings.js";
import { readState, writeState } from "../../state/state-file.js";
import * as events from "../../tasks/task-events.js";
import { type AllocationContext, type HookChange, NotReady } from "../hook.js";
import type { NodeContext } from "../node-context.js";

/** Also tells the processes that outlive the agent what the node is set up for: the name server and the standby. */
export class NamedSetup extends LinuxSetup {
  onNewNames: (() => void) | undefined;
  readonly #standby: NodeContext["standby"];
  readonly #filters: FailClosed;
  #layout: Layout | undefined;
  #version = "";

  constructor({ logger, standby }: Pick<NodeContext, "logger" | "standby">, filters: FailClosed) {
    super(logger, filters);
    this.#standby = standby;
    this.#filters = filters;
  }

  override async apply(wanted: WantedSetup): Promise<void> {
    const before = this.#version;
    if (wanted.layout !== this.#layout) this.#version = namesVersion(wanted.layout);
    this.#layout = wanted.layout;
    if (this.#version !== before) this.onNewNames?.();
    // The agent can die in between. The filters are known only afterwards.
    this.#orderStandby(wanted);
    await super.apply(wanted).finally(() => this.#orderStandby(wanted));
  }

  override remove(): Promise<void> {
    this.#standby.order("network", undefined);
    return super.remove();
  }

  #orderStandby({ layout, ...own }: WantedSetup): void {
    const orders = { kind: "network", ...own, subnet: layout.subnet, usesRoute: this.#filters.usesRoute } as const;
    this.#standby.order("network", own.members.length > 0 ? orders : undefined);
  }

  namesFor(caller: Parameters<typeof namesFor>[1]): Map<string, string> | undefined {
    return this.#layout && namesFor(this.#layout, caller);
  }
}

/** Undefined on a node without bridge networks, whose reason for that holds for the cluster network too. */
export async function openClusterNetwork(node: NodeContext, setup: NamedSetup): Promise<ClusterNetwork | undefined> {
  const { networks, clientDirectory, pool, clock, random, logger } = node;
  if (!networks.lists.has("bridge")) return undefined;
  const stateFile = path.join(clientDirectory, "state", "cluster-network.json");
  const findUnderlay = await underlayFinder(node);
  // A damaged file is no reason to stop: the servers have the entries, and the journal has the allocations' addresses.
  const stored = await readState<ClusterNetworkState>(stateFile, "the servers send it again", logger).catch(
    (error: unknown) => void logger.warn("cannot read the stored cluster network", { reason: errorMessage(error) }),
  );
  const own = {
    findUnderlay,
    setup,
    probes: new PeerProbes(),
    onFirewallReload: () => node.firewall()?.check(),
    prepareFirewall: (isExempt: () => Promise<boolean>) => node.firewall()?.prepareChange(isExempt),
    recallStandby: () => node.standby.recall(),
    stored,
    save: (state: object) => writeState(stateFile, state),
  };
  const network = new ClusterNetwork({ ...own, nodeId: node.node().ID, pool, clock, random, logger });
  node.standby.onHandover(({ entries }) => network.continueFrom(entries));
  return network;
}

async function underlayFinder({ config, networks, node }: NodeContext): Promise<() => Underlay | string> {
  if (typeof (await findPrograms(["ip", "bridge"])) === "string") return () => "it needs iproute2";
  const missing = await networks.plugins.assertInstalled(CLUSTER_PLUGINS).then(() => undefined, errorMessage);
  const known = (): string[] => [
    splitAddress(node().HTTPAddr).host,
    node().Attributes["unique.network.ip-address"] ?? "",
  ];
  return () => missing ?? chooseUnderlay(CLIENT.settle(config).cluster_network, known(), os.networkInterfaces());
}

/** One allocation's place in the cluster network. */
export class ClusterMembership {
  readonly #network: ClusterNetwork;
  readonly #context: AllocationContext;
  readonly #onMoved: () => void;
  #isStopping = false;

  constructor(network: ClusterNetwork, context: AllocationContext, onMoved: () => void) {
    this.#network = network;
    this.#context = context;
    this.#onMoved = onMoved;
  }

  /** @throws `NotReady`, `networkAbsent` */
  async join(heldAddress: string, signal: AbortSignal): Promise<Lease> {
    const { ID, Job } = this.#context.allocation;
    const request = { member: this.#member, jobIndex: Job.JobModifyIndex, heldAddress, signal, onMoved: this.#onMoved };
    const lease = await this.#network.join(ID, request);
    if (typeof lease !== "string") return lease;
    throw new NotReady(events.driverMessage(`Waiting for the cluster network: ${lease}`));
  }

  /** Call this when the allocation has its interface, for each task. */
  async provideNames(task: string): Promise<void> {
    const { ID, DesiredStatus } = this.#context.allocation;
    await this.#network.writeNames(ID, this.#hostsFile(task));
    await this.#network.setConnected(ID, !this.#isStopping && DesiredStatus === AllocDesiredStatus.run);
  }

  update({ kind }: HookChange): void {
    const { ID } = this.#context.allocation;
    if (kind === "job") this.#network.update(ID, this.#member);
    if (kind !== "stopping") return;
    this.#isStopping = true;
    inBackground(this.#network.setConnected(ID, false));
  }

  leave(): Promise<void> {
    return this.#network.leave((id) => id === this.#context.allocation.ID);
  }

  get #member(): MemberRequest {
    const { allocation, group } = this.#context;
    const files = group.Tasks.map(({ Name }) => this.#hostsFile(Name));
    return memberRequest(allocation, group, files);
  }

  #hostsFile(task: string): string {
    return hostsFile({ stateDirectory: this.#context.directory.stateDirectory(task) });
  }
}
