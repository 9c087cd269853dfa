import { readFile, writeFile } from "node:fs/promises";
import * as path from "node:path";

import { Mutex } from "@steppe/shared";

import { readKernelFile, setKernelFile } from "./kernel-file.js";

/**
 * The parts of the machine's processes and threads that tasks can have. No cgroup holds both processes and containers,
 * so the sum of `allTasks` and `allContainers` must leave a part for the agent and for logins. A container gets what
 * systemd gives it by default (systemd-system.conf(5), DefaultTasksMax).
 */
const SHARES = { allTasks: 0.35, task: 0.2, allContainers: 0.5, container: 0.15 };
/** The part of the containers' remaining share that a further cgroup of containers gets. */
const PARENT_SHARE = 0.7;
const ROOT = "/sys/fs/cgroup";

/** The lowest of the kernel's two limits, and of that of the container in which this process runs. */
function processCapacity(root: string): number {
  const kernel = ["/proc/sys/kernel/pid_max", "/proc/sys/kernel/threads-max"];
  const files = [...kernel, path.join(root, "pids.max"), path.join(root, "pids/pids.max")];
  const texts = files.map(readKernelFile);
  return Math.min(...texts.map((text) => (Number(text) > 0 ? Number(text) : Infinity)));
}

/** The default limit for the processes and threads of one container. Undefined if the machine's own is unknown. */
export function containerProcessLimit(): number | undefined {
  const capacity = processCapacity(ROOT);
  return capacity < Infinity ? Math.floor(capacity * SHARES.container) : undefined;
}

/**
 * Limits the processes and threads in a task's cgroup, and in its parent, which has all tasks. Does nothing where the
 * kernel lacks the controller, because the task can run without it.
 */
export async function limitProcesses(group: string, root: string): Promise<void> {
  const capacity = processCapacity(root);
  const limit = (directory: string, share: number): Promise<void> =>
    setKernelFile(path.join(directory, "pids.max"), Math.floor(capacity * share));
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
 * Limits the processes and threads of all engines' containers together. Moving containers into a cgroup of ours was
 * rejected, because that would override the engine's `cgroup-parent`. Equal shares were rejected too: when a second
 * engine appears, a lower limit would not take back the processes that the first one has.
 */
export class ContainerProcessLimits {
  readonly #root: string;
  readonly #parents = new Set<string>();
  readonly #mutex = new Mutex();

  constructor(root = ROOT) {
    this.#root = root;
  }

  /** `parent` is a result of `containerParent`. Never rejects. */
  add(parent: string): Promise<void> {
    this.#parents.add(parent);
    return this.apply();
  }

  /** Limits each known cgroup that has no limit. A reload of systemd resets those of its slices. Never rejects. */
  apply(): Promise<void> {
    return this.#mutex.run(async () => {
      if (this.#parents.size === 0) return;
      const files = [...this.#parents].map((parent) => path.join(parent, "pids.max"));
      const limits = await Promise.all(files.map((file) => readFile(file, "utf8").catch(() => "")));
      let left = processCapacity(this.#root) * SHARES.allContainers;
      // An operator's higher limit must not leave another engine without processes.
      for (const limit of limits.map(Number).sort((a, b) => (b || 0) - (a || 0)))
        left -= Math.min(limit || 0, left * PARENT_SHARE);
      for (const file of files.filter((_, at) => limits[at]?.trim() === "max")) {
        const limit = Math.floor(left * PARENT_SHARE);
        left -= limit;
        await writeFile(file, String(limit)).catch(() => undefined);
      }
    });
  }
}
