import { chmod, chown, lstat, mkdir, readlink, realpath, symlink, writeFile } from "node:fs/promises";
import * as path from "node:path";

import {
  findCgroupTree,
  findPrograms,
  findLimitedProgram,
  findUser,
  type CgroupTree,
  isExecutable,
  quoted,
  type Cgroup,
  type TaskUser,
} from "@steppe/linux";
import type { Clock, Logger } from "@steppe/shared";

import { DEFAULT_CAPABILITIES } from "../config/capabilities.js";
import { ConfigReader } from "../config/config-reader.js";
import type { ExecProcess, ExecRequest, TaskConfig, TaskHandle } from "../contract/driver.js";
import { errors } from "../contract/errors.js";
import { startExec } from "./process-exec.js";
import { recoverSupervised, startSupervised, type SupervisedOptions } from "./supervised-task.js";
import { assertAllowed, type UserRules } from "./user-rules.js";

/** The host paths that a task sees unless `chroot_env` is set. This is Nomad's list (drivers, "exec", chroot). */
const DEFAULT_CHROOT: Readonly<Record<string, string>> = Object.fromEntries(
  // prettier-ignore
  ["/bin", "/etc", "/lib", "/lib32", "/lib64", "/run/resolvconf", "/run/systemd/resolve", "/sbin", "/usr"].map((name) => [name, name]),
);
const PROGRAMS = ["unshare", "mount", "chroot", "setpriv", "setsid", "nsenter", "ln"] as const;
const DEVICES = ["null", "zero", "full", "random", "urandom", "tty"];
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
const DEFAULT_USER = "nobody";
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
    const tree = await findCgroupTree(clock);
    if (typeof tree === "string") return tree;
    return new Isolation(programs, tree, rules, clock, logger);
  }

  /** `command`: the program and its arguments, as the task sees them. */
  async start(task: TaskConfig, command: readonly string[]): Promise<TaskHandle> {
    const reader = new ConfigReader(task.config);
    const user = await this.#user(task);
    const entry = await this.#enter(task, reader, user);
    const program = await this.#findInside(command[0] ?? "", task);
    const mounts = await this.#mountPoints(task, user);
    const group = await this.#tree.create(groupName(task), task.resources);
    const { unshare, setsid } = this.#programs;
    const privatePid = modeOf(reader, "pid_mode", this.#rules.pidMode) === "private";
    const privateIpc = modeOf(reader, "ipc_mode", this.#rules.ipcMode) === "private";
    const pids = privatePid ? ["--pid", "--fork", "--kill-child=SIGKILL"] : [];
    const ipc = privateIpc ? ["--ipc"] : [];
    const script = this.#script(task, group, mounts, { privatePid, privateIpc });
    const propagation = propagatesFromHost(task) ? "slave" : "private";
    const prefix = [unshare, "--mount", "--propagation", propagation, ...ipc, ...pids, "--", "/bin/sh", "-c", script];
    return await startSupervised(
      {
        directory: task.stateDirectory,
        enter: task.network?.enter ?? [],
        prefix: [...prefix, "steppe-isolation"],
        // The cgroup namespace makes the task's own cgroup appear as the root.
        command: [setsid, unshare, "--cgroup", "--", ...entry, program, ...command.slice(1)],
        env: { PATH: DEFAULT_PATH, ...task.env },
        workingDirectory: "/",
        stdoutPath: task.logs?.stdoutPath,
        stderrPath: task.logs?.stderrPath,
        user: undefined,
      },
      this.#supervised(task, group),
    );
  }

  recover(task: TaskConfig): Promise<TaskHandle | undefined> {
    return recoverSupervised(task.stateDirectory, this.#supervised(task, this.#tree.open(groupName(task))));
  }

  #supervised(task: TaskConfig, group: Cgroup): SupervisedOptions {
    return {
      clock: this.#clock,
      logger: this.#logger,
      exec: (request, pid) => this.#exec(task, request, pid),
      oomKilled: () => group.oomKilled(),
      dispose: () => group.remove(),
    };
  }

  async #user(task: TaskConfig): Promise<TaskUser> {
    const user = await findUser(task.user || DEFAULT_USER);
    await assertAllowed(user, this.#rules);
    return user;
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
      `--bounding-set=-all,${capabilityList([...kept, ...added, ...needed])}`;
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
    const switchUser = [`--reuid=${uid}`, `--regid=${gid}`, `--groups=${groups.join(",")}`];
    const ambient = (names: readonly string[]): string[] =>
      ["--inh-caps", "--ambient-caps"].map((option) => `${option}=-all,${capabilityList(names)}`);
    const inside = await this.#findInside("setpriv", task);
    const outer = [
      setpriv,
      "--no-new-privs",
      bounding(ROOT_CAPABILITIES),
      ...switchUser,
      ...ambient([...added, ...ROOT_CAPABILITIES]),
    ];
    return [...outer, chroot, root, inside, ...ambient(added), ...change];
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

  /**
   * Creates the mount points and returns the mounts. The root directory is not writable by the task, which could
   * otherwise replace mount points with symlinks.
   */
  async #mountPoints(task: TaskConfig, { uid, gid }: TaskUser): Promise<Mount[]> {
    const { task: root, secrets, shared } = task.directories;
    await chmod(root, 0o755);
    await chown(secrets, uid, gid);
    await chmod(secrets, 0o700);
    const mounts: Mount[] = [];
    for (const [host, inside] of Object.entries(this.#rules.chrootEnv ?? DEFAULT_CHROOT)) {
      const found = await lstat(host).catch(() => undefined);
      if (found?.isSymbolicLink()) await symlink(await readlink(host), path.join(root, inside)).catch(ignoreExisting);
      else if (found?.isDirectory()) mounts.push({ from: host, to: await mountPoint(root, inside), readOnly: true });
    }
    for (const name of ["/proc", "/dev", "/sys"]) await mountPoint(root, name);
    mounts.push({ from: shared, to: await mountPoint(root, "/alloc"), readOnly: false });
    for (const { hostPath, taskPath, readOnly, propagation } of task.mounts)
      mounts.push({
        from: hostPath,
        to: await mountPoint(root, taskPath),
        readOnly,
        propagates: propagation !== undefined,
      });
    if (task.network)
      mounts.push({ from: task.network.resolverFile, to: await resolverMountPoint(root), readOnly: true });
    else mounts.push(...(await resolverTargetMounts(root, mounts)));
    return mounts;
  }

  /** The shell script of the namespace's first process. Its error messages go to the task's stderr. */
  #script(task: TaskConfig, group: Cgroup, mounts: readonly Mount[], own: PrivateNamespaces): string {
    const root = task.directories.task;
    const table = quoted(path.join(task.stateDirectory, "mounts"));
    const rows = [
      ...mounts.map(bindRow),
      ...deviceRows(path.join(root, "dev"), own.privateIpc),
      ...systemRows(path.join(root, "sys"), group),
      // /proc is mounted only inside the chroot, so this shell still reads the host's.
      own.privatePid
        ? row("proc", path.join(root, "proc"), "proc", "nosuid,nodev,noexec")
        : bindRow({ from: "/proc", to: path.join(root, "proc"), readOnly: false }),
    ];
    const lines = [
      "set -e",
      ...group.joinFiles.map((file) => `echo 0 >${quoted(file)}`),
      ...this.#devices(path.join(root, "dev")),
      // One `mount` process makes all mounts, because a node can start hundreds of tasks at once.
      `printf '%s\\n' ${quoted(rows.join("\n"))} >${table}`,
      `${this.#programs.mount} --all --fstab ${table}`,
      ...(propagatesFromHost(task) ? mounts.filter(({ propagates }) => !propagates) : []).map(
        ({ to }) => `${this.#programs.mount} --make-private ${quoted(to)}`,
      ),
      "set +e",
      '"$@"',
      "exit $?",
    ];
    return lines.join("\n");
  }

  /** The script lines that create /dev, including /dev/mqueue (mq_overview(7)). */
  #devices(dev: string): string[] {
    const { mount, ln } = this.#programs;
    const at = (name: string): string => quoted(path.join(dev, name));
    return [
      `${mount} -t tmpfs -o mode=755,size=1m tmpfs ${quoted(dev)}`,
      ...DEVICES.map((name) => `: >${at(name)}`),
      `${ln} -s /proc/self/fd pts/ptmx ${quoted(dev)}`,
      ...["stdin", "stdout", "stderr"].map((name, i) => `${ln} -s /proc/self/fd/${i} ${at(name)}`),
      // Not every kernel has message queues.
      `${mount} -t mqueue -o X-mount.mkdir,nosuid,nodev,noexec mqueue ${at("mqueue")} 2>/dev/null || :`,
    ];
  }

  async #exec(task: TaskConfig, request: ExecRequest, pid: number): Promise<ExecProcess> {
    const entry = await this.#enter(task, new ConfigReader(task.config), await this.#user(task));
    // The mounts exist before the task's process does, but that process may not have called chroot yet. So enter the
    // chroot explicitly instead of copying the process's root.
    const into = [this.#programs.nsenter, `--target=${pid}`, "--mount", "--pid", "--ipc", "--net", "--cgroup"];
    return await startExec(request, {
      env: { PATH: DEFAULT_PATH, ...task.env },
      workingDirectory: "/",
      user: undefined,
      prefix: [...into, ...entry],
    });
  }
}

interface PrivateNamespaces {
  readonly privatePid: boolean;
  readonly privateIpc: boolean;
}

/** The GID of the `tty` group on every distribution. */
const TERMINAL_GROUP = 5;

const capabilityList = (names: readonly string[]): string => [...new Set(names)].map((name) => `+${name}`).join(",");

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

interface Mount {
  readonly from: string;
  readonly to: string;
  readonly readOnly: boolean;
  /** Mounts that the host makes below this path later propagate into the task. */
  readonly propagates?: boolean;
}

/** If so, the task's mount namespace is a slave of the host's, and its other mounts are made private one by one. */
const propagatesFromHost = ({ mounts }: TaskConfig): boolean =>
  mounts.some(({ propagation }) => propagation !== undefined);

/** Formats a row of fstab(5) that creates its mount point if it is missing. */
function row(from: string, to: string, type: string, options: string): string {
  const escaped = [from, to].map((name) =>
    name.replace(/[\s\\#]/g, (sign) => `\\${sign.charCodeAt(0).toString(8).padStart(3, "0")}`),
  );
  return `${escaped.join(" ")} ${type} X-mount.mkdir,${options} 0 0`;
}

const bindRow = ({ from, to, readOnly }: Mount): string => row(from, to, "none", readOnly ? "bind,ro" : "bind");

/** The fstab rows for devices, terminals and shared memory (pts(4), shm_overview(7)). */
function deviceRows(dev: string, privateIpc: boolean): string[] {
  const shm = path.join(dev, "shm");
  const terminals = `newinstance,ptmxmode=0666,mode=0620,gid=${TERMINAL_GROUP}`;
  return [
    ...DEVICES.map((name) => bindRow({ from: `/dev/${name}`, to: path.join(dev, name), readOnly: false })),
    row("devpts", path.join(dev, "pts"), "devpts", terminals),
    // Data in this tmpfs counts against the task's memory limit.
    privateIpc
      ? row("shm", shm, "tmpfs", "mode=1777,nosuid,nodev,noexec")
      : bindRow({ from: "/dev/shm", to: shm, readOnly: false }),
  ];
}

/**
 * The fstab rows for /sys, as seen from the task's network, and for its cgroup, from which programs read their limits.
 */
function systemRows(sys: string, group: Cgroup): string[] {
  const cgroup = path.join(sys, "fs/cgroup");
  const cgroupMounts = Object.entries(group.directories).map(([name, from]) => ({ from, to: path.join(cgroup, name) }));
  const isSplit = cgroupMounts.some(({ to }) => to !== cgroup);
  return [
    row("sysfs", sys, "sysfs", "ro,nosuid,nodev,noexec"),
    ...(isSplit ? [row("tmpfs", cgroup, "tmpfs", "mode=755,size=1m")] : []),
    ...cgroupMounts.map((mount) => bindRow({ ...mount, readOnly: true })),
  ];
}

/** Creates a directory below the root, one component at a time, so that a symlink left by the task is not followed. */
async function mountPoint(root: string, inside: string): Promise<string> {
  let current = root;
  for (const part of path.normalize(`/${inside}`).split("/").filter(Boolean)) {
    current = path.join(current, part);
    await mkdir(current, { mode: 0o755 }).catch(ignoreExisting);
    if (!(await lstat(current)).isDirectory()) throw errors.mountPointUnsafe({ path: inside, found: current });
  }
  return current;
}

/** Creates the mount point for resolv.conf. On many hosts /etc/resolv.conf is a symlink, so its target is used. */
async function resolverMountPoint(root: string): Promise<string> {
  const target = path.resolve("/etc", await readlink("/etc/resolv.conf").catch(() => "resolv.conf"));
  const file = path.join(await mountPoint(root, path.dirname(target)), path.basename(target));
  await writeFile(file, "", { flag: "wx" }).catch(ignoreExisting);
  return file;
}

/** If /etc/resolv.conf is a symlink to a file outside the mounted paths, mounts that file too. */
async function resolverTargetMounts(root: string, mounts: readonly Mount[]): Promise<Mount[]> {
  const from = await realpath("/etc/resolv.conf").catch(() => undefined);
  if (from === undefined || from === "/etc/resolv.conf" || mounts.some((mount) => from.startsWith(`${mount.from}/`)))
    return [];
  return [{ from, to: await resolverMountPoint(root), readOnly: true }];
}

function ignoreExisting(error: NodeJS.ErrnoException): void {
  if (error.code !== "EEXIST") throw error;
}

const groupName = (task: TaskConfig): string =>
  `${task.allocationId}.${task.taskName.replace(/[^A-Za-z0-9_.-]/g, "_")}`;
