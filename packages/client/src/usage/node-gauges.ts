import { childJobLabels, comparableResources, type MetricSuffix, type Node, predecessorsOf } from "@steppe/structs";

import type { Gauge } from "../hooks/hook.js";
import type { AllocationRunner } from "../runners/allocation-runner.js";
import type { TaskRunner } from "../runners/task-runner.js";
import { diskMigration } from "../tasks/task-events.js";
import type { HostStatistics } from "./host-statistics.js";
import type { TaskStatistics } from "./usage-sampler.js";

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
    ...runners.flatMap(taskCounters),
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
          "host.cpu.total": core.TotalPercent,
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
  const byId = new Map(runners.map((runner) => [runner.allocation.ID, runner]));
  const pending = runners.filter((runner) => runner.status.status === "pending");
  counts["allocations.blocked"] = pending.filter(({ allocation }) =>
    [...predecessorsOf(allocation), ...(allocation.PreemptedAllocations ?? [])].some(
      (id) => byId.get(id)?.status.status === "running",
    ),
  ).length;
  counts["allocations.migrating"] = pending.filter(isMigrating).length;
  for (const state of TASK_STATES) counts[`tasks.${state}`] = states.filter((one) => one === state).length;
  return counts;
}

const isMigrating = ({ tasks }: AllocationRunner): boolean =>
  [...tasks.values()].some(({ state }) => state.Events?.at(-1)?.Type === diskMigration("").Type);

function taskLabels({ allocation }: AllocationRunner, task: string): Record<string, string> {
  const { JobID, Namespace, TaskGroup, ID, Job } = allocation;
  return { job: JobID, namespace: Namespace, task_group: TaskGroup, alloc_id: ID, task, ...childJobLabels(Job) };
}

/** A task keeps only its last events, so the times of its kills are remembered here. */
const memoryKills = new WeakMap<TaskRunner, { readonly count: number; readonly lastTime: number }>();

function countMemoryKills(task: TaskRunner): number {
  const { count = 0, lastTime = 0 } = memoryKills.get(task) ?? {};
  const kills = (task.state.Events ?? []).filter(
    (one) => one.Time > lastTime && one.Details?.["oom_killed"] === "true",
  );
  memoryKills.set(task, { count: count + kills.length, lastTime: kills.at(-1)?.Time ?? lastTime });
  return count + kills.length;
}

const taskCounters = (runner: AllocationRunner): Gauge[] =>
  [...runner.tasks].flatMap(([name, task]) => {
    const { State, Failed, Restarts, StartedAt } = task.state;
    const values = {
      "allocs.running": StartedAt ? Restarts + 1 : 0,
      "allocs.restart": Restarts,
      "allocs.oom_killed": countMemoryKills(task),
      "allocs.complete": Number(State === "dead" && !Failed),
      "allocs.failed": Number(Failed),
    };
    return gaugesOf(values, taskLabels(runner, name));
  });

const usageOf =
  (sources: GaugeSources) =>
  async (runner: AllocationRunner): Promise<Gauge[]> => {
    const tasks = runner.terminal ? [] : await sources.taskStatistics(runner);
    return tasks.flatMap(([task, { ResourceUsage }]) => {
      const { MemoryStats: memory, CpuStats: cpu } = ResourceUsage;
      const allocated = runner.allocation.AllocatedResources.Tasks?.[task];
      const values = {
        "allocs.memory.usage": measured(memory["Usage"]),
        "allocs.memory.rss": measured(memory["RSS"]),
        "allocs.memory.cache": measured(memory["Cache"]),
        "allocs.memory.swap": measured(memory["Swap"]),
        "allocs.memory.mapped_file": measured(memory["MappedFile"]),
        "allocs.memory.max_usage": measured(memory["MaxUsage"]),
        "allocs.memory.allocated": (allocated?.Memory.MemoryMB ?? 0) * MIB,
        "allocs.memory.max_allocated": (allocated?.Memory.MemoryMaxMB ?? 0) * MIB || undefined,
        "allocs.cpu.total_percent": measured(cpu["Percent"]),
        "allocs.cpu.total_ticks": measured(cpu["TotalTicks"]),
        "allocs.cpu.user": measured(cpu["UserMode"]),
        "allocs.cpu.system": measured(cpu["SystemMode"]),
        "allocs.cpu.throttled_periods": measured(cpu["ThrottledPeriods"]),
        "allocs.cpu.throttled_time": measured(cpu["ThrottledTime"]),
        "allocs.cpu.allocated": allocated?.Cpu.CpuShares ?? 0,
      };
      return gaugesOf(values, taskLabels(runner, task));
    });
  };

/** Drivers measure different fields. One that is not a number was not measured. */
const measured = (value: unknown): number | undefined => (typeof value === "number" ? value : undefined);
