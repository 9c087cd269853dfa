import type { TaskDirectories } from "@steppe/drivers";
import { isWithin, joinInside } from "@steppe/linux";
import { runsContainers, type Task } from "@steppe/structs";

/** What decides the meaning of a path in a job. */
export interface TaskLayout {
  readonly directories: TaskDirectories;
  readonly isolated: boolean;
  readonly task: Pick<Task, "Driver">;
}

/**
 * Where a path of an artifact or a template is on this machine. It is either absolute as the task sees it, or relative
 * to the task's directory, and interpolated already. Symlinks are ignored. @throws `escapesDirectory`
 */
export function resolveJobPath(
  { directories: { task, shared }, isolated, task: { Driver } }: TaskLayout,
  name: string,
): string {
  // In a chroot the task's directory is the root, so the shared directory is mounted over its `alloc`.
  const inChroot = isolated && !runsContainers(Driver) ? ["alloc", "./alloc"] : [];
  const prefix = [shared, "/alloc", "../alloc", ...inChroot].find((directory) => isWithin(directory, name));
  if (prefix !== undefined) return joinInside(shared, name.slice(prefix.length));
  return joinInside(task, isWithin(task, name) ? name.slice(task.length) : name);
}
