import type { TaskConfig, TaskMount } from "@steppe/drivers";
import {
  type Allocation,
  nameIndex,
  type Node,
  nodeVolume,
  type Task,
  type TaskGroup,
  volumeName,
} from "@steppe/structs";

import { errors } from "../../errors/index.js";
import type { TaskEnvironment } from "../../tasks/task-environment.js";

/** The host volumes that the task mounts. @throws `volumeMissing` */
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

/** A read-only mount never propagates from the task to the host. */
function propagationOf(mode: string, readOnly: boolean): TaskMount["propagation"] {
  if (mode === "bidirectional" && !readOnly) return mode;
  return mode === "bidirectional" || mode === "host-to-task" ? "host-to-task" : undefined;
}
