// What an engine does for its own volumes, for the host volumes of a group.
import { existsSync } from "node:fs";
import { chmod, chown, lstat, mkdir, opendir, readdir, rename, rm, stat } from "node:fs/promises";
import * as path from "node:path";

import { syncTree } from "@steppe/linux";
import { errorMessage, KeyedMutex } from "@steppe/shared";

import type { ContainerSpec } from "../container/container-spec.js";
import { containerUser } from "../container/container-user.js";
import { containerName, removeContainer } from "../container/containers.js";
import type { TaskConfig, TaskMount } from "../contract/driver.js";
import { errors } from "../contract/errors.js";
import { handOverNewVolumes } from "../contract/new-volumes.js";
import { type Engine, engineStatus } from "../engine/engine.js";

/** Where the container that receives a copy has its directory. */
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
  // Only root can move the files that the engine has written.
  if (process.getuid?.() !== 0) return;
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
  // The files arrive here first. While it exists, a volume that is not empty holds a part of a copy, not a task's data.
  const staging = `${mount.hostPath}.copy`;
  if (!existsSync(staging) && !(await isEmpty(mount.hostPath))) return;
  await rm(`${staging}/files`, { recursive: true, force: true });
  // Docker locks a container while it sends an archive, so a second one has to receive it.
  const [source, target] = [`${containerName(task)}-source`, `${containerName(task)}-copy`];
  try {
    await createIdleContainer(engine, source, spec, []);
    // This remains if the image lacks the directory. A program that changes its user needs the engine's usual mode.
    await handOverNewVolumes([mount], () => containerUser(engine, source));
    if (!(await hasDirectory(engine, source, mount.taskPath))) {
      await rm(staging, { recursive: true, force: true });
      return await openUp(mount.hostPath);
    }
    await mkdir(`${staging}/files`, { recursive: true });
    await createIdleContainer(engine, target, spec, [`${staging}/files:${STAGING}`]);
    const transfer = { endless: true, signal: task.abort };
    const body = await engine.stream({ path: archivePath(source, mount.taskPath), ...transfer });
    const headers = { "Content-Type": "application/x-tar" };
    const upload = `${archivePath(target, STAGING)}&copyUIDGID=false`;
    await engine.json({ method: "PUT", path: upload, headers, body, ...transfer }).finally(() => body.destroy());
    await syncTree(staging);
    await moveContents(path.join(staging, "files", path.basename(mount.taskPath)), mount.hostPath);
    await rm(staging, { recursive: true });
  } finally {
    for (const name of [source, target]) await removeContainer(engine, name);
  }
}

/** The container is never started, but an engine refuses one without a command. */
async function createIdleContainer(engine: Engine, name: string, spec: ContainerSpec, Binds: string[]): Promise<void> {
  const { Image, User, Labels } = spec;
  const body = { Image, User, Labels, Entrypoint: ["none"], HostConfig: { NetworkMode: "none", Binds } };
  await removeContainer(engine, name);
  await engine.json({ method: "POST", path: `/containers/create?name=${name}`, body });
}

const archivePath = (container: string, file: string): string =>
  `/containers/${container}/archive?path=${encodeURIComponent(file)}`;

/** The volume's directory stays, because a reader may have mounted it. What an earlier attempt has moved is whole. */
async function moveContents(copy: string, volume: string): Promise<void> {
  const status = await lstat(copy);
  if (!status.isDirectory()) throw new Error("the engine has not written a directory");
  const present = new Set(await readdir(volume));
  for (const name of await readdir(copy))
    if (!present.has(name)) await rename(path.join(copy, name), path.join(volume, name));
  await chown(volume, status.uid, status.gid);
  await chmod(volume, status.mode & 0o7777);
}

/** False also for a file or a link. */
async function hasDirectory(engine: Engine, container: string, directory: string): Promise<boolean> {
  try {
    const response = await engine.stream({ method: "HEAD", path: archivePath(container, directory) });
    response.resume();
    const status = Buffer.from(String(response.headers["x-docker-container-path-stat"]), "base64").toString();
    // Go's `ModeDir` is the highest of 32 bits.
    return (JSON.parse(status) as { mode: number }).mode >= 2 ** 31;
  } catch (error) {
    if (engineStatus(error) !== 404) throw error;
    return false;
  }
}

/** Changes only the default mode, not one that a task has chosen. */
async function openUp(volume: string): Promise<void> {
  if (((await stat(volume)).mode & 0o7777) === 0o700) await chmod(volume, 0o755);
}

async function isEmpty(volume: string): Promise<boolean> {
  const directory = await opendir(volume);
  return (await directory.read().finally(() => directory.close())) === null;
}
