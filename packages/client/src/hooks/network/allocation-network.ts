import type { Driver, TaskNetwork } from "@steppe/drivers";
import { errorMessage, type Logger } from "@steppe/shared";
import type { Allocation, AllocNetworkStatus, NetworkResource, TaskGroup } from "@steppe/structs";

import { errors } from "../../errors/index.js";
import { addressesOf, type AttachmentResult, type PortMapping } from "../../network/cni.js";
import { dropNamespace, isNamespace, keepNamespace, makeNamespace, namespaceFile } from "../../network/namespace.js";
import { NO_ADDRESS } from "../../network/no-address.js";
import { LOOPBACK, type NamespacePrograms, type NodeNetworks } from "../../network/node-networks.js";
import type { StateStore, StoredNetwork } from "../../state/state-store.js";
import type { TaskEnvironment } from "../../tasks/task-environment.js";
import { writeResolver } from "./resolver.js";

/** What all networks of allocations on a node share. */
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
}

const INTERFACE = "eth0";

/** The network that a group asks for, where that is not simply the machine's. */
export function ownNetwork(group: TaskGroup): NetworkResource | undefined {
  const network = group.Networks?.[0];
  return ["", "host"].includes(network?.Mode ?? "") ? undefined : network;
}

/** The namespace that the tasks of one allocation share, and what connects it. Its first task has it made; it lasts until all have ended. */
export class AllocationNetwork {
  readonly #options: AllocationNetworkOptions;
  readonly #abort = new AbortController();
  #stored: StoredNetwork | undefined;
  #standing: Promise<void> | undefined;

  constructor(options: AllocationNetworkOptions) {
    this.#options = options;
    this.#stored = options.store.network(options.allocation.ID);
  }

  /** How tasks get in; undefined until it stands. */
  get place(): TaskNetwork | undefined {
    const { programs } = this.#options.networks;
    if (!this.#stored?.status || typeof programs === "string") return undefined;
    const { namespace, sandbox } = this.#stored;
    const enter = [programs.nsenter, `--net=${namespace}`];
    return { enter, container: sandbox?.id, resolverFile: this.#options.resolverFile };
  }

  /** What the allocation is told, and tells the servers. */
  get status(): AllocNetworkStatus {
    return this.#stored?.status ?? NO_ADDRESS;
  }

  /**
   * Resolves when the network stands. Callers share one attempt, and may try again after a failure. `environment` is that of the task which asks.
   * @throws errors with a text for the user
   */
  async setUp(environment: TaskEnvironment, notify: (message: string) => void): Promise<void> {
    const network = environment.interpolateValue(this.#options.network) as NetworkResource;
    this.#standing ??= this.#establish(network, notify).catch((error: unknown) => {
      this.#standing = undefined;
      throw error;
    });
    await this.#standing;
  }

  /** To be called when no task runs any more. What cannot be taken down now is tried again when an agent starts. */
  async tearDown(): Promise<void> {
    this.#abort.abort();
    await this.#standing?.catch(() => undefined);
    const { store, allocation } = this.#options;
    const stored = store.network(allocation.ID);
    if (stored) await takeDown(allocation.ID, stored, this.#options);
  }

  async #establish(network: NetworkResource, notify: (message: string) => void): Promise<void> {
    const { allocation, networks, store, resolverFile } = this.#options;
    const { programs, lists } = networks;
    const { Mode: mode = "" } = network;
    if (typeof programs === "string") throw errors.networkAbsent({ mode, reason: programs });
    const list = lists.get(mode);
    if (!list && mode !== "none") throw errors.networkAbsent({ mode, reason: "it is not configured" });
    if (list) await networks.plugins.assertThere(list);
    const earlier = store.network(allocation.ID);
    if (earlier?.status && (await isNamespace(earlier.namespace))) return;
    // Half of it was made, or the machine was rebooted: addresses and rules may be left.
    if (earlier) await takeDown(allocation.ID, earlier, this.#options);
    const namespace = namespaceFile(allocation.ID);
    const place = { containerId: allocation.ID, namespace };
    const attachment = list
      ? {
          ...place,
          list,
          interfaceName: INTERFACE,
          args: networkArguments(allocation, this.#options.region, network),
          portMappings: portMappings(allocation, networks.bindsAddresses),
        }
      : null;
    try {
      const begun = { namespace, sandbox: null, attachment, result: null, status: null };
      await this.#save(begun);
      const sandbox = await this.#makeNamespace(namespace, programs, network.Hostname ?? "", notify);
      await this.#save({ ...begun, sandbox });
      await networks.plugins.add({ ...place, list: LOOPBACK, interfaceName: "lo", args: "", portMappings: [] });
      const made = (result: AttachmentResult): Promise<void> => this.#save({ ...begun, sandbox, result });
      const result = attachment && (await networks.plugins.add(attachment, made));
      const status = networkStatus(result, network.DNS ?? null);
      await writeResolver(resolverFile, status.DNS);
      await this.#save({ ...begun, sandbox, result, status });
    } catch (error) {
      const begun = store.network(allocation.ID);
      if (begun) await takeDown(allocation.ID, begun, this.#options);
      // Engines are restarted, and addresses given back.
      throw Object.assign(error as Error, { recoverable: true });
    }
  }

  /** A container's namespace where some task can join no other, else one of our own. */
  async #makeNamespace(
    file: string,
    programs: NamespacePrograms,
    hostname: string,
    notify: (message: string) => void,
  ): Promise<StoredNetwork["sandbox"]> {
    const { group, drivers, allocation } = this.#options;
    const driver = group.Tasks.map((task) => drivers.get(task.Driver)).find(
      (found) => found?.createSandbox !== undefined,
    );
    if (!driver?.createSandbox) {
      await makeNamespace(file, programs);
      return null;
    }
    const request = { allocationId: allocation.ID, hostname, notify, signal: this.#abort.signal };
    const { id, pid } = await driver.createSandbox(request);
    await keepNamespace(file, pid, programs);
    return { driver: driver.name, id };
  }

  /** On disk before the next step: an agent that dies leaves nothing that its successor does not know of. */
  async #save(stored: StoredNetwork): Promise<void> {
    const { store, allocation } = this.#options;
    store.putNetwork(allocation.ID, stored);
    await store.flush();
    this.#stored = stored;
  }
}

/**
 * Goes through the networks of earlier agents: takes down those of allocations that this one does not know, and has the plugins look at the others,
 * which are taken as they are, since tasks run in them. One at a time: nobody waits for it.
 */
export async function reviewNetworks(
  context: NetworkContext,
  isLive: (allocationId: string) => boolean,
): Promise<void> {
  const { store, networks, logger } = context;
  for (const [id, stored] of [...store.networks()]) {
    const { namespace, attachment, result, status } = stored;
    if (!isLive(id)) await takeDown(id, stored, context);
    else if (attachment && result && status && (await isNamespace(namespace)))
      await networks.plugins.check(attachment, result).catch((error: unknown) => {
        // It may have been taken down meanwhile.
        if (store.network(id) !== stored) return;
        const fields = { allocation: id, reason: errorMessage(error) };
        logger.warn("an allocation's network is not as it was made: stop the allocation to have a new one", fields);
      });
  }
}

/** Gives back addresses and rules, then the namespace. What fails is told in the log, and stays in the journal for the next agent. */
async function takeDown(
  id: string,
  { namespace, sandbox, attachment, result }: StoredNetwork,
  { networks: { plugins, programs }, drivers, store, logger }: NetworkContext,
): Promise<void> {
  const steps = [
    // Plugins pass over a namespace that is no more, but not over a file that holds none.
    async () => {
      if (!(await isNamespace(namespace))) await dropNamespace(namespace, programs);
    },
    async () => attachment && (await plugins.remove(attachment, result ?? undefined)),
    () => dropNamespace(namespace, programs),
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

/** What is mapped from the machine into the namespace, for both protocols: jobs do not say which they speak. */
export function portMappings(allocation: Allocation, bindsAddresses: boolean): PortMapping[] {
  return (allocation.AllocatedResources.Shared.Ports ?? []).flatMap(({ Value, To = 0, HostIP, HostNetwork }) =>
    (["tcp", "udp"] as const).map((protocol) => ({
      hostPort: Value,
      containerPort: To > 0 ? To : Value,
      protocol,
      ...((bindsAddresses || HostNetwork) && HostIP !== "" && { hostIP: HostIP }),
    })),
  );
}

/**
 * `CNI_ARGS`: what Nomad tells plugins, and what the job does. A semicolon ends a value, and plugins refuse the whole where one has an equals sign
 * (containernetworking/cni, pkg/types/args.go). @throws `networkArgument` for the job's own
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
  const isTellable = (pair: readonly string[]): boolean => !/[;=]/.test(pair.join(""));
  const own = Object.entries(network.CNI?.Args ?? {});
  const refused = own.find((pair) => !isTellable(pair));
  if (refused) throw errors.networkArgument({ name: refused[0] });
  const told = Object.entries({
    ...Object.fromEntries(Object.entries(known).filter(isTellable)),
    ...Object.fromEntries(own),
  });
  return told.map(([key, value]) => `${key}=${value}`).join(";");
}

/** What the job says of names counts more than what plugins say. */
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
