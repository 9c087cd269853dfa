import type { Driver, TaskNetwork } from "@steppe/drivers";
import { errorMessage, inBackground, type Logger } from "@steppe/shared";
import {
  type Allocation,
  type AllocNetworkStatus,
  CLUSTER_MODE,
  findGroup,
  JobType,
  type NetworkResource,
  PROJECT_META,
  shortNames,
  singlePorts,
  type TaskGroup,
} from "@steppe/structs";

import { clusterList, type Lease } from "../../cluster-network/cni-list.js";
import { errors } from "../../errors/index.js";
import { NAME_SERVER_ADDRESS } from "../../name-server/messages.js";
import { addressesOf, type AttachmentResult, type NetworkList, type PortMapping } from "../../network/attachment.js";
import { type AddressRequest, type BridgeAddresses, savedPortTargets } from "../../network/bridge-addresses.js";
import { removeNamespace, isNamespace, bindNamespace, makeNamespace, namespaceFile } from "../../network/namespace.js";
import { NO_ADDRESS } from "../../network/no-address.js";
import { LOOPBACK, type NamespacePrograms, type NodeNetworks } from "../../network/node-networks.js";
import type { NomadLeases } from "../../network/nomad-leases.js";
import { listenerText } from "../../network/port-conflicts.js";
import type { StateStore, StoredNetwork } from "../../state/state-store.js";
import type { TaskEnvironment } from "../../tasks/task-environment.js";
import { engineHostname, type HostNames } from "../../volumes/host-names.js";
import { writeResolver } from "./resolver.js";

/** What all allocation networks of a node share. */
export interface NetworkContext {
  readonly networks: NodeNetworks;
  readonly drivers: ReadonlyMap<string, Driver>;
  readonly store: StateStore;
  readonly region: string;
  readonly logger: Logger;
}

interface AllocationNetworkOptions extends NetworkContext {
  readonly allocation: Allocation;
  readonly group: TaskGroup;
  readonly network: NetworkResource;
  /** Where the network's resolv.conf is written. */
  readonly resolverFile: string;
  readonly hostNames: HostNames;
  readonly bridgeAddresses: BridgeAddresses;
  readonly nomadLeases?: NomadLeases;
  /** Called before the network is created. Running tasks are in an earlier one, which is lost or unrecorded. */
  readonly onLost?: () => void;
}

const INTERFACE = "eth0";

/** The group's network block, unless the group uses the host's network. */
export function ownNetwork(group: TaskGroup): NetworkResource | undefined {
  const network = group.Networks?.[0];
  return ["", "host"].includes(network?.Mode ?? "") ? undefined : network;
}

/**
 * The network namespace that the tasks of one allocation share. The first task sets it up, and it lasts until all have
 * exited.
 */
export class AllocationNetwork {
  readonly #options: AllocationNetworkOptions;
  readonly #abort = new AbortController();
  #stored: StoredNetwork | undefined;
  #setup: Promise<void> | undefined;
  #hostname = "";
  #holding: Promise<void> | undefined;

  constructor(options: AllocationNetworkOptions) {
    this.#options = options;
    this.#stored = options.store.network(options.allocation.ID);
  }

  /** Records the host name of a network that an earlier agent has set up, for the allocation's replacement. */
  async keepHostname(): Promise<void> {
    if (this.#stored?.sandbox) await this.#chooseHostname(this.#options.network);
  }

  /** What a driver needs to join the namespace. Undefined until the setup is complete. */
  get namespace(): TaskNetwork | undefined {
    const { programs } = this.#options.networks;
    if (!this.#stored?.status || typeof programs === "string") return undefined;
    const { namespace, sandbox } = this.#stored;
    const enter = [programs.nsenter, `--net=${namespace}`];
    const { resolverFile } = this.#options;
    const addresses = [this.status.Address, this.status.AddressIPv6].filter(Boolean);
    const { network, group } = this.#options;
    const hasClusterNames = network.Mode === CLUSTER_MODE;
    const groupNames = hasClusterNames ? shortNames({ TaskGroup: group.Name, Aliases: network.Aliases ?? [] }) : [];
    const names = { hostname: sandbox?.hostname ?? this.#hostname, resolverFile, hasClusterNames, groupNames };
    return { enter, file: namespace, addresses, container: sandbox?.id, ...names };
  }

  /** The addresses and DNS settings, for the tasks' environment and for the servers. */
  get status(): AllocNetworkStatus {
    return this.#stored?.status ?? NO_ADDRESS;
  }

  /** False if the cluster network has given the allocation another address than its interface has, or Nomad has it. */
  fulfills(lease: Lease | undefined): boolean {
    if (this.#options.nomadLeases?.isDuplicated(this.#options.allocation.ID, this.status.Address)) return false;
    return lease === undefined || lease.address === this.status.Address;
  }

  /**
   * Resolves when the network is ready, and creates it again if it was lost. Concurrent callers share one attempt, and
   * can retry after a failure. The network block is interpolated with the calling task's `environment`.
   * @throws errors with a message for the user
   */
  async setUp(environment: TaskEnvironment, notify: (message: string) => void, lease?: Lease): Promise<void> {
    const network = environment.interpolateValue(this.#options.network) as NetworkResource;
    this.#hostname = network.Hostname ?? "";
    this.#setup ??= this.#establish(network, notify, lease).finally(() => (this.#setup = undefined));
    await this.#setup;
  }

  /**
   * Holds the ports of a network that an earlier agent has set up. A program that listens on one of them is only
   * reported: callers have been reaching the task, and taking its port away would be an outage.
   */
  async holdPorts(notify: (message: string) => void): Promise<void> {
    await (this.#holding ??= this.#takeOverPorts(notify).catch((error: unknown) => {
      this.#holding = undefined;
      throw error;
    }));
  }

  /** Call this when the agent exits. The ports stay mapped. */
  async releasePorts(): Promise<void> {
    this.#abort.abort();
    await this.#options.networks.ports.release(this.#options.allocation.ID);
  }

  /**
   * Call this when no task is running any more. Whatever cannot be removed now is retried at the next start of the
   * agent.
   */
  async tearDown(): Promise<void> {
    this.#abort.abort();
    await this.#setup?.catch(() => undefined);
    const { store, allocation } = this.#options;
    const stored = store.network(allocation.ID);
    if (stored) await tearDownStored(allocation.ID, stored, this.#options);
  }

  async #establish(network: NetworkResource, notify: (message: string) => void, lease?: Lease): Promise<void> {
    const { allocation, networks, store, resolverFile, bridgeAddresses } = this.#options;
    const { programs, lists } = networks;
    const { Mode: mode = "" } = network;
    if (typeof programs === "string") throw errors.networkAbsent({ mode, reason: programs });
    const list = lease ? clusterList(lease) : lists.get(mode);
    if (!list && mode !== "none") throw errors.networkAbsent({ mode, reason: "it is not configured" });
    const earlier = store.network(allocation.ID);
    if (earlier?.status && this.fulfills(lease) && (await this.#isIntact(earlier))) return await this.holdPorts(notify);
    if (list) await networks.plugins.assertInstalled(list);
    if (list && mode === "bridge") {
      await this.#options.nomadLeases?.prepare();
      await networks.plugins.assertBridgeIsUsable(list);
    }
    const hostname = await this.#chooseHostname(network);
    this.#options.onLost?.();
    // An interrupted setup or a reboot may have left address leases and firewall rules behind.
    if (earlier) await tearDownStored(allocation.ID, earlier, this.#options);
    const namespace = namespaceFile(allocation.ID);
    const target = { containerId: allocation.ID, namespace };
    const args = list ? networkArguments(allocation, this.#options.region, lease ? {} : network) : "";
    const mappings = mapsPorts(list) ? await this.#claimPorts() : portMappings(allocation, networks);
    const choosesAddress = list && mode === "bridge" && network.CNI?.Args?.["IP"] === undefined;
    const ownList = choosesAddress ? bridgeAddresses.assign(list, await this.#addressRequest(mappings)) : list;
    const attachment = ownList
      ? { ...target, list: ownList, interfaceName: INTERFACE, args, portMappings: mappings }
      : null;
    try {
      const initial = { namespace, sandbox: null, attachment, result: null, status: null };
      await this.#save(initial);
      if (choosesAddress) await bridgeAddresses.save();
      const sandbox = await this.#makeNamespace(namespace, programs, hostname, notify);
      await this.#save({ ...initial, sandbox });
      await networks.plugins.add({ ...target, list: LOOPBACK, interfaceName: "lo", args: "", portMappings: [] });
      const saveResult = (result: AttachmentResult): Promise<void> => this.#save({ ...initial, sandbox, result });
      const result = attachment && (await networks.plugins.add(attachment, saveResult));
      const status = networkStatus(result, network.DNS ?? null);
      await writeResolver(resolverFile, status.DNS, lease && sandbox ? NAME_SERVER_ADDRESS : undefined);
      await this.#save({ ...initial, sandbox, result, status });
      await (this.#holding = this.#hold());
    } catch (error) {
      const initial = store.network(allocation.ID);
      if (initial) await tearDownStored(allocation.ID, initial, this.#options);
      await networks.ports.release(allocation.ID);
      // A retry can succeed: an engine may be restarting, or an address may be released.
      throw Object.assign(error as Error, { recoverable: true });
    }
  }

  async #addressRequest(mappings: readonly PortMapping[]): Promise<AddressRequest> {
    const { allocation, network } = this.#options;
    const { NodeID, Namespace, Job, TaskGroup } = allocation;
    const ports = [network.ReservedPorts, network.DynamicPorts, mappings.map(({ hostIP }) => hostIP)];
    const owner = [NodeID, Namespace, Job.ParentID || Job.ID, TaskGroup, ports];
    return { owner, hasDynamicPorts: Boolean(network.DynamicPorts?.length), savedTargets: await savedPortTargets() };
  }

  /** Empty for the engine's default. */
  async #chooseHostname({ Hostname: given = "", Mode: mode }: NetworkResource): Promise<string> {
    const { allocation, group, hostNames } = this.#options;
    if (given !== "" || mode !== CLUSTER_MODE || !this.#sandboxDriver) return given;
    const sandbox = this.#stored?.sandbox ?? undefined;
    return await hostNames.choose(allocation, group, sandbox && (sandbox.hostname ?? engineHostname(sandbox.id)));
  }

  get #sandboxDriver(): Driver | undefined {
    const { group, drivers } = this.#options;
    return group.Tasks.map((task) => drivers.get(task.Driver)).find((found) => found?.createSandbox !== undefined);
  }

  /** A refusal fails the allocation, so that it is rescheduled. A system job has no other node, and so retries here. */
  async #claimPorts(): Promise<PortMapping[]> {
    const { networks, allocation } = this.#options;
    try {
      return await networks.ports.claim(allocation.ID, portMappings(allocation, networks));
    } catch (error) {
      throw allocation.Job.Type === JobType.system ? Object.assign(error as Error, { recoverable: true }) : error;
    }
  }

  get #mappings(): readonly PortMapping[] {
    const attachment = this.#stored?.attachment;
    return attachment && mapsPorts(attachment.list) ? attachment.portMappings : [];
  }

  async #hold(): Promise<void> {
    const { networks, allocation } = this.#options;
    if (this.#abort.signal.aborted) return;
    await networks.ports.hold(allocation.ID, this.#mappings, this.status.AddressIPv6 !== "");
  }

  async #takeOverPorts(notify: (message: string) => void): Promise<void> {
    const { networks, allocation, logger } = this.#options;
    const wanted = mapsPorts(this.#stored?.attachment?.list) ? portMappings(allocation, networks) : [];
    const [withheld] = networks.ports.agentConflicts(wanted);
    const [taken] = await networks.ports.programConflicts(allocation.ID, this.#mappings);
    await this.#hold();
    const warn = (message: string): void => {
      logger.warn(message, { allocation: allocation.ID });
      notify(message);
    };
    if (withheld)
      warn(
        `Port ${withheld.listener.port} is no longer published, because Steppe's agent listens on ` +
          `${listenerText(withheld.listener)}. Publish another port`,
      );
    if (taken)
      warn(
        `Port ${taken.listener.port} takes the traffic of a program that listens on ${listenerText(taken.listener)}. ` +
          "Stop that program or publish another port, or the group's next start on this node may be refused",
      );
  }

  /** A pause container is lost if somebody removes it, or if its engine restarts. No container can then join it. */
  async #isIntact({ namespace, sandbox }: StoredNetwork): Promise<boolean> {
    if (!(await isNamespace(namespace))) return false;
    const running = sandbox && this.#options.drivers.get(sandbox.driver)?.isSandboxRunning?.(sandbox.id);
    // An engine that does not respond is no proof of a loss.
    return (await running?.catch(() => true)) ?? true;
  }

  /** Uses a pause container's namespace if some task can join only that. Otherwise creates a plain one. */
  async #makeNamespace(
    file: string,
    programs: NamespacePrograms,
    hostname: string,
    notify: (message: string) => void,
  ): Promise<StoredNetwork["sandbox"]> {
    const { allocation } = this.#options;
    const driver = this.#sandboxDriver;
    if (!driver?.createSandbox) {
      await makeNamespace(file, programs);
      return null;
    }
    const request = { allocationId: allocation.ID, hostname, notify, signal: this.#abort.signal };
    const { id, pid } = await driver.createSandbox(request);
    await bindNamespace(file, pid, programs);
    return { driver: driver.name, id, ...(hostname !== "" && { hostname }) };
  }

  /** Saves each step before the next one, so that the next agent can clean up after a crash. */
  async #save(stored: StoredNetwork): Promise<void> {
    const { store, allocation } = this.#options;
    store.putNetwork(allocation.ID, stored);
    await store.flush();
    this.#stored = stored;
  }
}

const mapsPorts = (list: NetworkList | undefined): boolean =>
  list?.plugins.some(({ capabilities }) => capabilities?.["portMappings"]) ?? false;

/**
 * Takes the agent's own ports back from running allocations, which an earlier release or configuration let them have.
 * Their other ports stay. Call it before the node contacts a server, which may be this agent.
 */
export async function reclaimAgentPorts({
  store,
  networks: { plugins, ports },
  logger,
}: NetworkContext): Promise<void> {
  for (const [id, stored] of [...store.networks()]) {
    const { attachment, result } = stored;
    if (!attachment || !result || !mapsPorts(attachment.list)) continue;
    const taken = new Set(ports.agentConflicts(attachment.portMappings).map(({ mapping }) => mapping));
    if (taken.size === 0) continue;
    const rest = { ...attachment, portMappings: attachment.portMappings.filter((mapping) => !taken.has(mapping)) };
    try {
      // The record changes after the rules, so that the next agent repeats an interrupted removal.
      await plugins.unmapPorts(attachment, result);
      store.putNetwork(id, { ...stored, attachment: rest });
      await plugins.restoreRules(rest, result, ["portmap"]);
      await store.flush();
    } catch (error) {
      logger.error("cannot take the agent's port back from an allocation", {
        allocation: id,
        error: errorMessage(error),
      });
    }
  }
}

/**
 * Goes through the networks of earlier agents, and tears down those of unknown allocations. Then runs CNI CHECK on the
 * others, one at a time since nothing waits for it, and only logs a failure, because tasks are running in them.
 */
export async function reviewNetworks(
  context: NetworkContext,
  isLive: (allocationId: string) => boolean,
): Promise<void> {
  for (const [id, stored] of [...context.store.networks()]) if (!isLive(id)) await tearDownStored(id, stored, context);
  inBackground(checkNetworks(context));
}

async function checkNetworks({ store, networks, logger }: NetworkContext): Promise<void> {
  for (const [id, stored] of [...store.networks()]) {
    const { namespace, attachment, result, status } = stored;
    if (!attachment || !result || !status || !(await isNamespace(namespace))) continue;
    await networks.plugins.check(attachment, result).catch((error: unknown) => {
      // The network may have been torn down meanwhile.
      if (store.network(id) !== stored) return;
      const fields = { allocation: id, reason: errorMessage(error) };
      logger.warn(
        "an allocation's network has changed since it was created: stop the allocation to replace it",
        fields,
      );
    });
  }
}

/**
 * Releases addresses and rules, then the namespace. After a failure, which is logged, the journal entry stays for the
 * next agent.
 */
async function tearDownStored(
  id: string,
  { namespace, sandbox, attachment, result }: StoredNetwork,
  { networks: { plugins, ports, programs }, drivers, store, logger }: NetworkContext,
): Promise<void> {
  const steps = [
    // Plugins tolerate a missing namespace file, but not a file without a namespace.
    async () => {
      if (!(await isNamespace(namespace))) await removeNamespace(namespace, programs);
    },
    async () => attachment && (await plugins.remove(attachment, result ?? undefined)),
    () => ports.release(id),
    () => removeNamespace(namespace, programs),
    async () => sandbox && (await drivers.get(sandbox.driver)?.removeSandbox?.(sandbox.id)),
  ];
  let failed = false;
  for (const step of steps) {
    await step().catch((error: unknown) => {
      failed = true;
      logger.warn("cannot take down all of an allocation's network", { allocation: id, reason: errorMessage(error) });
    });
  }
  if (failed) return;
  store.removeNetwork(id);
  await store.flush();
}

/** The port mappings from the host into the namespace, for both TCP and UDP, because jobs do not specify a protocol. */
export function portMappings(
  allocation: Allocation,
  { bindsAddresses, bindsDynamicPorts }: Pick<NodeNetworks, "bindsAddresses" | "bindsDynamicPorts">,
): PortMapping[] {
  // Callers find a dynamic port in the catalog, which has one address. Compose's `ports` are meant for all addresses.
  const group =
    bindsDynamicPorts && !allocation.Job.Meta?.[PROJECT_META]
      ? findGroup(allocation.Job, allocation.TaskGroup)
      : undefined;
  const bound = new Set(group?.Networks?.[0]?.DynamicPorts?.map(({ Label }) => Label));
  return singlePorts(allocation).flatMap(({ Label, Value, To = 0, HostIP, HostNetwork }) =>
    (["tcp", "udp"] as const).map((protocol) => ({
      hostPort: Value,
      containerPort: To > 0 ? To : Value,
      protocol,
      ...((bindsAddresses || bound.has(Label) || HostNetwork) && HostIP !== "" && { hostIP: HostIP }),
    })),
  );
}

/**
 * Builds `CNI_ARGS` from Nomad's standard arguments and the job's own. A semicolon would end a value, and plugins
 * reject all arguments if a value has an equals sign (containernetworking/cni, pkg/types/args.go). Such standard
 * arguments are left out. @throws `networkArgument` for the job's own
 */
export function networkArguments(allocation: Allocation, region: string, network: NetworkResource): string {
  const known = {
    IgnoreUnknown: "true",
    NOMAD_REGION: region,
    NOMAD_NAMESPACE: allocation.Namespace,
    NOMAD_JOB_ID: allocation.JobID,
    NOMAD_GROUP_NAME: allocation.TaskGroup,
    NOMAD_ALLOC_ID: allocation.ID,
  };
  const isValid = (pair: readonly string[]): boolean => !/[;=]/.test(pair.join(""));
  const own = Object.entries(network.CNI?.Args ?? {});
  const refused = own.find((pair) => !isValid(pair));
  if (refused) throw errors.networkArgument({ name: refused[0] });
  const all = Object.entries({
    ...Object.fromEntries(Object.entries(known).filter(isValid)),
    ...Object.fromEntries(own),
  });
  return all.map(([key, value]) => `${key}=${value}`).join(";");
}

/** The job's DNS settings override those from the plugins. */
export function networkStatus(result: AttachmentResult | null, dns: AllocNetworkStatus["DNS"]): AllocNetworkStatus {
  if (!result) return { ...NO_ADDRESS, DNS: dns };
  const addresses = addressesOf(result);
  const { nameservers, search, options } = result.dns ?? {};
  const found = nameservers?.length
    ? { Servers: [...nameservers], Searches: [...(search ?? [])], Options: [...(options ?? [])] }
    : null;
  return {
    InterfaceName: INTERFACE,
    Address: addresses.find((address) => !address.includes(":")) ?? "",
    AddressIPv6: addresses.find((address) => address.includes(":")) ?? "",
    DNS: dns ?? found,
  };
}
