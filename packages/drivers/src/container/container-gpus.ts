import type { TaskConfig } from "../contract/driver.js";
import { errors } from "../contract/errors.js";
import { type EngineVersion, isPodman } from "../engine/engine.js";
import type { ContainerRules } from "./container-rules.js";
import type { ContainerSpec } from "./container-spec.js";

const DEFAULT_RUNTIME = "nvidia";

/**
 * Adds the task's cards in the way that the engine understands. NVIDIA's runtime and its OCI hook take them from
 * NVIDIA_VISIBLE_DEVICES, which the task's environment has. @throws `badConfig`
 */
export function withGpus(
  spec: ContainerSpec,
  task: Pick<TaskConfig, "gpus" | "notify">,
  version: EngineVersion,
  { nvidiaRuntime = DEFAULT_RUNTIME }: Pick<ContainerRules, "nvidiaRuntime">,
): ContainerSpec {
  if (!task.gpus) return spec;
  const { ids, deviceFiles } = task.gpus;
  const adding = (fields: object): ContainerSpec => ({ ...spec, HostConfig: { ...spec.HostConfig, ...fields } });
  if (!isPodman(version)) {
    if ((spec.HostConfig["Runtime"] ?? nvidiaRuntime) === nvidiaRuntime) return adding({ Runtime: nvidiaRuntime });
    throw errors.badConfig({ field: "runtime", expected: `"${nvidiaRuntime}", or left out, in a task with a GPU` });
  }
  if (acceptsCdi(version))
    return adding({ DeviceRequests: [{ Driver: "cdi", DeviceIDs: ids.map((id) => `nvidia.com/gpu=${id}`) }] });
  task.notify(
    "Podman before 5.4 passes only the GPU's device files: NVIDIA's libraries must come from its OCI hook or the image",
  );
  const devices = deviceFiles.map((file) => ({ PathOnHost: file, PathInContainer: file, CgroupPermissions: "rw" }));
  return adding({ Devices: [...(spec.HostConfig["Devices"] as readonly object[]), ...devices] });
}

/** Earlier versions of Podman accept a request for a CDI device, and ignore it. */
function acceptsCdi({ Version = "" }: EngineVersion): boolean {
  const [major = 0, minor = 0] = Version.split(".").map(Number);
  return major > 5 || (major === 5 && minor >= 4);
}
