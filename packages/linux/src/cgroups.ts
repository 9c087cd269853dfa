import { access, constants, mkdir, readFile, rmdir, writeFile } from "node:fs/promises";
import * as path from "node:path";

import { type Clock, errorMessage, sleep } from "@steppe/shared";

import { errors } from "./errors.js";

const ROOT = "/sys/fs/cgroup";
const PARENT = "steppe";
const REMOVAL_RETRIES = 50;

/** The resources that the scheduler has assigned to a task. */
export interface TaskLimits {
  /** In MHz. */
  cpuShares: number;
  /** `cpuShares` as a number of cores. */
  cpuFraction: number;
  /** Reserved cores. Empty if the task shares all cores. */
  cores: readonly number[];
  memoryMB: number;
  /** The hard limit with memory oversubscription. 0 means `memoryMB`. */
  memoryMaxMB: number;
}

/** The cgroup of one task. */
export interface Cgroup {
  /** Its directories on the host, keyed by their path below /sys/fs/cgroup inside an isolated task. */
  readonly directories: Readonly<Record<string, string>>;
  /** A process joins by writing "0" to each of these. */
  readonly joinFiles: readonly string[];
  /** Whether the OOM killer has killed one of its processes. */
  oomKilled(): Promise<boolean>;
  /** Call this only after its processes have exited. */
  remove(): Promise<void>;
}

/** The machine's cgroup hierarchy, version 1 or 2 (kernel.org, "Control Group v2"). */
export interface CgroupTree {
  /** Creates a cgroup with these limits. @throws `cgroupFailed` */
  create(name: string, limits: TaskLimits): Promise<Cgroup>;
  /** Opens a cgroup that an earlier agent created. */
  open(name: string): Cgroup;
}

/** Finds a writable hierarchy with the cpu and memory controllers. Returns the reason as a string if there is none. */
export async function findCgroupTree(clock: Clock, root = ROOT): Promise<CgroupTree | string> {
  const unified = (await readFile(path.join(root, "cgroup.controllers"), "utf8").catch(() => undefined))?.split(/\s+/);
  if (unified !== undefined) {
    const missing = ["cpu", "memory"].filter((controller) => !unified.includes(controller));
    if (missing.length > 0) return `the kernel has no cgroup controllers ${missing.join(", ")}`;
    return (await isWritable(root)) ? new CgroupV2Tree(root, clock) : `${root} cannot be written`;
  }
  for (const controller of ["memory", "cpu"])
    if (!(await isWritable(path.join(root, controller)))) return `no cgroup hierarchy for ${controller} can be written`;
  return new CgroupV1Tree(root, clock);
}

const isWritable = (directory: string): Promise<boolean> =>
  access(path.join(directory, "cgroup.procs"), constants.W_OK).then(
    () => true,
    () => false,
  );

const megabytes = (count: number): string => String(count * 1024 * 1024);
const hardMB = ({ memoryMB, memoryMaxMB }: TaskLimits): number => Math.max(memoryMB, memoryMaxMB);

/** Version 2: one hierarchy for all controllers. */
class CgroupV2Tree implements CgroupTree {
  readonly #root: string;
  readonly #clock: Clock;

  constructor(root: string, clock: Clock) {
    this.#root = root;
    this.#clock = clock;
  }

  async create(name: string, limits: TaskLimits): Promise<Cgroup> {
    const parent = path.join(this.#root, PARENT);
    const group = path.join(parent, name);
    const controllers = limits.cores.length > 0 ? "+cpu +memory +cpuset" : "+cpu +memory";
    return await wrapErrors(async () => {
      // A cgroup has a controller only if all its ancestors enable it for their children.
      await writeFile(path.join(this.#root, "cgroup.subtree_control"), controllers);
      await mkdir(parent, { recursive: true });
      await writeFile(path.join(parent, "cgroup.subtree_control"), controllers);
      await mkdir(group, { recursive: true });
      if (limits.cores.length > 0) await writeFile(path.join(group, "cpuset.cpus"), limits.cores.join(","));
      await writeFile(path.join(group, "cpu.weight"), String(weightOf(limits.cpuShares)));
      const limitMB = hardMB(limits);
      if (limitMB > 0) {
        await writeFile(path.join(group, "memory.max"), megabytes(limitMB));
        if (limitMB > limits.memoryMB) await writeFile(path.join(group, "memory.low"), megabytes(limits.memoryMB));
        // Not every kernel accounts for swap.
        await writeFile(path.join(group, "memory.swap.max"), "0").catch(() => undefined);
      }
      return this.open(name);
    });
  }

  open(name: string): Cgroup {
    const group = path.join(this.#root, PARENT, name);
    return {
      directories: { "": group },
      joinFiles: [path.join(group, "cgroup.procs")],
      oomKilled: () => hasOomKills(path.join(group, "memory.events")),
      remove: () => removeGroups([group], this.#clock),
    };
  }
}

/** Version 1: a hierarchy for each controller. */
class CgroupV1Tree implements CgroupTree {
  readonly #root: string;
  readonly #clock: Clock;

  constructor(root: string, clock: Clock) {
    this.#root = root;
    this.#clock = clock;
  }

  async create(name: string, limits: TaskLimits): Promise<Cgroup> {
    const { memory, cpu, cpuset } = this.#groups(name);
    return await wrapErrors(async () => {
      await mkdir(memory, { recursive: true });
      await mkdir(cpu, { recursive: true });
      await writeFile(path.join(cpu, "cpu.shares"), String(Math.max(2, limits.cpuShares)));
      const limitMB = hardMB(limits);
      if (limitMB > 0) {
        await writeFile(path.join(memory, "memory.limit_in_bytes"), megabytes(limitMB));
        if (limitMB > limits.memoryMB)
          await writeFile(path.join(memory, "memory.soft_limit_in_bytes"), megabytes(limits.memoryMB));
        // Not every kernel accounts for swap.
        await writeFile(path.join(memory, "memory.memsw.limit_in_bytes"), megabytes(limitMB)).catch(() => undefined);
      }
      if (limits.cores.length > 0) await this.#pin(cpuset, limits.cores);
      return this.#group(name, limits.cores.length > 0 ? ["memory", "cpu", "cpuset"] : ["memory", "cpu"]);
    });
  }

  open(name: string): Cgroup {
    return this.#group(name, ["memory", "cpu"]);
  }

  #group(name: string, controllers: readonly Controller[]): Cgroup {
    const groups = this.#groups(name);
    return {
      directories: Object.fromEntries(controllers.map((controller) => [controller, groups[controller]])),
      joinFiles: controllers.map((controller) => path.join(groups[controller], "cgroup.procs")),
      oomKilled: () => hasOomKills(path.join(groups.memory, "memory.oom_control")),
      remove: () => removeGroups(Object.values(groups), this.#clock),
    };
  }

  #groups(name: string): Readonly<Record<Controller, string>> {
    const at = (controller: Controller): string => path.join(this.#root, controller, PARENT, name);
    return { memory: at("memory"), cpu: at("cpu"), cpuset: at("cpuset") };
  }

  /**
   * A v1 cpuset starts with no CPUs or memory nodes, and can only get those of its parent, so fill the parent first.
   */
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

/** Converts CPU shares (2 to 262,144) to a weight (1 to 10,000), as Docker and Kubernetes do. */
function weightOf(shares: number): number {
  const bounded = Math.min(262_144, Math.max(2, shares));
  return 1 + Math.floor(((bounded - 2) * 9_999) / 262_142);
}

async function hasOomKills(file: string): Promise<boolean> {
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
        // EBUSY: the kernel is still cleaning up the last process.
        if (code !== "EBUSY" || step === REMOVAL_RETRIES) throw error;
        await sleep(clock, 20);
      }
    }
  }
}

async function wrapErrors(make: () => Promise<Cgroup>): Promise<Cgroup> {
  try {
    return await make();
  } catch (error) {
    throw errors.cgroupFailed({ reason: errorMessage(error) }, error);
  }
}
