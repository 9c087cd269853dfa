import type { TaskMount } from "@steppe/drivers";
import type { Task } from "@steppe/structs";

import type { TaskEnvironment } from "./task-environment.js";

/** What the driver gets for a `volume_mount` block, whose volume is at `hostPath`. */
export function volumeMount(
  mount: NonNullable<Task["VolumeMounts"]>[number],
  volume: Pick<TaskMount, "hostPath" | "readOnly">,
  environment: TaskEnvironment,
): TaskMount {
  const readOnly = mount.ReadOnly || volume.readOnly;
  return {
    hostPath: volume.hostPath,
    taskPath: environment.interpolate(mount.Destination),
    readOnly,
    propagation: propagationOf(mount.PropagationMode, readOnly),
    // Drivers put the label into a list of mount options, so no other text may pass.
    selinuxLabel: ["z", "Z"].includes(mount.SELinuxLabel) ? mount.SELinuxLabel : undefined,
  };
}

/** A read-only mount never propagates from the task to the host. */
function propagationOf(mode: string, readOnly: boolean): TaskMount["propagation"] {
  if (mode === "bidirectional" && !readOnly) return mode;
  return mode === "bidirectional" || mode === "host-to-task" ? "host-to-task" : undefined;
}
