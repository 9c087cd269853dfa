import * as path from "node:path";

import type { TaskConfig } from "@steppe/drivers";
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
import { volumeMount } from "../../tasks/volume-mount.js";

/** The host volumes that the task mounts. @throws `volumeMissing` */
export function hostMounts(
  allocation: Pick<Allocation, "Name">,
  group: TaskGroup,
  task: Task,
  node: Node,
  environment: TaskEnvironment,
): TaskConfig["mounts"] {
  return (task.VolumeMounts ?? []).flatMap((mount) => {
    const request = group.Volumes?.[mount.Volume];
    if (request?.Type === "csi") return [];
    const volume = request && nodeVolume(node, volumeName(request, nameIndex(allocation)));
    if (request?.Type !== "host" || volume === undefined) throw errors.volumeMissing({ volume: mount.Volume });
    const source = { hostPath: volume.Path, readOnly: request.ReadOnly || volume.ReadOnly };
    // Only the directories of the `mkdir` plugin are named after their volume's ID.
    const isCreated = path.basename(volume.Path) === volume.ID;
    return { ...volumeMount(mount, source, environment), ...(isCreated && { isCreated }) };
  });
}
