import {
  ClusterMembership,
  ClusterNetwork,
  type ClusterNetworkState,
  type Connection,
  type Handover,
  type HookProvider,
  type NetworkSetup,
} from "@steppe/client";
import type { Clock, Logger, Random } from "@steppe/shared";
import { clusterNetworkOf } from "@steppe/structs";

import type { SimulatedProcess } from "../../process.js";
import type { Machine } from "./machine.js";

const APPLY_MS = 20;

interface Parts {
  readonly machine: Machine;
  readonly process: SimulatedProcess;
  readonly connection: Connection;
  /** Ends the standby of an earlier agent, if there is one. */
  readonly recall: () => Promise<Handover> | undefined;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
}

/**
 * The node agent's real part of the cluster network, on a simulated kernel and disk. `start` follows the restore of the
 * allocations, as in the agent.
 */
export function simulatedClusterNetwork({ machine, process, connection, recall, ...sources }: Parts): {
  hook: HookProvider;
  start: () => void;
} {
  const done = (): Promise<void> => Promise.resolve();
  const setup: NetworkSetup = {
    mtu: 1450,
    overlap: undefined,
    distrust: () => undefined,
    writeNames: done,
    remove: () => Promise.resolve(void (machine.clusterNetwork = undefined)),
    apply: async (wanted) => {
      await process.sleep(APPLY_MS);
      machine.setUpClusterNetwork(wanted, "agent");
    },
  };
  const save = (state: ClusterNetworkState): Promise<void> =>
    process.sleep(1).then(() => void (machine.storedClusterNetwork = state));
  const underlay = { device: "eth0", address: machine.address, allowsPublic: false };
  const own = { nodeId: machine.settings.id, pool: connection.pool, stored: machine.storedClusterNetwork };
  const recallStandby = async (): Promise<void> => {
    const handover = await recall();
    if (handover) network.continueFrom(handover.entries);
  };
  const network = new ClusterNetwork({ ...sources, ...own, findUnderlay: () => underlay, setup, save, recallStandby });
  connection.registration.listen({ onClusterNetwork: () => network.follow() });
  return { hook: networkHook(machine, network), start: () => network.start(() => undefined) };
}

/** Stands in for the hook that also creates namespaces and interfaces. */
function networkHook({ addresses }: Machine, network: ClusterNetwork): HookProvider {
  return {
    sweep: (isLive) => network.leave((id) => !isLive(id)),
    forAllocation: (context) => {
      if (!clusterNetworkOf(context.group)) return undefined;
      const { ID } = context.allocation;
      const membership = new ClusterMembership(network, context, () => undefined);
      return {
        name: "network",
        get networkStatus() {
          return { InterfaceName: "eth0", Address: addresses.get(ID) ?? "", AddressIPv6: "", DNS: null };
        },
        forTask: ({ task, signal }) => ({
          name: "network",
          ensure: async () => {
            addresses.set(ID, (await membership.join(addresses.get(ID) ?? "", signal)).address);
            await membership.provideNames(task.Name);
          },
        }),
        update: (change) => membership.update(change),
        stop: (reason) => (reason === "finished" ? membership.leave() : undefined),
      };
    },
  };
}
