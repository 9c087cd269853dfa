import {
  type AllocatedPort,
  type AllocatedResources,
  type AllocatedTaskResources,
  hardMemoryLimitMB,
  type Job,
  type NetworkResource,
  type Node,
  type Port,
  type Resources,
  type Task,
  type TaskGroup,
} from "@steppe/structs";
import type { PortGrant } from "../nodes/ports.js";
import { customResourcesOf, type Grant, nodeCapacity } from "../nodes/resources.js";

/** The resource fields of an allocation row. */
export interface ResourceRows {
  readonly Resources: Resources;
  readonly SharedResources: Resources;
  readonly TaskResources: Record<string, Resources>;
  readonly AllocatedResources: AllocatedResources;
}

/**
 * Builds the resource fields of a group's allocations. Rows are frozen, so all allocations share the same objects
 * unless they get ports, cores, devices or IDs of resources.
 */
export class ResourceTemplate {
  readonly #group: TaskGroup;
  readonly #oversubscription: boolean;
  readonly #shared: ResourceRows | undefined;

  /** `oversubscription` lets tasks have their `memory_max`. */
  constructor(group: TaskGroup, oversubscription: boolean) {
    this.#group = group;
    this.#oversubscription = oversubscription;
    const differs =
      (group.Networks ?? []).length > 0 ||
      group.Tasks.some(
        ({ Resources: { Networks, Devices, Cores } }) =>
          (Networks ?? []).length > 0 || (Devices ?? []).length > 0 || Cores > 0,
      );
    this.#shared = differs ? undefined : buildRows(group, NOTHING_GRANTED, 0, oversubscription);
  }

  rows(node: Node, grant: Grant): ResourceRows {
    if (this.#shared && !grant.resourceIDs?.size) return this.#shared;
    return buildRows(this.#group, grant, nodeCapacity(node).sharesPerCore, this.#oversubscription);
  }
}

const NOTHING_GRANTED: Grant = { ports: [], cores: new Map(), devices: new Map(), deviceScore: undefined };

function buildRows(group: TaskGroup, grant: Grant, sharesPerCore: number, oversubscription: boolean): ResourceRows {
  const { ports } = grant;
  const networks = grantedNetworks(
    group.Networks,
    ports.filter(({ request }) => request.task === ""),
  );
  const shared: Resources = {
    CPU: 0,
    Cores: 0,
    MemoryMB: 0,
    MemoryMaxMB: 0,
    DiskMB: group.EphemeralDisk.SizeMB,
    IOPS: 0,
    Networks: networks,
    Devices: null,
    NUMA: null,
    SecretsMB: 0,
  };
  const tasks: Record<string, AllocatedTaskResources> = {};
  const taskResources: Record<string, Resources> = {};
  const sum = { CPU: 0, Cores: 0, MemoryMB: 0, MemoryMaxMB: 0 };
  for (const task of group.Tasks) {
    const { Name, Resources } = task;
    const own = grantedNetworks(
      Resources.Networks,
      ports.filter(({ request }) => request.task === Name),
    );
    const cores = grant.cores.get(Name);
    const CustomIDs = grant.resourceIDs?.get(Name);
    const CpuShares = cores ? cores.length * sharesPerCore : Resources.CPU;
    sum.CPU += CpuShares;
    sum.Cores += cores?.length ?? 0;
    sum.MemoryMB += Resources.MemoryMB;
    const MemoryMaxMB = memoryMaxOf(task, oversubscription);
    sum.MemoryMaxMB += MemoryMaxMB || Resources.MemoryMB;
    taskResources[Name] = own ? { ...Resources, Networks: own } : Resources;
    tasks[Name] = {
      Cpu: { CpuShares, ReservedCores: cores ? [...cores] : null },
      Memory: { MemoryMB: Resources.MemoryMB, MemoryMaxMB },
      Networks: own,
      Devices: grant.devices.has(Name) ? [...(grant.devices.get(Name) ?? [])] : null,
      ...(CustomIDs && { CustomIDs }),
    };
  }
  const Custom = customResourcesOf(group);
  return {
    Resources: { ...shared, ...sum },
    SharedResources: shared,
    TaskResources: taskResources,
    AllocatedResources: {
      Tasks: tasks,
      TaskLifecycles: Object.fromEntries(group.Tasks.map((task) => [task.Name, task.Lifecycle])),
      Shared: {
        Networks: networks,
        DiskMB: group.EphemeralDisk.SizeMB,
        Ports: grantedPorts(ports),
        ...(Custom && { Custom }),
      },
    },
  };
}

/** The requested networks, with the assigned address and ports filled in. */
function grantedNetworks(
  requested: readonly NetworkResource[] | null,
  ports: readonly PortGrant[],
): NetworkResource[] | null {
  if (!requested || requested.length === 0) return null;
  return requested.map((network) => {
    const withValue = (port: Port): Port => {
      const grant = ports.find(({ request }) => request.label === port.Label);
      return grant ? { ...port, Value: grant.value } : port;
    };
    const labels = [...(network.ReservedPorts ?? []), ...(network.DynamicPorts ?? [])].map((port) => port.Label);
    const address = ports.find(({ request }) => labels.includes(request.label))?.address;
    return {
      ...network,
      ...(address === undefined ? {} : { IP: address }),
      ...(network.ReservedPorts ? { ReservedPorts: network.ReservedPorts.map(withValue) } : {}),
      ...(network.DynamicPorts ? { DynamicPorts: network.DynamicPorts.map(withValue) } : {}),
    };
  });
}

/** `to = -1`: the port inside the network namespace equals the assigned host port. */
const SAME_PORT = -1;

function grantedPorts(ports: readonly PortGrant[]): AllocatedPort[] | null {
  const shared = ports.filter((grant) => grant.request.task === "");
  if (shared.length === 0) return null;
  return shared.map(({ request, value, address }) => ({
    Label: request.label,
    Value: value,
    ...(request.to === 0 ? {} : { To: request.to === SAME_PORT ? value : request.to }),
    HostIP: address,
    ...(request.hostNetwork === "default" ? {} : { HostNetwork: request.hostNetwork }),
    ...(request.count === 1 ? {} : { Count: request.count }),
    ...(request.shared ? { IgnoreCollision: true } : {}),
  }));
}

/** An allocation's name: `job.group[index]`. */
export function allocationName(job: Pick<Job, "ID">, group: string, index: number): string {
  return `${job.ID}.${group}[${index}]`;
}

/** The most memory that the task gets, which a quota counts. 0 if that is what it reserves. */
function memoryMaxOf(task: Task, oversubscription: boolean): number {
  const { MemoryMB, MemoryMaxMB } = task.Resources;
  const [granted, hardMB] = [oversubscription ? MemoryMaxMB : 0, Math.ceil(hardMemoryLimitMB(task))];
  return Number.isSafeInteger(hardMB) && hardMB > Math.max(granted, MemoryMB) ? hardMB : granted;
}
