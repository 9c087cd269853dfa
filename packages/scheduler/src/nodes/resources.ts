import type { Random } from "@steppe/shared";
import {
  type AllocatedDevice,
  type AllocatedResources,
  type Allocation,
  comparableResources,
  instanceKeys,
  type Node,
  type RequestedDevice,
  type TaskGroup,
} from "@steppe/structs";
import { assignDevices, missingDevices } from "./devices.js";
import {
  assignPorts,
  isPortUsed,
  type NodePorts,
  nodePorts,
  type PortGrant,
  type PortRequest,
  portRequests,
  UsedPorts,
} from "./ports.js";
import { assignResourceIDs, type ResourceIDs, type ResourceRequest } from "./resource-ids.js";

/** Amounts of the resources that the operator has defined, with their names. */
type CustomAmounts = readonly (readonly [name: string, count: number])[];

/** The resources that one allocation needs from a node. */
export interface Demand {
  /** Excludes whole cores, whose MHz differ from node to node. */
  readonly cpuShares: number;
  readonly memoryMB: number;
  readonly diskMB: number;
  /** Whole cores, by task. */
  readonly cores: readonly { readonly task: string; readonly count: number }[];
  readonly devices: readonly { readonly task: string; readonly request: RequestedDevice }[];
  readonly ports: readonly PortRequest[];
  readonly custom: CustomAmounts;
  readonly customByTask: readonly ResourceRequest[];
}

/** A node's resources, less its own reservations. */
export interface NodeCapacity {
  readonly cpuShares: number;
  readonly memoryMB: number;
  readonly diskMB: number;
  /** The IDs of the cores that tasks can reserve. */
  readonly cores: readonly number[];
  /** The MHz that one reserved core accounts for. */
  readonly sharesPerCore: number;
  /** The limit on concurrent allocations; 0 means no limit. */
  readonly maxAllocs: number;
}

/** The specific ports, cores and devices that a node would assign for a demand. */
export interface Grant {
  readonly ports: readonly PortGrant[];
  readonly cores: ReadonlyMap<string, readonly number[]>;
  readonly devices: ReadonlyMap<string, readonly AllocatedDevice[]>;
  /** How well the devices match the requests' affinities, -1..1; undefined without affinities. */
  readonly deviceScore: number | undefined;
  readonly resourceIDs?: ResourceIDs;
}

/** The demand of one allocation of a group. Tasks that never run at the same time share resources. */
export function groupDemand(group: TaskGroup): Demand {
  const Tasks: AllocatedResources["Tasks"] = {};
  for (const { Name, Resources } of group.Tasks) {
    Tasks[Name] = {
      Cpu: { CpuShares: Resources.Cores > 0 ? 0 : Resources.CPU, ReservedCores: null },
      Memory: { MemoryMB: Resources.MemoryMB, MemoryMaxMB: 0 },
      Networks: null,
      Devices: null,
    };
  }
  const TaskLifecycles = Object.fromEntries(group.Tasks.map((task) => [task.Name, task.Lifecycle]));
  const Shared = { Networks: null, DiskMB: group.EphemeralDisk.SizeMB, Ports: null };
  const { cpuShares, memoryMB, diskMB } = comparableResources({
    AllocatedResources: { Tasks, TaskLifecycles, Shared },
  });
  return {
    cpuShares,
    memoryMB,
    diskMB,
    cores: group.Tasks.filter(({ Resources }) => Resources.Cores > 0).map(({ Name, Resources }) => ({
      task: Name,
      count: Resources.Cores,
    })),
    devices: group.Tasks.flatMap(({ Name, Resources }) =>
      (Resources.Devices ?? []).map((request) => ({ task: Name, request })),
    ),
    ports: portRequests(group),
    custom: Object.entries(customResourcesOf(group) ?? {}),
    customByTask: group.Tasks.flatMap(({ Name: task, Resources }) =>
      (Resources.Custom ?? []).map(({ Name: name, Count: count }) => ({ task, name, count })),
    ),
  };
}

export function nodeCapacity(node: Node): NodeCapacity {
  const total = node.NodeResources;
  const reserved = node.ReservedResources;
  const reservedCores = new Set(reserved?.Cpu?.ReservedCpuCores ?? []);
  const shares = total?.Cpu?.CpuShares ?? 0;
  const reservable = total?.Cpu?.ReservableCpuCores ?? [];
  return {
    cpuShares: shares - (reserved?.Cpu?.CpuShares ?? 0),
    memoryMB: (total?.Memory?.MemoryMB ?? 0) - (reserved?.Memory?.MemoryMB ?? 0),
    diskMB: (total?.Disk?.DiskMB ?? 0) - (reserved?.Disk?.DiskMB ?? 0),
    cores: reservedCores.size === 0 ? reservable : reservable.filter((core) => !reservedCores.has(core)),
    sharesPerCore: Math.floor(shares / Math.max(total?.Cpu?.TotalCpuCores ?? 0, reservable.length, 1)),
    maxAllocs: node.NodeMaxAllocs ?? 0,
  };
}

/** The resources that an existing allocation holds, read from its row. */
export interface HeldResources {
  readonly cpuShares: number;
  readonly memoryMB: number;
  readonly diskMB: number;
  readonly cores: readonly number[];
  /** The keys of devices, and of the instances of custom resources that have IDs. */
  readonly devices: readonly string[];
  readonly ports: readonly { readonly value: number; readonly address: string; readonly shared: boolean }[];
  readonly custom: CustomAmounts;
}

const NOTHING: readonly never[] = [];
const NO_RESOURCES: HeldResources = {
  cpuShares: 0,
  memoryMB: 0,
  diskMB: 0,
  cores: NOTHING,
  devices: NOTHING,
  ports: NOTHING,
  custom: NOTHING,
};
/** Caches the totals for each resources object: rows are frozen, and most allocations of a group share one object. */
const heldResourcesCache = new WeakMap<object, HeldResources>();

export function heldResources(alloc: Pick<Allocation, "AllocatedResources">): HeldResources {
  const resources = alloc.AllocatedResources;
  if (!resources) return NO_RESOURCES;
  let held = heldResourcesCache.get(resources);
  if (!held) {
    held = readHeldResources(resources);
    heldResourcesCache.set(resources, held);
  }
  return held;
}

function readHeldResources(resources: AllocatedResources): HeldResources {
  const { cpuShares, memoryMB, diskMB, cores, ports } = comparableResources({ AllocatedResources: resources });
  const devices = instanceKeys(resources);
  const heldPorts = ports
    .filter(({ Value }) => Value > 0)
    .flatMap(({ Value, Count, HostIP, IgnoreCollision }) =>
      portNumbers(Value, Count).map((value) => ({ value, address: HostIP, shared: IgnoreCollision ?? false })),
    );
  return {
    cpuShares,
    memoryMB,
    diskMB,
    cores: cores.length === 0 ? NOTHING : cores,
    devices: devices.length === 0 ? NOTHING : devices,
    ports: heldPorts.length === 0 ? NOTHING : heldPorts,
    custom: resources.Shared.Custom ? Object.entries(resources.Shared.Custom) : NOTHING,
  };
}

/** A dimension in which a node has too little free. */
export interface Shortage {
  readonly dimension: string;
  readonly unit: string;
  readonly wanted: number;
  readonly free: number;
}

/** The grant, or Nomad's name for the first dimension that does not fit. */
export type FitResult =
  { readonly ok: true; readonly grant: Grant } | { readonly ok: false; readonly dimension: string };

const NO_GRANT: Grant = { ports: [], cores: new Map(), devices: new Map(), deviceScore: undefined };
const FITS: FitResult = { ok: true, grant: NO_GRANT };
const EXHAUSTED = {
  cpu: { ok: false, dimension: "cpu" },
  memory: { ok: false, dimension: "memory" },
  disk: { ok: false, dimension: "disk" },
  cores: { ok: false, dimension: "cores" },
  devices: { ok: false, dimension: "devices: no devices match request" },
  maxAllocs: { ok: false, dimension: "max allocations" },
} as const satisfies Record<string, FitResult>;

/**
 * The resources in use on one node. This is the only place that decides whether something fits, for both the scheduler
 * and the plan applier. `add` and `remove` update it incrementally.
 */
export class NodeUsage {
  cpuShares = 0;
  memoryMB = 0;
  diskMB = 0;
  allocs = 0;
  readonly #cores = new Set<number>();
  readonly #devices = new Set<string>();
  #custom: Map<string, number> | undefined;
  #ports: UsedPorts | undefined;
  #nodePorts: NodePorts | undefined;

  constructor(
    readonly node: Node,
    readonly capacity: NodeCapacity = nodeCapacity(node),
  ) {}

  copy(): NodeUsage {
    const copy = new NodeUsage(this.node, this.capacity);
    copy.cpuShares = this.cpuShares;
    copy.memoryMB = this.memoryMB;
    copy.diskMB = this.diskMB;
    copy.allocs = this.allocs;
    for (const core of this.#cores) copy.#cores.add(core);
    for (const device of this.#devices) copy.#devices.add(device);
    copy.#custom = this.#custom && new Map(this.#custom);
    copy.#ports = this.#ports?.copy();
    copy.#nodePorts = this.#nodePorts;
    return copy;
  }

  add(held: HeldResources): void {
    this.#count(held, 1);
    for (const core of held.cores) this.#cores.add(core);
    for (const device of held.devices) this.#devices.add(device);
    for (const port of held.ports) (this.#ports ??= new UsedPorts()).add(port.address, port.value);
  }

  remove(held: HeldResources): void {
    this.#count(held, -1);
    for (const core of held.cores) this.#cores.delete(core);
    for (const device of held.devices) this.#devices.delete(device);
    for (const port of held.ports) this.#ports?.remove(port.address, port.value);
  }

  #count(held: HeldResources, sign: 1 | -1): void {
    this.allocs += sign;
    this.cpuShares += sign * held.cpuShares;
    this.memoryMB += sign * held.memoryMB;
    this.diskMB += sign * held.diskMB;
    for (const [name, count] of held.custom)
      (this.#custom ??= new Map<string, number>()).set(name, (this.#custom.get(name) ?? 0) + sign * count);
  }

  #customShortages(amounts: CustomAmounts): Shortage[] {
    return amounts.flatMap(([name, wanted]) => {
      const offered = this.node.NodeResources.Custom ?? {};
      const free = ((Object.hasOwn(offered, name) && offered[name]) || 0) - (this.#custom?.get(name) ?? 0);
      return wanted > free ? { dimension: `resource: ${name}`, unit: name, wanted, free } : [];
    });
  }

  /** The MHz that a demand takes on this node. */
  sharesOf(demand: Demand): number {
    let shares = demand.cpuShares;
    for (const { count } of demand.cores) shares += count * this.capacity.sharesPerCore;
    return shares;
  }

  /** The cores that no task has reserved. */
  freeCores(): number[] {
    return this.capacity.cores.filter((core) => !this.#cores.has(core));
  }

  /** Whether a demand fits into the free resources, and what the node would assign. Does not modify the usage. */
  fits(demand: Demand, random: Random): FitResult {
    const { capacity } = this;
    if (this.cpuShares + this.sharesOf(demand) > capacity.cpuShares) return EXHAUSTED.cpu;
    if (this.memoryMB + demand.memoryMB > capacity.memoryMB) return EXHAUSTED.memory;
    if (this.diskMB + demand.diskMB > capacity.diskMB) return EXHAUSTED.disk;
    if (capacity.maxAllocs > 0 && this.allocs >= capacity.maxAllocs) return EXHAUSTED.maxAllocs;
    const short = demand.custom.length === 0 ? undefined : this.#customShortages(demand.custom)[0];
    if (short) return { ok: false, dimension: short.dimension };
    if (demand.ports.length + demand.cores.length + demand.devices.length + demand.custom.length === 0) return FITS;
    const resourceIDs = assignResourceIDs(demand.customByTask, this.node, this.#devices);
    if (typeof resourceIDs === "string") return { ok: false, dimension: `resource: ${resourceIDs}` };
    const cores = this.#assignCores(demand);
    if (!cores) return EXHAUSTED.cores;
    const devices = assignDevices(demand.devices, this.node, this.#devices);
    if (!devices) return EXHAUSTED.devices;
    const ports = assignPorts(demand.ports, this.#portConfiguration(), this.#ports, random);
    if (typeof ports === "string") return { ok: false, dimension: ports };
    return { ok: true, grant: { ports, cores, devices: devices.byTask, deviceScore: devices.score, resourceIDs } };
  }

  /** Every shortage for a demand, in the order in which `fits` checks; empty if it fits. */
  shortages(demand: Demand, random: Random): Shortage[] {
    const { capacity } = this;
    const measured: Shortage[] = [
      { dimension: "cpu", unit: "MHz", wanted: this.sharesOf(demand), free: capacity.cpuShares - this.cpuShares },
      { dimension: "memory", unit: "MB", wanted: demand.memoryMB, free: capacity.memoryMB - this.memoryMB },
      { dimension: "disk", unit: "MB", wanted: demand.diskMB, free: capacity.diskMB - this.diskMB },
    ];
    if (capacity.maxAllocs > 0)
      measured.push({
        dimension: EXHAUSTED.maxAllocs.dimension,
        unit: "allocations",
        wanted: 1,
        free: capacity.maxAllocs - this.allocs,
      });
    for (const shortage of this.#customShortages(demand.custom)) measured.push(shortage);
    const cores = demand.cores.reduce((sum, { count }) => sum + count, 0);
    if (cores > 0) measured.push({ dimension: "cores", unit: "cores", wanted: cores, free: this.freeCores().length });
    for (const { request } of demand.devices) {
      const missing = missingDevices(request, this.node, this.#devices);
      const free = request.Count - missing;
      measured.push({ dimension: `devices: ${request.Name}`, unit: "devices", wanted: request.Count, free });
    }
    const short = measured.filter(({ wanted, free }) => wanted > free);
    const ports = assignPorts(demand.ports, this.#portConfiguration(), this.#ports, random);
    if (typeof ports === "string") short.push({ dimension: ports, unit: "ports", wanted: 1, free: 0 });
    return short;
  }

  /** The dimension that an allocation with already assigned resources and ports would exhaust, or undefined. */
  exhaustedBy(held: HeldResources): string | undefined {
    const { capacity } = this;
    if (this.cpuShares + held.cpuShares > capacity.cpuShares) return EXHAUSTED.cpu.dimension;
    if (this.memoryMB + held.memoryMB > capacity.memoryMB) return EXHAUSTED.memory.dimension;
    if (this.diskMB + held.diskMB > capacity.diskMB) return EXHAUSTED.disk.dimension;
    if (capacity.maxAllocs > 0 && this.allocs >= capacity.maxAllocs) return EXHAUSTED.maxAllocs.dimension;
    const short = held.custom.length === 0 ? undefined : this.#customShortages(held.custom)[0];
    if (short) return short.dimension;
    if (held.cores.some((core) => this.#cores.has(core))) return EXHAUSTED.cores.dimension;
    if (held.devices.some((device) => this.#devices.has(device))) return EXHAUSTED.devices.dimension;
    const collision = held.ports.find(
      (port) => !port.shared && isPortUsed(this.#portConfiguration(), this.#ports, port.address, port.value),
    );
    return collision === undefined ? undefined : `network: reserved port collision ${collision.value}`;
  }

  #portConfiguration(): NodePorts {
    return (this.#nodePorts ??= nodePorts(this.node));
  }

  #assignCores(demand: Demand): Map<string, number[]> | undefined {
    const cores = new Map<string, number[]>();
    if (demand.cores.length === 0) return cores;
    const free = this.freeCores();
    for (const { task, count } of demand.cores) {
      if (free.length < count) return undefined;
      cores.set(task, free.splice(0, count));
    }
    return cores;
  }
}

/** The custom resources of all tasks of a group, by name; undefined if it needs none. */
export function customResourcesOf({ Tasks }: TaskGroup): Record<string, number> | undefined {
  const sums = new Map<string, number>();
  for (const { Resources } of Tasks)
    for (const { Name, Count } of Resources.Custom ?? []) sums.set(Name, (sums.get(Name) ?? 0) + Count);
  return sums.size === 0 ? undefined : Object.fromEntries(sums);
}

/** The numbers of a port, or of a range of ports. */
const portNumbers = (first: number, count = 1): number[] => Array.from({ length: count }, (_, at) => first + at);
