import type { TaskConfig, TaskMount } from "@steppe/drivers";
import type { TaskLimits } from "@steppe/linux";
import {
  type Allocation,
  nameIndex,
  type Node,
  nodeVolume,
  type Task,
  type TaskGroup,
  volumeName,
} from "@steppe/structs";

import { errors } from "../errors/index.js";
import { networkPorts, type TaskEnvironment } from "./task-environment.js";

/** What the scheduler has given to the task on this node. */
export function taskLimits(allocation: Allocation, task: Task, node: Node): TaskLimits {
  const given = allocation.AllocatedResources.Tasks?.[task.Name];
  const { CpuShares: totalMHz, TotalCpuCores: cores } = node.NodeResources.Cpu;
  const cpuShares = given?.Cpu.CpuShares ?? 0;
  return {
    cpuShares,
    cpuFraction: totalMHz > 0 ? (cpuShares / totalMHz) * cores : 1,
    cores: given?.Cpu.ReservedCores ?? [],
    memoryMB: given?.Memory.MemoryMB ?? 0,
    memoryMaxMB: given?.Memory.MemoryMaxMB ?? 0,
  };
}

/** The ports of the group, and those of the task itself, which older jobs have. */
export function taskPorts(allocation: Allocation, task: Task): TaskConfig["ports"] {
  const { Tasks: tasks, Shared: shared } = allocation.AllocatedResources;
  const own = (tasks?.[task.Name]?.Networks ?? []).flatMap((network) =>
    networkPorts(network).map((port) => ({
      label: port.Label,
      hostIP: network.IP ?? "",
      hostPort: port.Value ?? 0,
      to: port.To ?? 0,
    })),
  );
  const common = (shared.Ports ?? []).map((port) => ({
    label: port.Label,
    hostIP: port.HostIP,
    hostPort: port.Value,
    to: port.To ?? 0,
  }));
  return [...common, ...own];
}

/** The node's volumes that the task mounts. @throws `volumeMissing` */
export function hostMounts(
  allocation: Pick<Allocation, "Name">,
  group: TaskGroup,
  task: Task,
  node: Node,
  environment: TaskEnvironment,
): TaskConfig["mounts"] {
  return (task.VolumeMounts ?? []).map((mount) => {
    const request = group.Volumes?.[mount.Volume];
    const volume = request && nodeVolume(node, volumeName(request, nameIndex(allocation)));
    if (request?.Type !== "host" || volume === undefined) throw errors.volumeMissing({ volume: mount.Volume });
    const readOnly = mount.ReadOnly || request.ReadOnly || volume.ReadOnly;
    return {
      hostPath: volume.Path,
      taskPath: environment.interpolate(mount.Destination),
      readOnly,
      propagation: propagationOf(mount.PropagationMode, readOnly),
      // Drivers put the label into a list of mount options, so no other text may pass.
      selinuxLabel: ["z", "Z"].includes(mount.SELinuxLabel) ? mount.SELinuxLabel : undefined,
    };
  });
}

/** A task that may only read a volume may not mount anything into it either. */
function propagationOf(mode: string, readOnly: boolean): TaskMount["propagation"] {
  if (mode === "bidirectional" && !readOnly) return mode;
  return mode === "bidirectional" || mode === "host-to-task" ? "host-to-task" : undefined;
}
