import * as path from "node:path";

import { errorMessage, inBackground } from "@steppe/shared";
import { clusterNetworkOf } from "@steppe/structs";

import type { ClusterNetwork } from "../../cluster-network/cluster-network.js";
import { FailClosed } from "../../cluster-network/fail-closed.js";
import { FILTER_REMOVER } from "../../fingerprint/secret-providers.js";
import { NAME_SERVER_ADDRESS } from "../../name-server/messages.js";
import { type AddressOwners, BridgeAddresses } from "../../network/bridge-addresses.js";
import { NomadLeases } from "../../network/nomad-leases.js";
import { readState, writeState } from "../../state/state-file.js";
import { waitUnlessAborted } from "../../tasks/abortable-wait.js";
import type { TaskChange } from "../../tasks/task-change.js";
import * as events from "../../tasks/task-events.js";
import type { AllocationContext, AllocationHook, HookProvider, TaskContext, TaskHook } from "../hook.js";
import type { NodeContext } from "../node-context.js";
import { AllocationNetwork, ownNetwork, reclaimAgentPorts, reviewNetworks } from "./allocation-network.js";
import { ClusterMembership, NamedSetup, openClusterNetwork } from "./cluster-membership.js";
import { HostNames } from "../../volumes/host-names.js";
import { hostNetworkHook } from "./host-network.js";
import { NameServer } from "./name-server.js";

const NETWORK_LOST: TaskChange = {
  mode: "restart",
  isUrgent: true,
  signal: "",
  script: null,
  reason: "The group's network was lost, and is created again",
};

/**
 * Gives a group its own network namespace. The first task to start creates it, so that a failure is retried under that
 * task's restart policy. It is removed when all tasks have exited.
 */
export async function networkHook(node: NodeContext): Promise<HookProvider[]> {
  await reclaimAgentPorts(node);
  const setup = new NamedSetup(node, new FailClosed(path.join(node.providersDirectory, FILTER_REMOVER)));
  const names = new NameServer(node, setup);
  const cluster = await openClusterNetwork(node, setup);
  const hostNames = new HostNames(node.clientDirectory);
  const nomadLeases = new NomadLeases({
    ...node,
    list: node.networks.lists.get("bridge"),
    networks: () => node.store.networks(),
  });
  const bridgeAddresses = await openBridgeAddresses(node, nomadLeases);
  inBackground(nomadLeases.run());
  node.onClusterNetwork(() => cluster?.follow());
  const provider: HookProvider = {
    forAllocation: (context) =>
      allocationHook(node, { cluster, names, hostNames, bridgeAddresses, nomadLeases }, context),
    sweep: async (isLive) => {
      await reviewNetworks(node, isLive);
      await cluster?.leave((id) => !isLive(id) && !node.store.network(id));
    },
    nodeAttributes: cluster?.attributes ?? {},
    watchNodeAttributes: (update) => cluster?.start(update),
    close: async () => {
      nomadLeases.stop();
      await cluster?.close();
    },
  };
  return [provider];
}

async function openBridgeAddresses(
  { clientDirectory, store, logger }: NodeContext,
  otherLeases: NomadLeases,
): Promise<BridgeAddresses> {
  const file = path.join(clientDirectory, "state", "bridge-addresses.json");
  // A damaged file is no reason to stop: the journal has the addresses that are in use.
  const stored = await readState<AddressOwners>(file, "groups get other addresses", logger).catch(() => undefined);
  return new BridgeAddresses({
    stored,
    otherLeases,
    save: (owners) => writeState(file, owners),
    networks: () => store.networks(),
  });
}

interface SharedParts {
  readonly cluster: ClusterNetwork | undefined;
  readonly names: NameServer;
  readonly hostNames: HostNames;
  readonly bridgeAddresses: BridgeAddresses;
  readonly nomadLeases: NomadLeases;
}

function allocationHook(
  node: NodeContext,
  { cluster, names, ...shared }: SharedParts,
  allocationContext: AllocationContext,
): AllocationHook | undefined {
  const { allocation, group, directory } = allocationContext;
  const resource = ownNetwork(group);
  const { resolverFile } = directory;
  if (!resource) return hostNetworkHook(node, allocationContext);
  const tasks = new Map<string, { context: TaskContext; hook: TaskHook }>();
  const onLost = (): void => {
    for (const { context } of tasks.values()) context.applyChangeMode(NETWORK_LOST);
  };
  const onMoved = (): void => {
    for (const { context, hook } of tasks.values()) if (context.running) context.ensureAgain(hook);
  };
  shared.nomadLeases.onDuplicate.set(allocation.ID, onMoved);
  const membership = cluster && clusterNetworkOf(group) && new ClusterMembership(cluster, allocationContext, onMoved);
  const own = { allocation, group, network: resource, resolverFile, onLost };
  const network = new AllocationNetwork({ ...node, ...shared, ...own });
  let isStopped = false;
  const serveNames = async (): Promise<void> => {
    if (membership && !isStopped) await names.ensure(allocationContext, network.namespace);
  };
  // This does not wait for a task's step, which an allocation that is being replaced never takes.
  inBackground(
    network.keepHostname().catch((error: unknown) => {
      node.logger.warn("cannot record a host name", { allocation: allocation.ID, reason: errorMessage(error) });
    }),
  );
  return {
    name: "network",
    get networkStatus() {
      return network.status;
    },
    forTask: (context) => {
      const hook: TaskHook = {
        name: "network",
        get network() {
          return network.namespace;
        },
        ensure: () => join(network, membership, serveNames, context),
      };
      tasks.set(context.task.Name, { context, hook });
      return hook;
    },
    update: (change) => {
      membership?.update(change);
      if (change.kind === "job") inBackground(names.refresh(allocation.ID));
    },
    stop: async (reason) => {
      isStopped = true;
      shared.nomadLeases.onDuplicate.delete(allocation.ID);
      await names.forget(allocation.ID);
      if (reason !== "finished") return await network.releasePorts();
      await network.tearDown();
      // An interface that could not be removed keeps its address until the next agent has removed it.
      if (!node.store.network(allocation.ID)) await membership?.leave();
    },
  };
}

async function join(
  network: AllocationNetwork,
  membership: ClusterMembership | undefined,
  serveNames: () => Promise<void>,
  context: TaskContext,
): Promise<void> {
  const notify = (message: string): void => context.emit(events.driverMessage(message));
  await waitUnlessAborted(context.signal, async () => {
    const lease = await membership?.join(network.status.Address, context.signal);
    context.signal.throwIfAborted();
    // A running task keeps its namespace even if the pause container is lost. The next start repairs that.
    const isKept = context.running && network.namespace && network.fulfills(lease);
    await (isKept ? network.holdPorts(notify) : network.setUp(context.environment, notify, lease));
    await membership?.provideNames(context.task.Name);
    // The hosts file and the other servers of resolv.conf serve most programs, so the task starts without this one.
    await serveNames().catch((error: unknown) => {
      notify(`No name server answers at ${NAME_SERVER_ADDRESS}: ${errorMessage(error)}`);
    });
  });
}
