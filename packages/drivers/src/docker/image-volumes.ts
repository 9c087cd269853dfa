// What an engine does for its own volumes, for the host volumes of a group.
import { existsSync } from "node:fs";
import { chmod, opendir, rm, stat } from "node:fs/promises";
import * as path from "node:path";

import { errorMessage, KeyedMutex } from "@steppe/shared";
import { writeDurably } from "@steppe/shared/small-file";

import type { ConfigReader } from "../config/config-reader.js";
import { mountTargets } from "../container/container-mounts.js";
import type { ContainerSpec } from "../container/container-spec.js";
import { containerUser } from "../container/container-user.js";
import { containerName, removeContainer } from "../container/containers.js";
import type { TaskConfig, TaskMount } from "../contract/driver.js";
import { errors } from "../contract/errors.js";
import { handOverNewVolumes } from "../contract/new-volumes.js";
import { type Engine, engineStatus } from "../engine/engine.js";

/** Where the container that serves the copy has the volume. */
const STAGING = "/.steppe-volume";
/** By the volume's path, because several tasks can start on one new volume at once. */
const copies = new KeyedMutex();

/**
 * Gives each empty created volume at one of `destinations` the files, the owner and the mode that the image has there.
 * The engine reads and writes the files, so no link in an image leads to the node's files, and user IDs are mapped.
 * @throws `containerFailed`, which is recoverable
 */
export async function copyToVolumes(
  engine: Engine,
  spec: ContainerSpec,
  task: TaskConfig,
  destinations: readonly string[],
): Promise<void> {
  for (const mount of task.mounts) {
    if (!mount.isCreated || mount.readOnly || !destinations.includes(mount.taskPath)) continue;
    try {
      await copies.run(mount.hostPath, () => copyIfNew(engine, spec, task, mount));
    } catch (error) {
      const reason = `cannot copy the image's ${mount.taskPath} into its volume: ${errorMessage(error)}`;
      throw Object.assign(errors.containerFailed({ reason }, error), { recoverable: true });
    }
  }
}

async function copyIfNew(engine: Engine, spec: ContainerSpec, task: TaskConfig, mount: TaskMount): Promise<void> {
  // This file marks a copy that has begun, so that one which was interrupted is not taken for a task's data.
  const marker = `${mount.hostPath}.copying`;
  if (!existsSync(marker) && !(await isEmpty(mount.hostPath))) return;
  const name = `${containerName(task)}-copy`;
  const directory = path.posix.basename(mount.taskPath);
  const body = {
    Image: spec["Image"],
    // The container is never started, but an engine refuses one without a command.
    Entrypoint: ["none"],
    User: spec["User"],
    Labels: spec["Labels"],
    HostConfig: { NetworkMode: "none", Binds: [`${mount.hostPath}:${STAGING}/${directory}`] },
  };
  await removeContainer(engine, name);
  await engine.json({ method: "POST", path: `/containers/create?name=${name}`, body });
  try {
    // This remains if the image lacks the directory. A program that changes its user needs the engine's usual mode.
    await handOverNewVolumes([mount], () => containerUser(engine, name));
    const archive = await readDirectory(engine, name, mount.taskPath);
    if (archive === undefined) return await openUp(mount.hostPath);
    await writeDurably(marker, "");
    const headers = { "Content-Type": "application/x-tar" };
    const target = `/containers/${name}/archive?path=${STAGING}&copyUIDGID=false`;
    (
      await engine.stream({ method: "PUT", path: target, headers, body: archive, endless: true, signal: task.abort })
    ).resume();
    await rm(marker);
  } finally {
    await removeContainer(engine, name);
  }
}

/** An archive whose top entry is the directory. Undefined if the image has nothing there, or a file or a link. */
async function readDirectory(
  engine: Engine,
  container: string,
  directory: string,
): Promise<NodeJS.ReadableStream | undefined> {
  try {
    const archive = await engine.stream({
      path: `/containers/${container}/archive?path=${encodeURIComponent(directory)}`,
    });
    const status = Buffer.from(String(archive.headers["x-docker-container-path-stat"]), "base64").toString();
    // Go's `ModeDir` is the highest of 32 bits.
    if ((JSON.parse(status) as { mode: number }).mode >= 2 ** 31) return archive;
    archive.destroy();
  } catch (error) {
    if (engineStatus(error) !== 404) throw error;
  }
  return undefined;
}

/** Changes only the default mode, not one that a task has chosen. */
async function openUp(volume: string): Promise<void> {
  if (((await stat(volume)).mode & 0o7777) === 0o700) await chmod(volume, 0o755);
}

async function isEmpty(volume: string): Promise<boolean> {
  // An agent that is not root cannot look into a volume that a task's user has taken over.
  const directory = await opendir(volume).catch(() => undefined);
  return directory !== undefined && (await directory.read().finally(() => directory.close())) === null;
}

/** The engine removes such a volume with the container, and every start of a task has a new container. */
export async function warnOfImageVolumes(
  engine: Engine,
  image: string,
  reader: ConfigReader,
  task: TaskConfig,
): Promise<void> {
  const details = await engine.json<{ Config?: { Volumes?: object | null } }>({ path: `/images/${image}/json` });
  const mounted = mountTargets(reader, task).map((target) => path.posix.resolve(target));
  for (const volume of Object.keys(details.Config?.Volumes ?? {}))
    if (!mounted.includes(path.posix.resolve("/", volume)))
      task.notify(
        `Warning: the image's VOLUME ${volume} is emptied at every restart. To keep it, mount a volume there`,
      );
}
