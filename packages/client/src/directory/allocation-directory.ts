import { chmod, lchown, mkdir, rename, rm, stat } from "node:fs/promises";
import * as path from "node:path";

import type { TaskDirectories } from "@steppe/drivers";
import { giveTo, insideOf, linuxErrors, openDirectory, type TaskOwner, writeTaskFile } from "@steppe/linux";
import type { Task } from "@steppe/structs";

/**
 * The directory of one allocation:
 *
 *     ALLOC/alloc/{data,logs,tmp}         shared by its tasks (NOMAD_ALLOC_DIR)
 *     ALLOC/TASK/{local,secrets,tmp}      NOMAD_TASK_DIR is TASK/local
 *
 * What a driver keeps about a task is not in here, out of the task's reach: see `stateDirectory`.
 */
export class AllocationDirectory {
  readonly root: string;
  readonly shared: string;
  readonly logs: string;
  readonly #stateRoot: string;
  #built: Promise<void> | undefined;
  readonly #builtTasks = new Map<string, Promise<void>>();
  /** Tasks that need a way through the root open it one after the other. */
  #entry: Promise<void> = Promise.resolve();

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

  /** Where a driver keeps what it needs to find a task again. */
  stateDirectory(task: string): string {
    return path.join(this.#stateRoot, task);
  }

  /** The resolv.conf of the group's own network, where it has one. */
  get resolverFile(): string {
    return path.join(this.#stateRoot, "resolv.conf");
  }

  /**
   * Makes the shared directories and those of one task; `payload` is what the job was dispatched with, in base64. A task with a file system of
   * its own reaches its directories through mounts: nobody else needs to come by this way.
   */
  async build(task: Task, payload: string | null, isolated: boolean, owner?: TaskOwner): Promise<void> {
    assertPlainName(task.Name);
    this.#built ??= this.#buildShared();
    await this.#built;
    let built = this.#builtTasks.get(task.Name);
    if (!built) this.#builtTasks.set(task.Name, (built = this.#buildTask(task, payload, isolated, owner)));
    await built;
  }

  async #buildShared(): Promise<void> {
    await this.#makeRoot();
    await makeOpen(this.shared);
    for (const name of ["data", "logs", "tmp"]) await makeOpen(path.join(this.shared, name));
  }

  /** Everything below may be open, since others on this machine do not get through here. */
  async #makeRoot(): Promise<void> {
    await mkdir(this.root, { recursive: true, mode: 0o700 });
  }

  async #buildTask(task: Task, payload: string | null, isolated: boolean, owner: TaskOwner | undefined): Promise<void> {
    const directories = this.task(task.Name);
    if (owner && !isolated) await (this.#entry = this.#entry.then(() => this.#letIn(owner)));
    for (const directory of [directories.task, directories.local, directories.tmp]) await makeOpen(directory);
    await mkdir(directories.secrets, { recursive: true });
    // Who a container runs as only its image may know.
    const isOpen = owner === undefined && (isolated || task.User !== "");
    await chmod(directories.secrets, isOpen ? 0o777 : 0o700);
    if (isolated) await chmod(directories.task, 0o700);
    const file = task.DispatchPayload?.File ?? "";
    if (file !== "" && payload !== null && payload !== "") {
      const content = Buffer.from(payload, "base64");
      await writeTaskFile({ root: this.root, path: insideOf(directories.local, file), content, mode: 0o644 });
    }
    if (!owner) return;
    for (const directory of [directories.local, directories.tmp, directories.secrets]) {
      await giveTo(owner, directory);
      if (directory !== directories.secrets) await chmod(directory, 0o755);
    }
    if (!isolated) {
      await lchown(directories.task, owner.uid, owner.gid);
      await chmod(directories.task, 0o755);
    }
  }

  /** A task that sees the machine's own files has to come by here. Where tasks of several users have to, the way is open, but not the list. */
  async #letIn({ uid, gid }: TaskOwner): Promise<void> {
    const { uid: known, mode } = await stat(this.root);
    if (known === uid || (mode & 0o077) !== 0) return;
    if (known === process.getuid?.()) await lchown(this.root, uid, gid);
    else await chmod(this.root, 0o711);
  }

  /** Takes over `alloc/data` and every task's `local` of another allocation's directories on the same disk. */
  async adopt(previous: AllocationDirectory, tasks: readonly string[]): Promise<void> {
    await this.#makeRoot();
    await this.#move(path.join(previous.shared, "data"), path.join(this.shared, "data"));
    for (const task of tasks) await this.#move(previous.task(task).local, this.task(task).local);
  }

  async #move(from: string, to: string): Promise<void> {
    if (!(await exists(from))) return;
    await mkdir(path.dirname(to), { recursive: true });
    await rm(to, { recursive: true, force: true });
    await rename(from, to);
  }

  /** Removes everything. Only for an allocation none of whose tasks runs. */
  async destroy(): Promise<void> {
    await rm(this.root, { recursive: true, force: true });
    await rm(this.#stateRoot, { recursive: true, force: true });
  }
}

/** A task's name becomes a directory's: servers refuse slashes, and a client does not rely on that. */
function assertPlainName(name: string): void {
  if (name === "" || name === "." || name === ".." || /[/\0]/.test(name))
    throw linuxErrors.escapesDirectory({ path: name });
}

/** A directory that everybody may write to; chmod because mkdir's mode is subject to the umask. An earlier run may have left a link there. */
async function makeOpen(directory: string): Promise<void> {
  await mkdir(directory, { recursive: true });
  const handle = await openDirectory(directory);
  try {
    await handle.chmod(0o777);
  } finally {
    await handle.close();
  }
}

export async function exists(file: string): Promise<boolean> {
  return await stat(file).then(
    () => true,
    () => false,
  );
}
