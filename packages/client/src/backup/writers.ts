// Finds the tasks that can change a volume's files.
import type { TaskHandle } from "@steppe/drivers";
import { isWithin } from "@steppe/linux";
import { type HostVolume, nameIndex, type Node, nodeVolume, volumeName } from "@steppe/structs";

import type { AllocationRunner } from "../runners/allocation-runner.js";

export interface Writer {
  readonly runner: Pick<AllocationRunner, "id" | "signal">;
  readonly task: string;
  /** Undefined between two starts of the task. */
  readonly handle: TaskHandle | undefined;
  /** The volume's path in the task. Undefined if the task mounts a volume around or within it. */
  readonly destination: string | undefined;
}

export function writersOf({ Path }: HostVolume, node: Node, runners: Iterable<AllocationRunner>): Writer[] {
  const writers: Writer[] = [];
  for (const runner of runners)
    for (const { Name, VolumeMounts } of runner.terminal ? [] : runner.group.Tasks)
      for (const { Volume, ReadOnly, Destination } of VolumeMounts ?? []) {
        const [request, task] = [runner.group.Volumes?.[Volume], runner.tasks.get(Name)];
        if (!task || request?.Type !== "host" || request.ReadOnly || ReadOnly) continue;
        const mounted = nodeVolume(node, volumeName(request, nameIndex(runner.allocation)))?.Path;
        if (mounted === undefined || !(isWithin(Path, mounted) || isWithin(mounted, Path))) continue;
        const destination = mounted === Path ? task.environment.interpolate(Destination) : undefined;
        writers.push({ runner, task: Name, handle: task.handle, destination });
      }
  return writers;
}
