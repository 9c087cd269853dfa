import { access, constants, mkdir, readFile, rmdir, writeFile } from "node:fs/promises";
import * as path from "node:path";

import { type Clock, errorMessage, sleep } from "@steppe/shared";

import { errors } from "./errors.js";

const ROOT = "/sys/fs/cgroup";
const PARENT = "steppe";
const REMOVAL_STEPS = 50;

/** What the scheduler has given to a task. */
export interface TaskLimits {
  /** In MHz. */
  cpuShares: number;
  /** The same as a number of cores. */
  cpuFraction: number;
  /** Cores of its own; empty for a share of all. */
  cores: readonly number[];
  memoryMB: number;
  /** What it may have for a while; 0 for no more than `memoryMB`. */
  memoryMaxMB: number;
}

/** One task's control group. */
export interface TaskGroup {
  /** Its directories, by where a task with a file system of its own looks for them. */
  readonly places: Readonly<Record<string, string>>;
  /** A process joins by writing "0" to each of these. */
  readonly joinFiles: readonly string[];
  /** Whether the kernel has ended a process of it for its use of memory. */
  oomKilled(): Promise<boolean>;
  /** Only when its processes have ended. */
  remove(): Promise<void>;
}

/** Where this machine's kernel bounds what groups of processes use (kernel.org, "Control Group v2", and its predecessor). */
export interface GroupTree {
  /** Makes the group, with its limits. @throws `cgroupFailed` */
  create(name: string, limits: TaskLimits): Promise<TaskGroup>;
  /** The group that an earlier agent has made. */
  open(name: string): TaskGroup;
}

/** The hierarchy that has processors and memory under control; a text says why there is none. */
export async function findGroupTree(clock: Clock, root = ROOT): Promise<GroupTree | string> {
  const unified = (await readFile(path.join(root, "cgroup.controllers"), "utf8").catch(() => undefined))?.split(/\s+/);
  if (unified !== undefined) {
    const missing = ["cpu", "memory"].filter((controller) => !unified.includes(controller));
    if (missing.length > 0) return `the kernel has no cgroup controllers ${missing.join(", ")}`;
    return (await isWritable(root)) ? new UnifiedTree(root, clock) : `${root} cannot be written`;
  }
  for (const controller of ["memory", "cpu"])
    if (!(await isWritable(path.join(root, controller)))) return `no cgroup hierarchy for ${controller} can be written`;
  return new SplitTree(root, clock);
}

const isWritable = (directory: string): Promise<boolean> =>
  access(path.join(directory, "cgroup.procs"), constants.W_OK).then(
    () => true,
    () => false,
  );

const megabytes = (count: number): string => String(count * 1024 * 1024);
const hardMB = ({ memoryMB, memoryMaxMB }: TaskLimits): number => Math.max(memoryMB, memoryMaxMB);

/** Version 2: one hierarchy for all controllers. */
class UnifiedTree implements GroupTree {
  readonly #root: string;
  readonly #clock: Clock;

  constructor(root: string, clock: Clock) {
    this.#root = root;
    this.#clock = clock;
  }

  async create(name: string, limits: TaskLimits): Promise<TaskGroup> {
    const parent = path.join(this.#root, PARENT);
    const group = path.join(parent, name);
    const controllers = limits.cores.length > 0 ? "+cpu +memory +cpuset" : "+cpu +memory";
    return await guarded(async () => {
      // Groups have a controller only where those above hand it down.
      await writeFile(path.join(this.#root, "cgroup.subtree_control"), controllers);
      await mkdir(parent, { recursive: true });
      await writeFile(path.join(parent, "cgroup.subtree_control"), controllers);
      await mkdir(group, { recursive: true });
      if (limits.cores.length > 0) await writeFile(path.join(group, "cpuset.cpus"), limits.cores.join(","));
      await writeFile(path.join(group, "cpu.weight"), String(weightOf(limits.cpuShares)));
      const most = hardMB(limits);
      if (most > 0) {
        await writeFile(path.join(group, "memory.max"), megabytes(most));
        if (most > limits.memoryMB) await writeFile(path.join(group, "memory.low"), megabytes(limits.memoryMB));
        // Not every kernel accounts for swap.
        await writeFile(path.join(group, "memory.swap.max"), "0").catch(() => undefined);
      }
      return this.open(name);
    });
  }

  open(name: string): TaskGroup {
    const group = path.join(this.#root, PARENT, name);
    return {
      places: { "": group },
      joinFiles: [path.join(group, "cgroup.procs")],
      oomKilled: () => countsKills(path.join(group, "memory.events")),
      remove: () => removeGroups([group], this.#clock),
    };
  }
}

/** Version 1: a hierarchy for each controller. */
class SplitTree implements GroupTree {
  readonly #root: string;
  readonly #clock: Clock;

  constructor(root: string, clock: Clock) {
    this.#root = root;
    this.#clock = clock;
  }

  async create(name: string, limits: TaskLimits): Promise<TaskGroup> {
    const { memory, cpu, cpuset } = this.#groups(name);
    return await guarded(async () => {
      await mkdir(memory, { recursive: true });
      await mkdir(cpu, { recursive: true });
      await writeFile(path.join(cpu, "cpu.shares"), String(Math.max(2, limits.cpuShares)));
      const most = hardMB(limits);
      if (most > 0) {
        await writeFile(path.join(memory, "memory.limit_in_bytes"), megabytes(most));
        if (most > limits.memoryMB)
          await writeFile(path.join(memory, "memory.soft_limit_in_bytes"), megabytes(limits.memoryMB));
        // Not every kernel accounts for swap.
        await writeFile(path.join(memory, "memory.memsw.limit_in_bytes"), megabytes(most)).catch(() => undefined);
      }
      if (limits.cores.length > 0) await this.#pin(cpuset, limits.cores);
      return this.#group(name, limits.cores.length > 0 ? ["memory", "cpu", "cpuset"] : ["memory", "cpu"]);
    });
  }

  open(name: string): TaskGroup {
    return this.#group(name, ["memory", "cpu"]);
  }

  #group(name: string, controllers: readonly Controller[]): TaskGroup {
    const groups = this.#groups(name);
    return {
      places: Object.fromEntries(controllers.map((controller) => [controller, groups[controller]])),
      joinFiles: controllers.map((controller) => path.join(groups[controller], "cgroup.procs")),
      oomKilled: () => countsKills(path.join(groups.memory, "memory.oom_control")),
      remove: () => removeGroups(Object.values(groups), this.#clock),
    };
  }

  #groups(name: string): Readonly<Record<Controller, string>> {
    const at = (controller: Controller): string => path.join(this.#root, controller, PARENT, name);
    return { memory: at("memory"), cpu: at("cpu"), cpuset: at("cpuset") };
  }

  /** A group of this kind begins without any processor or memory: those above have to have theirs first. */
  async #pin(group: string, cores: readonly number[]): Promise<void> {
    const parent = path.dirname(group);
    await mkdir(group, { recursive: true });
    for (const file of ["cpuset.cpus", "cpuset.mems"])
      await writeFile(path.join(parent, file), await readFile(path.join(path.dirname(parent), file)));
    await writeFile(path.join(group, "cpuset.mems"), await readFile(path.join(parent, "cpuset.mems")));
    await writeFile(path.join(group, "cpuset.cpus"), cores.join(","));
  }
}

type Controller = "memory" | "cpu" | "cpuset";

/** Docker's and Kubernetes' way from shares (2 to 262,144) to weights (1 to 10,000). */
function weightOf(shares: number): number {
  const bounded = Math.min(262_144, Math.max(2, shares));
  return 1 + Math.floor(((bounded - 2) * 9_999) / 262_142);
}

async function countsKills(file: string): Promise<boolean> {
  const text = await readFile(file, "utf8").catch(() => "");
  return Number(/^oom_kill (\d+)$/m.exec(text)?.[1] ?? 0) > 0;
}

async function removeGroups(groups: readonly string[], clock: Clock): Promise<void> {
  for (const group of groups) {
    for (let step = 0; ; step++) {
      try {
        await rmdir(group);
        break;
      } catch (error) {
        const { code } = error as NodeJS.ErrnoException;
        if (code === "ENOENT") break;
        // The kernel is still taking the last process apart.
        if (code !== "EBUSY" || step === REMOVAL_STEPS) throw error;
        await sleep(clock, 20);
      }
    }
  }
}

async function guarded(make: () => Promise<TaskGroup>): Promise<TaskGroup> {
  try {
    return await make();
  } catch (error) {
    throw errors.cgroupFailed({ reason: errorMessage(error) }, error);
  }
}
