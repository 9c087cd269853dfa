import { readFile, writeFile } from "node:fs/promises";
import * as path from "node:path";

/**
 * The parts of the machine's processes and threads that tasks can have. The rest stays for the agent and for logins. A
 * container gets what systemd gives it by default (systemd-system.conf(5), DefaultTasksMax).
 */
const SHARES = { allTasks: 0.6, task: 0.3, allContainers: 0.7, container: 0.15 };
const ROOT = "/sys/fs/cgroup";

/** The lowest of the kernel's two limits, and of that of the container in which this process runs. */
async function processCapacity(root: string): Promise<number> {
  const kernel = ["/proc/sys/kernel/pid_max", "/proc/sys/kernel/threads-max"];
  const files = [...kernel, path.join(root, "pids.max"), path.join(root, "pids/pids.max")];
  const texts = await Promise.all(files.map((file) => readFile(file, "utf8").catch(() => "")));
  return Math.min(...texts.map((text) => (Number(text) > 0 ? Number(text) : Infinity)));
}

/** The default limit for the processes and threads of one container. Undefined if the machine's own is unknown. */
export async function containerProcessLimit(): Promise<number | undefined> {
  const capacity = await processCapacity(ROOT);
  return capacity < Infinity ? Math.floor(capacity * SHARES.container) : undefined;
}

/**
 * Limits the processes and threads in a task's cgroup, and in its parent, which has all tasks. Does nothing where the
 * kernel lacks the controller, because the task can run without it.
 */
export async function limitProcesses(group: string, root: string): Promise<void> {
  const capacity = await processCapacity(root);
  const limit = (directory: string, share: number): Promise<void> =>
    writeFile(path.join(directory, "pids.max"), String(Math.floor(capacity * share))).catch(() => undefined);
  await Promise.all([limit(path.dirname(group), SHARES.allTasks), limit(group, SHARES.task)]);
}

/**
 * The cgroup in which the engine keeps this container and the others, such as `system.slice` or `docker`. `memberships`
 * is /proc/PID/cgroup of its process. Undefined if that is not in the container, as with an engine on another machine.
 */
export function containerParent(memberships: string, containerId: string, root = ROOT): string | undefined {
  const split = /^\d+:pids:(.*)$/m.exec(memberships)?.[1];
  const names = (split ?? /^0::(.*)$/m.exec(memberships)?.[1] ?? "").split("/").filter(Boolean);
  const depth = names.findIndex((name) => name.includes(containerId));
  // A path with ".." lies outside of this process's cgroup namespace.
  if (depth < 1 || names.includes("..")) return undefined;
  return path.join(root, split === undefined ? "" : "pids", ...names.slice(0, depth));
}

/**
 * Limits the processes and threads of all containers together, unless their cgroup has a limit. Moving containers into
 * a cgroup of ours was rejected, because that would override the engine's `cgroup-parent`. Never rejects.
 */
export async function limitContainers(parent: string, root = ROOT): Promise<void> {
  const file = path.join(parent, "pids.max");
  if ((await readFile(file, "utf8").catch(() => "")).trim() !== "max") return;
  const limit = Math.floor((await processCapacity(root)) * SHARES.allContainers);
  await writeFile(file, String(limit)).catch(() => undefined);
}
