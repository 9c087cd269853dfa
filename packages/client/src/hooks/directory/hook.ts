import { mkdir, readdir } from "node:fs/promises";
import * as path from "node:path";

import { isUUID } from "@steppe/shared";

import { SECRET_DIRECTORIES } from "../../directory/allocation-directory.js";
import type { HookProvider, TaskContext, TaskHook } from "../hook.js";
import type { NodeContext } from "../node-context.js";

/**
 * Builds a task's directories and writes its dispatch payload. Its secrets are in memory where the agent may mount, and
 * are removed when the task ends. All else stays readable until the garbage collection in `AllocationSet` removes it.
 */
export function directoryHook(node: NodeContext): HookProvider {
  return { forTask: (context) => taskHook(node, context), sweep: (isLive) => sweep(node, isLive) };
}

function taskHook(node: NodeContext, context: TaskContext): TaskHook {
  const { directory, directories } = context;
  const built = context.record<true>("directory");
  return {
    name: "directory",
    ensure: async () => {
      if (!context.needsDirectory || built.value) return;
      if (!context.running) {
        // A reboot has dropped the record. Secrets on a disk must not last longer than those in memory.
        if (context.hasRun) await removeSecrets(node, directory.root, directories.task);
        const { task, allocation, isolated } = context;
        await directory.build(task, allocation.Job.Payload, isolated, await context.owner(), () =>
          mountSecrets(node, context),
        );
      }
      built.set(true);
    },
    stop: (reason) =>
      reason === "finished" && context.needsDirectory
        ? removeSecrets(node, directory.root, directories.task)
        : undefined,
  };
}

/** Without `resources.secrets` the limit is the task's memory. A tmpfs takes only what its files need. */
async function mountSecrets({ memory, logger }: NodeContext, context: TaskContext): Promise<void> {
  const { allocation, task, driver, directory, directories, environment } = context;
  const memoryMB = allocation.AllocatedResources.Tasks?.[task.Name]?.Memory.MemoryMB;
  const sizeMB = Math.max(1, task.Resources?.SecretsMB || memoryMB || 0);
  const { canMount } = memory;
  if (task.Vault) {
    await mkdir(directory.privateDirectory(task.Name), { recursive: true });
    await memory.mount(directory.root, directory.privateDirectory(task.Name), "1m");
  }
  const config = environment.interpolateValue(task.Config ?? {}) as Record<string, unknown>;
  const reason =
    (await driver?.seesMounts?.({ config, taskDirectory: directories.task })) === false
      ? "its container engine does not see the agent's mounts"
      : await memory.mount(directory.root, directories.secrets, `${sizeMB}m`);
  // Once it is known that nothing can be mounted, one warning has been logged: here, or by `TaskRecords`.
  if (reason && canMount)
    logger.warn("a task's secrets directory is on the disk", { allocation: allocation.ID, task: task.Name, reason });
}

async function removeSecrets({ memory }: NodeContext, root: string, taskDirectory: string): Promise<void> {
  for (const name of SECRET_DIRECTORIES) await memory.remove(root, path.join(taskDirectory, name));
}

/** The other files of an allocation whose record was lost stay, because the servers may assign it again. */
async function sweep(node: NodeContext, isLive: (allocationId: string) => boolean): Promise<void> {
  const directoriesIn = async (parent: string): Promise<string[]> =>
    (await readdir(parent, { withFileTypes: true })).filter((entry) => entry.isDirectory()).map(({ name }) => name);
  for (const id of await directoriesIn(node.allocationsDirectory)) {
    const root = path.join(node.allocationsDirectory, id);
    if (!isUUID(id) || isLive(id)) continue;
    for (const task of await directoriesIn(root))
      if (task !== "alloc") await removeSecrets(node, root, path.join(root, task));
  }
}
