import { chmod, lchown, mkdir, opendir, realpath, rename, rm, stat } from "node:fs/promises";
import * as path from "node:path";
import type { Readable } from "node:stream";

import type { TaskDirectories } from "@steppe/drivers";
import {
  chownTree,
  joinInside,
  linuxErrors,
  openDirectory,
  syncTree,
  type TaskOwner,
  writeTaskFile,
} from "@steppe/linux";
import { Mutex } from "@steppe/shared";
import type { Task } from "@steppe/structs";

/** The directories of a task that hold secrets. */
export const SECRET_DIRECTORIES = ["secrets", "private"];

/** The staging directory for a migrated disk, so that the disk is adopted either completely or not at all. */
const INCOMING = ".incoming";

/**
 * The directory of one allocation:
 *
 *     ALLOC/alloc/{data,logs,tmp}         shared by its tasks (NOMAD_ALLOC_DIR)
 *     ALLOC/TASK/{local,secrets,tmp}      NOMAD_TASK_DIR is TASK/local
 *     ALLOC/TASK/private                  only with a Vault token
 *
 * A driver's state is stored elsewhere, out of the task's reach: see `stateDirectory`.
 */
export class AllocationDirectory {
  readonly root: string;
  readonly shared: string;
  readonly logs: string;
  readonly #stateRoot: string;
  #built: Promise<void> | undefined;
  /** Serializes the changes to the root directory's owner and mode. */
  readonly #rootUpdates = new Mutex();

  constructor(options: { allocationsDirectory: string; driversDirectory: string; allocationId: string }) {
    this.root = path.join(options.allocationsDirectory, options.allocationId);
    this.shared = path.join(this.root, "alloc");
    this.logs = path.join(this.shared, "logs");
    this.#stateRoot = path.join(options.driversDirectory, options.allocationId);
  }

  task(name: string): TaskDirectories {
    const task = path.join(this.root, name);
    return {
      shared: this.shared,
      task,
      local: path.join(task, "local"),
      secrets: path.join(task, "secrets"),
      tmp: path.join(task, "tmp"),
    };
  }

  /** The directory of a task's Vault token that containers do not see. */
  privateDirectory(task: string): string {
    return path.join(this.root, task, "private");
  }

  /** The directory in which a driver stores what it needs to recover a task. */
  stateDirectory(task: string): string {
    return path.join(this.#stateRoot, task);
  }

  /** The directory with the times of a task's log lines. */
  logTimesDirectory(task: string): string {
    return path.join(this.#logTimesRoot, task);
  }

  /** This is beside the drivers' state, because any name inside it could be that of a task. */
  get #logTimesRoot(): string {
    return `${this.#stateRoot}.log-times`;
  }

  /** The path of the resolv.conf for the group's network namespace, if it has one. */
  get resolverFile(): string {
    return path.join(this.#stateRoot, "resolv.conf");
  }

  /**
   * Creates the shared directories and those of one task. `payload` is the dispatch payload in base64. An isolated task
   * reaches its directories through mounts, so the root directory stays closed to its user. `mountSecrets` is called
   * before the secrets directory gets its owner and mode.
   */
  async build(
    task: Task,
    payload: string | null,
    isolated: boolean,
    owner?: TaskOwner,
    mountSecrets?: () => Promise<void>,
  ): Promise<void> {
    assertPlainName(task.Name);
    await (this.#built ??= this.#buildShared().catch((error: unknown) => {
      this.#built = undefined;
      throw error;
    }));
    await this.#buildTask(task, payload, isolated, owner, mountSecrets);
  }

  async #buildShared(): Promise<void> {
    await this.#makeRoot();
    await makeWorldWritable(this.shared);
    for (const name of ["data", "logs", "tmp"]) await makeWorldWritable(path.join(this.shared, name));
  }

  /** The root directory keeps other users of the machine out, so the directories below it can be world-writable. */
  async #makeRoot(): Promise<void> {
    await mkdir(this.root, { recursive: true, mode: 0o700 });
  }

  async #buildTask(
    task: Task,
    payload: string | null,
    isolated: boolean,
    owner: TaskOwner | undefined,
    mountSecrets: (() => Promise<void>) | undefined,
  ): Promise<void> {
    const directories = this.task(task.Name);
    if (owner && !isolated) await this.#rootUpdates.run(() => this.#allowTraversal(owner));
    for (const directory of [directories.task, directories.local, directories.tmp]) await makeWorldWritable(directory);
    await mkdir(directories.secrets, { recursive: true });
    await mountSecrets?.();
    // A container's user may be known only to its image, so its secrets directory cannot be restricted to an owner.
    const isWorldWritable = owner === undefined && (isolated || task.User !== "");
    await chmod(directories.secrets, isWorldWritable ? 0o777 : 0o700);
    if (isolated) await chmod(directories.task, 0o700);
    const file = task.DispatchPayload?.File ?? "";
    if (file !== "" && payload !== null && payload !== "") {
      const content = Buffer.from(payload, "base64");
      await writeTaskFile({ root: this.root, path: joinInside(directories.local, file), content, mode: 0o644 });
    }
    if (!owner) return;
    for (const directory of [directories.local, directories.tmp, directories.secrets]) {
      await chownTree(owner, directory);
      if (directory !== directories.secrets) await chmod(directory, 0o755);
    }
    if (!isolated) {
      await lchown(directories.task, owner.uid, owner.gid);
      await chmod(directories.task, 0o755);
    }
  }

  /**
   * Lets a task without isolation traverse the root directory. The first such user becomes its owner. If tasks run as
   * several users, it becomes traversable, but not listable, for all.
   */
  async #allowTraversal({ uid, gid }: TaskOwner): Promise<void> {
    const { uid: known, mode } = await stat(this.root);
    if (known === uid || (mode & 0o077) !== 0) return;
    if (known === process.getuid?.()) await lchown(this.root, uid, gid);
    else await chmod(this.root, 0o711);
  }

  /** Whether `build` has created the shared directories. */
  async isBuilt(): Promise<boolean> {
    return await exists(this.logs);
  }

  /** Whether `alloc/data` or a task's `local` is here. They are not before the first start, or after `adopt`. */
  async hasDisk(tasks: readonly string[]): Promise<boolean> {
    const parts = [path.join(this.shared, "data"), ...tasks.map((task) => this.task(task).local)];
    return (await Promise.all(parts.map(exists))).includes(true);
  }

  /** Whether one of these directories, relative to the root, has an entry. One that cannot be read may have. */
  async hasFiles(directories: readonly string[]): Promise<boolean> {
    const root = await this.resolveRoot();
    if (root === undefined) return false;
    return (await Promise.all(directories.map((one) => hasEntry(path.join(root, one))))).includes(true);
  }

  /** Moves `alloc/data` and every task's `local` here from another allocation's directory on the same disk. */
  async adopt(previous: AllocationDirectory, tasks: readonly string[]): Promise<void> {
    await this.#makeRoot();
    await this.#move(path.join(previous.shared, "data"), path.join(this.shared, "data"));
    for (const task of tasks) await this.#move(previous.task(task).local, this.task(task).local);
    await this.sync();
  }

  /** Call this before recording that files are here, or in a volume: the record could reach the disk before them. */
  sync(volume?: string): Promise<void> {
    return syncTree(volume ?? this.root);
  }

  /** Adopts the disk that `unpack` writes from another node's stream into a staging directory. */
  async receive(
    source: Readable,
    tasks: readonly string[],
    unpack: (source: Readable, staging: AllocationDirectory) => Promise<void>,
  ): Promise<void> {
    await this.#makeRoot();
    const root = await realpath(this.root);
    const staging = new AllocationDirectory({
      allocationsDirectory: root,
      driversDirectory: root,
      allocationId: INCOMING,
    });
    await rm(staging.root, { recursive: true, force: true });
    try {
      await staging.#makeRoot();
      await unpack(source, staging);
      await staging.sync();
      await this.adopt(staging, tasks);
    } finally {
      // Retry, because writes that were in flight when the stream failed can still create files.
      await rm(staging.root, { recursive: true, force: true, maxRetries: 5 });
    }
  }

  /** The root directory's path without symlinks. Undefined if it does not exist. */
  resolveRoot(): Promise<string | undefined> {
    return realpath(this.root).catch(() => undefined);
  }

  async #move(from: string, to: string): Promise<void> {
    if (!(await exists(from))) return;
    await mkdir(path.dirname(to), { recursive: true });
    await rm(to, { recursive: true, force: true });
    await rename(from, to);
  }

  /** Removes the directory and the drivers' state. Call this only when no task of the allocation is running. */
  async destroy(): Promise<void> {
    await rm(this.#logTimesRoot, { recursive: true, force: true });
    await rm(this.root, { recursive: true, force: true });
    await rm(this.#stateRoot, { recursive: true, force: true });
  }
}

/** A task's name becomes a directory name. Servers reject slashes in it, but the node agent does not rely on that. */
function assertPlainName(name: string): void {
  if (name === "" || name === "." || name === ".." || /[/\0]/.test(name))
    throw linuxErrors.escapesDirectory({ path: name });
}

/**
 * Creates a world-writable directory. The mode is set separately because of the umask, and through a descriptor because
 * an earlier run of the task may have left a symlink there.
 */
async function makeWorldWritable(directory: string): Promise<void> {
  await mkdir(directory, { recursive: true });
  const handle = await openDirectory(directory);
  try {
    await handle.chmod(0o777);
  } finally {
    await handle.close();
  }
}

async function hasEntry(directory: string): Promise<boolean> {
  try {
    const entries = await opendir(directory);
    return (await entries.read().finally(() => entries.close())) !== null;
  } catch (error) {
    return (error as NodeJS.ErrnoException).code !== "ENOENT";
  }
}

export async function exists(file: string): Promise<boolean> {
  return await stat(file).then(
    () => true,
    () => false,
  );
}
