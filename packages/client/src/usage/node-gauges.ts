import { comparableResources, type MetricName, type MetricSuffix, type Node } from "@steppe/structs";

import type { AllocationRunner } from "../runners/allocation-runner.js";
import type { HostStatistics } from "./host-statistics.js";
import type { TaskStatistics } from "./usage-sampler.js";

/** One metric value with its labels. The names are those of Nomad's client metrics. */
export interface Gauge {
  readonly name: MetricName;
  readonly value: number;
  readonly labels: Readonly<Record<string, string>>;
}

export interface GaugeSources {
  readonly node: Node;
  readonly host: HostStatistics;
  readonly allocations: Iterable<AllocationRunner>;
  /** The resource usage of an allocation's running tasks, by task name. */
  taskStatistics(runner: AllocationRunner): Promise<[string, TaskStatistics][]>;
}

const MIB = 1024 * 1024;
const STATUSES = ["pending", "running", "complete", "failed", "lost"] as const;
const TASK_STATES = ["pending", "running", "dead"] as const;

/** A node's gauges: host usage, allocated and unallocated resources, allocations by status, and task usage. */
export async function nodeGauges(sources: GaugeSources): Promise<Gauge[]> {
  const runners = [...sources.allocations];
  const labels = nodeLabels(sources.node);
  const [host, usage] = await Promise.all([sources.host.read(), Promise.all(runners.map(usageOf(sources)))]);
  return [
    ...gaugesOf({ ...hostValues(host), ...allocatedValues(sources.node, runners), ...countValues(runners) }, labels),
    ...partGauges(host, labels),
    ...usage.flat(),
  ];
}

type Values = Partial<Record<MetricSuffix<"nomad.client.">, number | undefined>>;

/** Creates a gauge for each defined value. */
const gaugesOf = (values: Values, labels: Readonly<Record<string, string>>): Gauge[] =>
  (Object.entries(values) as [MetricSuffix<"nomad.client.">, number | undefined][]).flatMap(([name, value]) =>
    value === undefined ? [] : [{ name: `nomad.client.${name}`, value, labels }],
  );

function nodeLabels(node: Node): Record<string, string> {
  return {
    node_id: node.ID,
    datacenter: node.Datacenter,
    node_class: node.NodeClass || "none",
    node_pool: node.NodePool,
    node_status: node.Status,
    node_scheduling_eligibility: node.SchedulingEligibility,
  };
}

type HostReading = Awaited<ReturnType<HostStatistics["read"]>>;

function hostValues({ Memory, Uptime }: HostReading): Values {
  return {
    "host.memory.total": Memory.Total,
    "host.memory.available": Memory.Available,
    "host.memory.used": Memory.Used,
    "host.memory.free": Memory.Free,
    uptime: Uptime,
  };
}

/** The gauges for each processor and each disk. */
function partGauges({ CPU, DiskStats }: HostReading, labels: Record<string, string>): Gauge[] {
  // A device that is mounted several times is listed once, because Prometheus rejects duplicate series.
  const devices = DiskStats.map(({ Device }) => Device);
  const disks = DiskStats.filter(({ Device }, i) => devices.indexOf(Device) === i);
  return [
    ...CPU.flatMap((core) =>
      gaugesOf(
        {
          "host.cpu.total_percent": core.TotalPercent,
          "host.cpu.total_ticks": core.TotalTicks,
          "host.cpu.user": core.User,
          "host.cpu.system": core.System,
          "host.cpu.idle": core.Idle,
        },
        { ...labels, cpu: core.CPU },
      ),
    ),
    ...disks.flatMap((disk) =>
      gaugesOf(
        {
          "host.disk.size": disk.Size,
          "host.disk.used": disk.Used,
          "host.disk.available": disk.Available,
          "host.disk.used_percent": disk.UsedPercent,
          "host.disk.inodes_percent": disk.InodesUsedPercent,
        },
        { ...labels, disk: disk.Device },
      ),
    ),
  ];
}

/** The resources of non-terminal allocations, and what remains of the node, in MHz and MiB. */
function allocatedValues({ NodeResources, ReservedResources }: Node, runners: AllocationRunner[]): Values {
  const sum = { cpu: 0, memory: 0, max_memory: 0, disk: 0 };
  for (const runner of runners) {
    if (runner.terminal) continue;
    const { cpuShares, memoryMB, memoryMaxMB, diskMB } = comparableResources(runner.allocation);
    sum.cpu += cpuShares;
    sum.memory += memoryMB;
    sum.max_memory += memoryMaxMB;
    sum.disk += diskMB;
  }
  const { Cpu, Memory, Disk } = NodeResources;
  return {
    "allocated.cpu": sum.cpu,
    "allocated.memory": sum.memory,
    "allocated.max_memory": sum.max_memory,
    "allocated.disk": sum.disk,
    "unallocated.cpu": Cpu.CpuShares - ReservedResources.Cpu.CpuShares - sum.cpu,
    "unallocated.memory": Memory.MemoryMB - ReservedResources.Memory.MemoryMB - sum.memory,
    "unallocated.disk": Disk.DiskMB - ReservedResources.Disk.DiskMB - sum.disk,
  };
}

function countValues(runners: AllocationRunner[]): Values {
  const counts: Values = {};
  const states = runners.flatMap((runner) => [...runner.tasks.values()].map(({ state }) => state.State));
  for (const status of STATUSES)
    counts[`allocations.${status}`] = runners.filter((runner) => runner.status.status === status).length;
  counts["allocations.terminal"] = runners.filter((runner) => runner.terminal).length;
  for (const state of TASK_STATES) counts[`tasks.${state}`] = states.filter((one) => one === state).length;
  return counts;
}

const usageOf =
  (sources: GaugeSources) =>
  async (runner: AllocationRunner): Promise<Gauge[]> => {
    const { JobID, Namespace, TaskGroup, ID } = runner.allocation;
    const labels = { job: JobID, namespace: Namespace, task_group: TaskGroup, alloc_id: ID };
    const tasks = runner.terminal ? [] : await sources.taskStatistics(runner);
    return tasks.flatMap(([task, { ResourceUsage: usage }]) =>
      gaugesOf(
        {
          "allocs.memory.usage": measured(usage.MemoryStats["Usage"]),
          "allocs.memory.rss": measured(usage.MemoryStats["RSS"]),
          "allocs.memory.allocated": (runner.allocation.AllocatedResources.Tasks?.[task]?.Memory.MemoryMB ?? 0) * MIB,
          "allocs.cpu.total_percent": measured(usage.CpuStats["Percent"]),
          "allocs.cpu.total_ticks": measured(usage.CpuStats["TotalTicks"]),
          "allocs.cpu.allocated": runner.allocation.AllocatedResources.Tasks?.[task]?.Cpu.CpuShares ?? 0,
        },
        { ...labels, task },
      ),
    );
  };

/** Drivers measure different fields. One that is not a number was not measured. */
const measured = (value: unknown): number | undefined => (typeof value === "number" ? value : undefined);
