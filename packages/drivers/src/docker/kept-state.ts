// Compose restarts the same container. Here every start has a new one, so a task with `like_compose` is given the image
// and the unnamed volumes of its first start.
import { createHash } from "node:crypto";
import { mkdir } from "node:fs/promises";
import * as path from "node:path";

import { readIfExists, writeDurably } from "@steppe/shared/small-file";

import type { ConfigReader } from "../config/config-reader.js";
import { mountTargets } from "../container/container-mounts.js";
import type { ContainerSpec } from "../container/container-spec.js";
import { ALLOCATION_LABEL, OWNER_LABEL } from "../container/containers.js";
import { inspectImage, volumesOf } from "../container/image-details.js";
import type { TaskConfig } from "../contract/driver.js";
import type { Engine } from "../engine/engine.js";

interface Mount {
  readonly Type: string;
  readonly Target: string;
  readonly Source?: string;
}

const imageFile = ({ stateDirectory }: TaskConfig): string => `${stateDirectory}.image-id`;

/** The ID of the image with which the task has run, if the engine still has it. */
export async function findKeptImage(engine: Engine, task: TaskConfig): Promise<string | undefined> {
  const id = await readIfExists(imageFile(task));
  return id !== undefined && (await inspectImage(engine, id)) ? id : undefined;
}

export async function keepImage(task: TaskConfig, id: string): Promise<void> {
  if ((await readIfExists(imageFile(task))) === id) return;
  await mkdir(path.dirname(task.stateDirectory), { recursive: true, mode: 0o711 });
  await writeDurably(imageFile(task), id);
}

/**
 * Gives a name to each volume that the engine would remove with the container: a `mount` without a source, and a VOLUME
 * of the image at which nothing is mounted.
 */
export async function withKeptVolumes(
  engine: Engine,
  spec: ContainerSpec,
  { reader, task, owner }: { reader: ConfigReader; task: TaskConfig; owner: string },
): Promise<ContainerSpec> {
  const mounted = mountTargets(reader, task);
  const ofImage = volumesOf(await inspectImage(engine, String(spec["Image"])))
    .filter((target) => !mounted.includes(target))
    .map((Target): Mount => ({ Type: "volume", Target }));
  const Labels = { [ALLOCATION_LABEL]: task.allocationId, [OWNER_LABEL]: owner };
  const Mounts: Mount[] = [];
  for (const mount of [...(spec.HostConfig["Mounts"] as Mount[]), ...ofImage]) {
    if (mount.Type !== "volume" || mount.Source || "VolumeOptions" in mount) Mounts.push(mount);
    else {
      const hash = createHash("sha256").update(`${task.taskName}\0${mount.Target}`).digest("hex");
      const Name = `steppe-${task.allocationId}-${hash.slice(0, 12)}`;
      await engine.json({ method: "POST", path: "/volumes/create", body: { Name, Labels } });
      Mounts.push({ ...mount, Source: Name });
    }
  }
  return { ...spec, HostConfig: { ...spec.HostConfig, Mounts } };
}
