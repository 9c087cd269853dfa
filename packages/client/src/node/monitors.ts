import * as path from "node:path";

import type { Clock, Logger } from "@steppe/shared";
import type { Node } from "@steppe/structs";

import type { ClientConfig } from "../config/config.js";
import { CLIENT } from "../config/settings.js";
import type { HookProvider } from "../hooks/hook.js";
import { FirewallWatch } from "../network/firewall-watch.js";
import type { NodeNetworks } from "../network/node-networks.js";
import type { RunnerContext } from "../runners/allocation-runner.js";
import type { AssignmentWatch } from "../servers/assignment-watch.js";
import type { Registration } from "../servers/registration.js";
import { readState, writeState } from "../state/state-file.js";
import type { StateStore } from "../state/state-store.js";
import type { Watchdog } from "../watchdog/watchdog.js";
import { AddressWatch } from "./address-watch.js";
import type { AllocationSet } from "./allocation-set.js";
import { DisconnectGuard } from "./disconnect-guard.js";
import { DiskMonitor } from "./disk-monitor.js";
import { DriverWatch } from "./driver-watch.js";
import { HookAttributes } from "./hook-attributes.js";

/** Creates the node agent's monitors for its disk, contact with the servers, addresses, drivers, hooks and firewall. */
export function createMonitors(options: {
  config: ClientConfig;
  allocations: AllocationSet;
  registration: Registration;
  watch: AssignmentWatch;
  watchdog: Watchdog;
  dataDir: string;
  clientDirectory: string;
  allocationsDirectory: string;
  drivers: RunnerContext["drivers"];
  hooks: readonly HookProvider[];
  networks: NodeNetworks;
  store: StateStore;
  node: { row: Node };
  changeNode: (row: Node) => void;
  clock: Clock;
  logger: Logger;
}): {
  disk: DiskMonitor;
  contact: DisconnectGuard;
  drivers: DriverWatch;
  addresses: AddressWatch;
  attributes: HookAttributes;
  firewall: FirewallWatch;
} {
  const { config, allocations, node, changeNode, clock, logger } = options;
  const settings = CLIENT.settle(config);
  const disk = new DiskMonitor({ ...options, settings });
  const contact = new DisconnectGuard({
    ...options,
    startAfterMs: settings.start_without_servers_after,
    maxKillTimeoutMs: settings.max_kill_timeout,
  });
  const drivers = new DriverWatch({ ...options, node: () => node.row, onChange: changeNode });
  const addresses = new AddressWatch({
    settings,
    node: () => node.row,
    allocations: () => allocations.values(),
    onChange: changeNode,
    clock,
    logger,
  });
  const { networks, store } = options;
  const rulesFile = path.join(options.clientDirectory, "operator-rules.json");
  const firewall = new FirewallWatch({
    plugins: networks.plugins,
    lists: [...networks.lists.values()],
    networks: () => store.networks(),
    repairMarker: path.join(options.clientDirectory, "firewall-repair"),
    operatorRules: {
      read: () => readState(rulesFile, "the agent writes it again", logger),
      write: (rows) => writeState(rulesFile, rows),
    },
    clock,
    logger,
  });
  networks.ports.onMissingRules = () => firewall.checkUnlessRecent();
  return {
    disk,
    contact,
    drivers,
    addresses,
    firewall,
    attributes: new HookAttributes(options.hooks, node, changeNode),
  };
}
