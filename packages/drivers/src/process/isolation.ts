import { existsSync } from "node:fs";
import * as path from "node:path";

import {
  findCgroupTree,
  findPrograms,
  findLimitedProgram,
  findUser,
  type CgroupTree,
  isExecutable,
  cgroupName,
  type Cgroup,
  type TaskUser,
  unhashedCgroupName,
} from "@steppe/linux";
import type { Clock, Logger } from "@steppe/shared";

import { DEFAULT_CAPABILITIES } from "../config/capabilities.js";
import { ConfigReader } from "../config/config-reader.js";
import type { ExecProcess, ExecRequest, TaskConfig, TaskHandle } from "../contract/driver.js";
import { errors } from "../contract/errors.js";
import { handOverNewVolumes } from "../contract/new-volumes.js";
import { isolationScript } from "./isolation-mounts.js";
import { canCloseDescriptors, splitLoaderVariables } from "./launch.js";
import { startExec } from "./process-exec.js";
import { ambientFlags, onlyCapabilities, userFlags } from "./setpriv-flags.js";
import { recoverSupervised, startSupervised, type SupervisedOptions } from "./supervised-task.js";
import { hasPipes } from "./supervisor.js";
import { assertAllowed, DEFAULT_USER, type UserRules } from "./user-rules.js";

/** The host paths that a task sees unless `chroot_env` is set. This is Nomad's list (drivers, "exec", chroot). */
const DEFAULT_CHROOT: Readonly<Record<string, string>> = Object.fromEntries(
  // prettier-ignore
  ["/bin", "/etc", "/lib", "/lib32", "/lib64", "/run/resolvconf", "/run/systemd/resolve", "/sbin", "/usr"].map((name) => [name, name]),
);
const PROGRAMS = ["unshare", "mount", "umount", "chroot", "setpriv", "setsid", "nsenter", "ln"] as const;
/**
 * The capabilities that non-root tasks may add if `allow_caps` is not set. A task sees the host's own files and
 * devices, so the rest of Docker's set would let it read and change root's files, create devices, and escape the
 * chroot.
 */
const ADDED_CAPABILITIES = ["audit_write", "kill", "net_bind_service", "setpcap"];
/** The capabilities needed to enter the chroot and then switch to the task's user. */
const NEEDED_CAPABILITIES = ["sys_chroot", "setuid", "setgid"];
/** The capabilities needed to enter the chroot after switching user, because its parent directories are private. */
const ROOT_CAPABILITIES = ["sys_chroot", "dac_read_search"];
const DEFAULT_PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

type Programs = Readonly<Record<(typeof PROGRAMS)[number], string>>;

export interface IsolationRules extends UserRules {
  readonly chrootEnv: Readonly<Record<string, string>> | undefined;
  /** The capabilities that jobs may have, or "all". Undefined if `allow_caps` is not set. */
  readonly capabilities: readonly string[] | undefined;
  /** `private` or `host`: the default for tasks that do not set it. */
  readonly pidMode?: string;
  readonly ipcMode?: string;
}

/**
 * Runs a task as its own user, in its own mount, PID and IPC namespaces, in a cgroup, and in a chroot that has only
 * some host directories, read-only. It uses util-linux and coreutils for all of this, and so needs no native code:
 *
 *     supervisor -> unshare -> sh (PID 1: joins the cgroup, mounts, waits) -> setsid, setpriv, chroot -> the task
 *
 * The mounts exist only in the namespace and disappear with it, so nothing has to be unmounted after a task, the agent
 * or the machine dies.
 */
export class Isolation {
  readonly #programs: Programs;
  readonly #tree: CgroupTree;
  readonly #rules: IsolationRules;
  readonly #clock: Clock;
  readonly #logger: Logger;

  private constructor(programs: Programs, tree: CgroupTree, rules: IsolationRules, clock: Clock, logger: Logger) {
    this.#programs = programs;
    this.#tree = tree;
    this.#rules = rules;
    this.#clock = clock;
    this.#logger = logger;
  }

  /** Returns the reason as a string if this machine cannot isolate tasks. */
  static async find(rules: IsolationRules, clock: Clock, logger: Logger): Promise<Isolation | string> {
    if (process.platform !== "linux") return "it needs Linux";
    if (process.getuid?.() !== 0) return "it needs an agent that runs as root";
    const programs = await findIsolationPrograms();
    if (typeof programs === "string") return programs;
    if (!(await canCloseDescriptors())) return "the program bash is not installed";
    const tree = await findCgroupTree(clock);
    if (typeof tree === "string") return tree;
    return new Isolation(programs, tree, rules, clock, logger);
  }

  /** `command`: the program and its arguments, as the task sees them. */
  async start(task: TaskConfig, command: readonly string[]): Promise<TaskHandle> {
    const reader = new ConfigReader(task.config);
    const user = await this.#user(task);
    const { env, entry } = await this.#entry(task, user);
    const program = await this.#findInside(command[0] ?? "", task);
    const { unshare, setsid } = this.#programs;
    const privatePid = modeOf(reader, "pid_mode", this.#rules.pidMode) === "private";
    const privateIpc = modeOf(reader, "ipc_mode", this.#rules.ipcMode) === "private";
    const pids = privatePid ? ["--pid", "--fork", "--kill-child=SIGKILL"] : [];
    const ipc = privateIpc ? ["--ipc"] : [];
    const hostPaths = this.#rules.chrootEnv ?? DEFAULT_CHROOT;
    await handOverNewVolumes(task.mounts, () => Promise.resolve(user));
    const scriptFor = await isolationScript({
      task,
      user,
      hostPaths,
      programs: this.#programs,
      privatePid,
      privateIpc,
    });
    const group = await this.#tree.create(groupName(task), task.resources);
    const namespaces = [unshare, "--mount", "--propagation", "slave", ...ipc, ...pids, "--"];
    return await startSupervised(
      {
        directory: task.stateDirectory,
        beforeLaunch: task.beforeLaunch,
        prefix: [...(task.network?.enter ?? []), ...namespaces, "/bin/sh", "-c", scriptFor(group), "steppe-isolation"],
        // The cgroup namespace makes the task's own cgroup appear as the root.
        command: [setsid, unshare, "--cgroup", "--", ...entry, program, ...command.slice(1)],
        env,
        workingDirectory: "/",
        logs: task.logs,
        cgroup: group,
        ids: undefined,
      },
      this.#supervised(task, group),
    );
  }

  async recover(task: TaskConfig): Promise<TaskHandle | undefined> {
    const current = this.#tree.open(groupName(task), task.resources);
    const earlier = unhashedCgroupName(task.allocationId, task.taskName);
    const isEarlier = !existsSync(current.directory) && !(await hasPipes(task.stateDirectory));
    const group = isEarlier ? this.#tree.open(earlier, task.resources) : current;
    const handle = await recoverSupervised(task.stateDirectory, this.#supervised(task, group));
    if (handle && !handle.hadExited) await group.adopt();
    return handle;
  }

  #supervised(task: TaskConfig, group: Cgroup): SupervisedOptions {
    return {
      clock: this.#clock,
      logger: this.#logger,
      exec: (request, pid) => this.#exec(task, group, request, pid),
      cgroup: group,
      dispose: () => group.remove(),
    };
  }

  async #user(task: TaskConfig): Promise<TaskUser> {
    const user = await findUser(task.user || DEFAULT_USER);
    await assertAllowed(user, this.#rules);
    return user;
  }

  /** The task's environment, and the command prefix that leads from the agent's privileges to the task's program. */
  async #entry(task: TaskConfig, user: TaskUser): Promise<{ env: Record<string, string>; entry: string[] }> {
    const defaults = { PATH: DEFAULT_PATH, USER: user.name, LOGNAME: user.name, HOME: user.home };
    const { env, loader } = splitLoaderVariables({ ...defaults, ...task.env });
    const entry = await this.#enter(task, new ConfigReader(task.config), user);
    if (loader.length > 0) entry.push(await this.#findInside("env", { ...task, env: {} }), ...loader);
    return { env, entry };
  }

  /**
   * Builds the command prefix that enters the chroot and drops the agent's privileges. A non-root user loses all
   * capabilities, so those that the job adds are passed as ambient capabilities. A second `setpriv` inside the chroot
   * then drops the ones that were needed to enter it.
   */
  async #enter(task: TaskConfig, reader: ConfigReader, { uid, gid, groups }: TaskUser): Promise<string[]> {
    const { setpriv, chroot } = this.#programs;
    const { kept, added } = this.#capabilities(reader, uid);
    const bounding = (needed: readonly string[]): string =>
      `--bounding-set=${onlyCapabilities([...kept, ...added, ...needed])}`;
    const root = task.directories.task;
    const directory = reader.string("work_dir");
    const change = directory === "" ? [] : ["/bin/sh", "-c", 'cd "$0" && exec "$@"', directory];
    if (added.length === 0 || uid === 0) {
      const privileges = ["--no-new-privs", "--inh-caps=-all", bounding(NEEDED_CAPABILITIES)];
      return [
        setpriv,
        ...privileges,
        chroot,
        `--userspec=${uid}:${gid}`,
        `--groups=${groups.join(",")}`,
        root,
        ...change,
      ];
    }
    const inside = await this.#findInside("setpriv", task);
    const outer = [
      setpriv,
      "--no-new-privs",
      bounding(ROOT_CAPABILITIES),
      ...userFlags({ uid, gid, groups }),
      ...ambientFlags([...added, ...ROOT_CAPABILITIES]),
    ];
    return [...outer, chroot, root, inside, ...ambientFlags(added), ...change];
  }

  /** The default capabilities that the task keeps, and those that it adds. @throws `notAllowed` */
  #capabilities(reader: ConfigReader, uid: number): { kept: string[]; added: string[] } {
    const plain = (name: string): string => name.toLowerCase().replace(/^cap_/, "");
    const { capabilities = uid === 0 ? DEFAULT_CAPABILITIES : ADDED_CAPABILITIES } = this.#rules;
    const allowed = capabilities.map(plain);
    const isAllowed = (name: string): boolean => allowed.includes("all") || allowed.includes(name);
    const added = reader.strings("cap_add").map(plain);
    const refused = added.filter((name) => !isAllowed(name));
    if (refused.length > 0)
      throw errors.notAllowed({ what: `capabilities ${refused.join(", ")}`, option: "allow_caps" });
    const dropped = reader.strings("cap_drop").map(plain);
    const kept = dropped.includes("all") ? [] : DEFAULT_CAPABILITIES.filter((name) => !dropped.includes(name));
    return { kept: kept.filter(isAllowed), added };
  }

  /** Resolves a program as the task will see it: in its own directories, then in the mounted host paths. */
  async #findInside(program: string, task: TaskConfig): Promise<string> {
    const searched = (task.env["PATH"] ?? DEFAULT_PATH).split(":").map((directory) => path.join(directory, program));
    const own = [path.join("/local", program), path.join("/", program)];
    const candidates = path.isAbsolute(program) ? [program] : program.includes("/") ? own : [...own, ...searched];
    const hostPaths = Object.entries(this.#rules.chrootEnv ?? DEFAULT_CHROOT);
    for (const candidate of candidates) {
      if (await isExecutable(path.join(task.directories.task, candidate))) return candidate;
      for (const [host, inside] of hostPaths)
        if (candidate.startsWith(`${inside}/`) && (await isExecutable(host + candidate.slice(inside.length))))
          return candidate;
    }
    throw errors.commandNotFound({ command: program, path: task.directories.task });
  }

  async #exec(task: TaskConfig, group: Cgroup, request: ExecRequest, pid: number): Promise<ExecProcess> {
    const { env, entry } = await this.#entry(task, await this.#user(task));
    // The mounts exist before the task's process does, but that process may not have called chroot yet. So enter the
    // chroot explicitly instead of copying the process's root.
    const into = [this.#programs.nsenter, `--target=${pid}`, "--mount", "--pid", "--ipc", "--net", "--cgroup"];
    return await startExec(request, {
      env,
      // `nsenter --cgroup` enters only the namespace, not the group with its limits. Tasks of earlier releases may
      // lack a controller.
      join: { files: group.joinFiles.filter((file) => existsSync(file)), required: true },
      workingDirectory: "/",
      user: undefined,
      prefix: [...into, ...entry],
    });
  }
}

/**
 * Reads `pid_mode` or `ipc_mode`. The node must allow `host`, because it exposes the command lines and environments of
 * other tasks. @throws `notAllowed`, `badConfig`
 */
function modeOf(reader: ConfigReader, field: string, byDefault = "private"): string {
  const mode = reader.string(field) || byDefault;
  if (!["private", "host"].includes(mode)) throw errors.badConfig({ field, expected: "private or host" });
  if (mode === "host" && byDefault !== "host")
    throw errors.notAllowed({ what: `tasks with ${field} "host"`, option: `default_${field}` });
  return mode;
}

/** Returns a message if a program is missing or lacks the options that isolation needs. */
export async function findIsolationPrograms(): Promise<Programs | string> {
  const programs = await findPrograms(PROGRAMS);
  if (typeof programs === "string") return programs;
  const { unshare, setpriv, chroot, nsenter } = programs;
  const reduced = await findLimitedProgram([unshare, setpriv, chroot, nsenter]);
  if (reduced === undefined) return programs;
  return `${reduced} has too few options (BusyBox's has): install the packages util-linux and coreutils`;
}

const groupName = (task: TaskConfig): string => cgroupName(task.allocationId, task.taskName);
