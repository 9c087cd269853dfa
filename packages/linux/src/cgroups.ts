import { createHash } from "node:crypto";
import { accessSync, existsSync } from "node:fs";
import { constants, mkdir, readdir, readFile, rmdir, writeFile } from "node:fs/promises";
import * as path from "node:path";

import { type Clock, errorMessage, Mutex, sleep, systemClock } from "@steppe/shared";

import { type CgroupUsage, usageInV1, usageInV2 } from "./cgroup-usage.js";
import { errors } from "./errors.js";
import { readKernelFile, setKernelFile } from "./kernel-file.js";
import { limitProcesses } from "./process-limits.js";
import { trySignal } from "./signals.js";

export const ROOT = "/sys/fs/cgroup";
export const PARENT = "steppe";
const SUPERVISORS = `${PARENT}-supervisors`;
/** The cgroup into which the processes of a container's root cgroup are moved. Docker in Docker uses the same name. */
const LEAF = "init";
const REMOVAL_RETRIES = 50;
const VACATE_ROUNDS = 5;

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
  /** The directory whose `cgroup.procs` lists all of its processes. */
  readonly directory: string;
  /** Its directories on the host, keyed by their path below /sys/fs/cgroup inside an isolated task. */
  readonly directories: Readonly<Record<string, string>>;
  /** A process joins by writing "0" to each of these. */
  readonly joinFiles: readonly string[];
  /** Gives a running task the controllers and limits that the release which started it did not use. Never rejects. */
  adopt(): Promise<void>;
  /** Whether the OOM killer has killed one of its processes. */
  oomKilled(): Promise<boolean>;
  usage(): Promise<CgroupUsage>;
  /** Kills the processes that are left in it, and removes it. Succeeds if it does not exist. */
  remove(): Promise<void>;
}

/** A cgroup that keeps a task's processes together and apart from the agent's priority. It does not limit memory. */
export interface TrackingCgroup extends Cgroup {
  create(): Promise<void>;
}

/** The machine's cgroup hierarchy, version 1 or 2 (kernel.org, "Control Group v2"). */
export interface CgroupTree {
  /** Creates a cgroup with these limits. @throws `cgroupFailed` */
  create(name: string, limits: TaskLimits): Promise<Cgroup>;
  /** Opens a cgroup that an earlier agent created. */
  open(name: string, limits: TaskLimits): Cgroup;
}

/** Finds a writable hierarchy with the cpu and memory controllers. Returns the reason as a string if there is none. */
export async function findCgroupTree(clock: Clock, root = ROOT): Promise<CgroupTree | string> {
  const unified = (await readFile(path.join(root, "cgroup.controllers"), "utf8").catch(() => undefined))?.split(/\s+/);
  if (unified !== undefined) {
    const missing = ["cpu", "memory"].filter((controller) => !unified.includes(controller));
    if (missing.length > 0) return `the kernel has no cgroup controllers ${missing.join(", ")}`;
    if (!isWritable(root)) return `${root} cannot be written`;
    try {
      await vacateContainerRoot(root);
      await writeFile(path.join(root, "cgroup.subtree_control"), "+cpu +memory");
    } catch (error) {
      return `the cgroup controllers cpu and memory cannot be enabled in ${root}: ${errorMessage(error)}`;
    }
    return new CgroupV2Tree(root, clock);
  }
  for (const controller of ["memory", "cpu"])
    if (!isWritable(path.join(root, controller))) return `no cgroup hierarchy for ${controller} can be written`;
  const further: Controller[] = [];
  for (const controller of ["cpuacct", "cpuset"] as const)
    if (await canHoldTasks(root, controller)) further.push(controller);
  const hidden: Controller[] = [];
  for (const controller of ["pids", "blkio", "freezer"] as const)
    if (await canHoldTasks(root, controller)) hidden.push(controller);
  return new CgroupV1Tree(root, clock, further, hidden);
}

/** Enables those of these v2 controllers for the cgroup's children that the cgroup has itself. */
async function enableControllers(group: string, controllers: readonly string[]): Promise<void> {
  const file = path.join(group, "cgroup.subtree_control");
  const enabled = readKernelFile(file)?.split(/\s/) ?? [];
  for (const controller of controllers)
    if (!enabled.includes(controller)) await writeFile(file, `+${controller}`).catch(() => undefined);
}

/** Moves the processes of a v1 cgroup into cgroups of other hierarchies. One that has exited meanwhile is skipped. */
async function copyMembers(from: string, groups: readonly string[]): Promise<void> {
  for (const group of groups) {
    const members = new Set(processesOf(group));
    for (const pid of processesOf(from))
      if (!members.has(pid)) await writeFile(path.join(group, "cgroup.procs"), `${pid}`).catch(() => undefined);
  }
}

/** Whether every task can join this v1 hierarchy. Another program's exclusive cpuset, for one, prevents that. */
async function canHoldTasks(root: string, controller: Controller): Promise<boolean> {
  const hierarchy = path.join(root, controller);
  if (!isWritable(hierarchy)) return false;
  try {
    if (controller === "cpuset") await inheritCpuset(path.join(hierarchy, PARENT));
    return true;
  } catch {
    return false;
  }
}

/** A v1 cpuset starts with no CPUs or memory nodes, and can only get those of its parent. */
async function inheritCpuset(group: string): Promise<void> {
  await mkdir(group, { recursive: true });
  for (const file of ["cpuset.cpus", "cpuset.mems"])
    await writeFile(path.join(group, file), await readFile(path.join(path.dirname(group), file)));
}

/**
 * A v2 cgroup that has processes cannot enable controllers for its children, unless it is the machine's root. The root
 * that a container sees is an ordinary cgroup, recognized by its `cgroup.type`, so its processes move to a child.
 */
async function vacateContainerRoot(root: string): Promise<void> {
  if (await isMachineRoot(root)) return;
  // A process can fork between the listing and its move, so list again.
  for (let round = 0; round < VACATE_ROUNDS; round++) {
    const pids = processesOf(root);
    if (pids.length === 0) return;
    await mkdir(path.join(root, LEAF), { recursive: true });
    // A process may have exited meanwhile. One that stays makes the caller's next step fail.
    for (const pid of pids) await writeFile(path.join(root, LEAF, "cgroup.procs"), `${pid}`).catch(() => undefined);
  }
}

const isMachineRoot = async (root: string): Promise<boolean> =>
  (await readFile(path.join(root, "cgroup.type")).catch(() => undefined)) === undefined;

/** A name for a task's cgroup. Tasks whose names differ only in characters that it cannot have get different ones. */
export function cgroupName(allocationId: string, task: string): string {
  const plain = plainName(task).slice(0, 180);
  const hash = plain === task ? "" : `.${createHash("sha256").update(task).digest("hex").slice(0, 8)}`;
  return `${allocationId}.${plain}${hash}`;
}

/** The name that earlier releases gave to a task's cgroup. Tasks that they started still have it. */
export const unhashedCgroupName = (allocationId: string, task: string): string => `${allocationId}.${plainName(task)}`;

const plainName = (task: string): string => task.replace(/[^A-Za-z0-9_.-]/g, "_");

/**
 * Finds the place for a tracking cgroup, without creating it: below the root of the hierarchy, or else below the
 * agent's own cgroup, if systemd has delegated that. Version 1 tracks in the freezer's hierarchy, which limits nothing.
 */
export async function findTrackingCgroup(
  name: string,
  { cpuShares }: TaskLimits,
  root = ROOT,
): Promise<TrackingCgroup | undefined> {
  const isUnified = existsSync(path.join(root, "cgroup.controllers"));
  let base = isUnified ? root : path.join(root, "freezer");
  if (!isWritable(base)) {
    const memberships = await readFile("/proc/self/cgroup", "utf8").catch(() => "");
    base = path.join(base, (isUnified ? /^0::(.*)$/m : /^\d+:freezer:(.*)$/m).exec(memberships)?.[1] ?? "");
    if (!isWritable(base)) return undefined;
  }
  const directory = path.join(base, PARENT, name);
  const groupIn = (controller: string): string | undefined => {
    if (isUnified) return directory;
    return isWritable(path.join(root, controller)) ? path.join(root, controller, PARENT, name) : undefined;
  };
  const [cpu, pids, blkio] = ["cpu", "pids", "blkio"].map(groupIn);
  const groups = [...new Set([directory, cpu, pids, blkio])].filter((group) => group !== undefined);
  const create = async (): Promise<void> => {
    for (const group of groups) if (!existsSync(group)) await mkdir(group, { recursive: true });
    // A cgroup with processes of its own would become threaded, and no task could join its children.
    const canEnable = isUnified && base === root && (await isMachineRoot(root));
    if (canEnable) await enableControllers(root, ["cpu", "memory", "pids"]);
    if (isUnified) await enableControllers(path.dirname(directory), ["cpu", "memory", "pids"]);
    // The default weight would starve the isolated tasks.
    const [file, weight] = isUnified ? ["cpu.weight", weightOf(cpuShares)] : ["cpu.shares", Math.max(2, cpuShares)];
    if (cpu) await setKernelFile(path.join(cpu, file), weight);
    if (pids) await limitProcesses(pids, root);
  };
  return {
    directory,
    directories: {},
    // The process that joins has one thread. In version 1, moving a thread avoids a lock that takes milliseconds.
    joinFiles: groups.map((group) => path.join(group, isUnified ? "cgroup.procs" : "tasks")),
    // The freezer of version 1 has none of these files.
    oomKilled: () => hasOomKills(path.join(directory, "memory.events")),
    usage: async () => {
      // A task also runs if it could not join.
      if (processesOf(directory).length === 0) return { cpu: undefined, memory: undefined };
      const { cpu, memory } = await usageInV2(directory);
      // Without a limit the cache can fill the machine, so the total says nothing about what the task needs.
      return { cpu, memory: memory && { ...memory, usageBytes: 0, maxUsageBytes: 0 } };
    },
    remove: () => removeGroups(groups, systemClock),
    create,
    adopt: async () => {
      const { length } = processesOf(directory);
      // These are the results of the last steps below.
      const isLimited = pids !== undefined && Number(readKernelFile(path.join(pids, "pids.max"))) > 0;
      if (length === 0 || (isLimited && processesOf(groups.at(-1) ?? directory).length === length)) return;
      await create().catch(() => undefined);
      await copyMembers(directory, groups.slice(1));
    },
  };
}

/**
 * The `joinFiles` for the supervisor of a task with this cgroup. In the agent's service it would copy logs with the
 * agent's priority, and systemd would report it as left over at each restart. Among the tasks, it could not clean up
 * once they have used up their processes. Empty with version 1, and where the tasks themselves stay in the service.
 */
export async function supervisorJoinFiles(task: Cgroup | undefined): Promise<string[]> {
  if (!task || path.dirname(task.directory) !== path.join(ROOT, PARENT)) return [];
  const group = path.join(ROOT, SUPERVISORS);
  await mkdir(group).catch(() => undefined);
  return [path.join(group, "cgroup.procs")];
}

/** Moves a process out of its service of systemd, if any, so that no `KillMode` ends it. Never rejects. */
export async function leaveService(pid: number): Promise<void> {
  if (!/\.service$/m.test(readKernelFile(`/proc/${pid}/cgroup`) ?? "")) return;
  // With version 1, systemd tracks its services in the latter two.
  for (const hierarchy of [ROOT, path.join(ROOT, "unified"), path.join(ROOT, "systemd")].filter(isWritable)) {
    const group = path.join(hierarchy, SUPERVISORS);
    await mkdir(group).catch(() => undefined);
    await writeFile(path.join(group, "cgroup.procs"), `${pid}`).catch(() => undefined);
  }
}

/** The file lists a process of another PID namespace as 0. */
function processesOf(group: string): number[] {
  const text = readKernelFile(path.join(group, "cgroup.procs")) ?? "";
  return text
    .split("\n")
    .map(Number)
    .filter((pid) => pid > 0);
}

function isWritable(directory: string): boolean {
  try {
    accessSync(path.join(directory, "cgroup.procs"), constants.W_OK);
    return true;
  } catch {
    return false;
  }
}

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
      const created = this.open(name, limits);
      await created.adopt();
      return created;
    });
  }

  open(name: string, limits: TaskLimits): Cgroup {
    const protect = async (): Promise<void> => {
      if (hardMB(limits) > limits.memoryMB) await protectChildren(path.join(this.#root, PARENT));
    };
    const group = path.join(this.#root, PARENT, name);
    return {
      directory: group,
      directories: { "": group },
      joinFiles: [path.join(group, "cgroup.procs")],
      adopt: () => this.#limitProcesses(group).then(protect),
      usage: () => usageInV2(group),
      oomKilled: () => hasOomKills(path.join(group, "memory.events")),
      remove: () => removeGroups([group], this.#clock).then(protect),
    };
  }

  async #limitProcesses(group: string): Promise<void> {
    for (const ancestor of [this.#root, path.dirname(group)]) await enableControllers(ancestor, ["pids"]);
    await limitProcesses(group, this.#root);
  }
}

const protectionUpdates = new Mutex();

/** A cgroup's `memory.low` counts only as far as that of its parent covers it. Never rejects. */
function protectChildren(parent: string): Promise<void> {
  const update = async (): Promise<void> => {
    let bytes = 0;
    for (const child of await readdir(parent, { withFileTypes: true }))
      if (child.isDirectory())
        bytes += Number(await readFile(path.join(parent, child.name, "memory.low"), "utf8").catch(() => "")) || 0;
    await writeFile(path.join(parent, "memory.low"), String(bytes));
  };
  return protectionUpdates.run(update).catch(() => undefined);
}

/** Version 1: a hierarchy for each controller. */
class CgroupV1Tree implements CgroupTree {
  readonly #root: string;
  readonly #clock: Clock;
  /** Tasks join these although they set no limit, because Java ignores its memory limit unless it finds them. */
  readonly #further: readonly Controller[];
  /** Tasks join these to leave the agent's cgroups and to be paused, and do not see them. */
  readonly #hidden: readonly Controller[];

  constructor(root: string, clock: Clock, further: readonly Controller[], hidden: readonly Controller[]) {
    this.#root = root;
    this.#clock = clock;
    this.#further = further;
    this.#hidden = hidden;
  }

  async create(name: string, limits: TaskLimits): Promise<Cgroup> {
    const { memory, cpu, cpuset } = this.#groups(name);
    const created = this.open(name, limits);
    return await wrapErrors(async () => {
      for (const group of Object.values(created.directories)) await mkdir(group, { recursive: true });
      await writeFile(path.join(cpu, "cpu.shares"), String(Math.max(2, limits.cpuShares)));
      const limitMB = hardMB(limits);
      if (limitMB > 0) {
        await writeFile(path.join(memory, "memory.limit_in_bytes"), megabytes(limitMB));
        if (limitMB > limits.memoryMB)
          await writeFile(path.join(memory, "memory.soft_limit_in_bytes"), megabytes(limits.memoryMB));
        // Not every kernel accounts for swap.
        await writeFile(path.join(memory, "memory.memsw.limit_in_bytes"), megabytes(limitMB)).catch(() => undefined);
      }
      if ("cpuset" in created.directories) await this.#pin(cpuset, limits.cores);
      await this.#createHidden(name);
      return created;
    });
  }

  open(name: string, limits: TaskLimits): Cgroup {
    const needed: Controller[] = limits.cores.length > 0 ? ["memory", "cpu", "cpuset"] : ["memory", "cpu"];
    const controllers = [...new Set([...needed, ...this.#further])];
    const groups = this.#groups(name);
    return {
      directory: groups.memory,
      directories: Object.fromEntries(controllers.map((controller) => [controller, groups[controller]])),
      joinFiles: [...controllers, ...this.#hidden].map((controller) => path.join(groups[controller], "cgroup.procs")),
      adopt: async () => {
        await copyMembers(groups.memory, await this.#createHidden(name).catch(() => []));
      },
      oomKilled: () => hasOomKills(path.join(groups.memory, "memory.oom_control")),
      usage: () => usageInV1(groups),
      remove: () => removeGroups(Object.values(groups), this.#clock),
    };
  }

  #groups(name: string): Readonly<Record<Controller, string>> {
    const at = (controller: Controller): string => path.join(this.#root, controller, PARENT, name);
    return {
      memory: at("memory"),
      cpu: at("cpu"),
      cpuacct: at("cpuacct"),
      cpuset: at("cpuset"),
      pids: at("pids"),
      blkio: at("blkio"),
      freezer: at("freezer"),
    };
  }

  async #createHidden(name: string): Promise<string[]> {
    const all = this.#groups(name);
    const groups = this.#hidden.map((controller) => all[controller]);
    for (const group of groups) await mkdir(group, { recursive: true });
    await limitProcesses(all.pids, this.#root);
    return groups;
  }

  /** Without `cores` the group gets all of them. */
  async #pin(group: string, cores: readonly number[]): Promise<void> {
    await inheritCpuset(path.dirname(group));
    await inheritCpuset(group);
    if (cores.length > 0) await writeFile(path.join(group, "cpuset.cpus"), cores.join(","));
  }
}

type Controller = "memory" | "cpu" | "cpuacct" | "cpuset" | "pids" | "blkio" | "freezer";

/** Converts CPU shares (2 to 262,144) to a weight (1 to 10,000), in proportion. */
export function weightOf(shares: number): number {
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
        // EBUSY: it has processes or child groups, or the kernel is still cleaning up the last process.
        if (code !== "EBUSY" || step === REMOVAL_RETRIES) throw error;
        await emptyGroup(group, clock);
        await sleep(clock, 20);
      }
    }
  }
}

async function emptyGroup(group: string, clock: Clock): Promise<void> {
  for (const pid of processesOf(group)) trySignal(pid, "SIGKILL");
  const children = (await readdir(group, { withFileTypes: true })).filter((entry) => entry.isDirectory());
  await removeGroups(
    children.map(({ name }) => path.join(group, name)),
    clock,
  );
}

async function wrapErrors(make: () => Promise<Cgroup>): Promise<Cgroup> {
  try {
    return await make();
  } catch (error) {
    throw errors.cgroupFailed({ reason: errorMessage(error) }, error);
  }
}
