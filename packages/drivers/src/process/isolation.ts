import { chmod, chown, lstat, mkdir, readlink, realpath, symlink, writeFile } from "node:fs/promises";
import * as path from "node:path";

import {
  findGroupTree,
  findPrograms,
  findReduced,
  findUser,
  type GroupTree,
  isExecutable,
  quoted,
  type TaskGroup,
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

/** What of the machine a task sees, unless the agent's `chroot_env` says otherwise: Nomad's list (drivers, "exec", chroot). */
const DEFAULT_CHROOT: Readonly<Record<string, string>> = Object.fromEntries(
  // prettier-ignore
  ["/bin", "/etc", "/lib", "/lib32", "/lib64", "/run/resolvconf", "/run/systemd/resolve", "/sbin", "/usr"].map((name) => [name, name]),
);
const PROGRAMS = ["unshare", "mount", "chroot", "setpriv", "setsid", "nsenter", "ln"] as const;
const DEVICES = ["null", "zero", "full", "random", "urandom", "tty"];
/**
 * What tasks may add as long as the node's `allow_caps` says nothing. A task sees the machine's own files and devices, so that the others of
 * Docker's set would give its user what is root's: to read and to change them, to make devices, and to leave its root directory.
 */
const ADDED_CAPABILITIES = ["audit_write", "kill", "net_bind_service", "setpcap"];
/** What it takes to enter the task's root as its user. */
const NEEDED_CAPABILITIES = ["sys_chroot", "setuid", "setgid"];
/** The same for who is his user already: the directories above are not for everybody. */
const ROOT_CAPABILITIES = ["sys_chroot", "dac_read_search"];
const DEFAULT_USER = "nobody";
const DEFAULT_PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

type Programs = Readonly<Record<(typeof PROGRAMS)[number], string>>;

export interface IsolationRules extends UserRules {
  readonly chrootEnv: Readonly<Record<string, string>> | undefined;
  /** Capabilities that jobs may have; "all" for any. Undefined where the operator has not said. */
  readonly capabilities: readonly string[] | undefined;
  /** `private` or `host`, for tasks that do not say. */
  readonly pidMode?: string;
  readonly ipcMode?: string;
}

/**
 * Runs a task as a user of its own, with namespaces of its own for mounts, processes and inter-process communication, in a root directory that
 * shows only a part of the machine, read-only, and in a control group. All of it is made by util-linux and coreutils, so that it needs no native
 * code:
 *
 *     supervisor -> unshare -> sh (process 1 of the namespace: joins the group, mounts, waits) -> the task, by setsid, setpriv and chroot
 *
 * The mounts are in the namespace alone and vanish with it: nothing is left to be unmounted when a task, the agent or the machine dies.
 */
export class Isolation {
  readonly #programs: Programs;
  readonly #tree: GroupTree;
  readonly #rules: IsolationRules;
  readonly #clock: Clock;
  readonly #logger: Logger;

  private constructor(programs: Programs, tree: GroupTree, rules: IsolationRules, clock: Clock, logger: Logger) {
    this.#programs = programs;
    this.#tree = tree;
    this.#rules = rules;
    this.#clock = clock;
    this.#logger = logger;
  }

  /** A text says what this machine lacks. */
  static async find(rules: IsolationRules, clock: Clock, logger: Logger): Promise<Isolation | string> {
    if (process.platform !== "linux") return "it needs Linux";
    if (process.getuid?.() !== 0) return "it needs an agent that runs as root";
    const programs = await findIsolationPrograms();
    if (typeof programs === "string") return programs;
    const tree = await findGroupTree(clock);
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
    const ownProcesses = modeOf(reader, "pid_mode", this.#rules.pidMode) === "private";
    const ownMemory = modeOf(reader, "ipc_mode", this.#rules.ipcMode) === "private";
    const pids = ownProcesses ? ["--pid", "--fork", "--kill-child=SIGKILL"] : [];
    const ipc = ownMemory ? ["--ipc"] : [];
    const script = this.#script(task, group, mounts, { ownProcesses, ownMemory });
    const propagation = followsHost(task) ? "slave" : "private";
    const prefix = [unshare, "--mount", "--propagation", propagation, ...ipc, ...pids, "--", "/bin/sh", "-c", script];
    return await startSupervised(
      {
        directory: task.stateDirectory,
        enter: task.network?.enter ?? [],
        prefix: [...prefix, "steppe-isolation"],
        // Seen from the task, its control group is the uppermost.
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

  #supervised(task: TaskConfig, group: TaskGroup): SupervisedOptions {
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
   * What gives up the agent's rights, on the way into the task's root. A user who is not root keeps none of them by himself: those that the job adds
   * are handed on as ambient capabilities, and it takes a second step, inside, to leave behind the one that entering the root needs.
   */
  async #enter(task: TaskConfig, reader: ConfigReader, { uid, gid, groups }: TaskUser): Promise<string[]> {
    const { setpriv, chroot } = this.#programs;
    const { kept, added } = this.#capabilities(reader, uid);
    const bounding = (needed: readonly string[]): string =>
      `--bounding-set=-all,${listed([...kept, ...added, ...needed])}`;
    const root = task.directories.task;
    const directory = reader.string("work_dir");
    const change = directory === "" ? [] : ["/bin/sh", "-c", 'cd "$0" && exec "$@"', directory];
    if (added.length === 0 || uid === 0) {
      const rights = ["--no-new-privs", "--inh-caps=-all", bounding(NEEDED_CAPABILITIES)];
      return [setpriv, ...rights, chroot, `--userspec=${uid}:${gid}`, `--groups=${groups.join(",")}`, root, ...change];
    }
    const become = [`--reuid=${uid}`, `--regid=${gid}`, `--groups=${groups.join(",")}`];
    const ambient = (names: readonly string[]): string[] =>
      ["--inh-caps", "--ambient-caps"].map((option) => `${option}=-all,${listed(names)}`);
    const inside = await this.#findInside("setpriv", task);
    const outer = [
      setpriv,
      "--no-new-privs",
      bounding(ROOT_CAPABILITIES),
      ...become,
      ...ambient([...added, ...ROOT_CAPABILITIES]),
    ];
    return [...outer, chroot, root, inside, ...ambient(added), ...change];
  }

  /** Those that the task keeps of the usual ones, and those that it wants besides. @throws `notAllowed` */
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

  /** Looks for a program where the task will: in its own directories, then in what it sees of the machine. */
  async #findInside(program: string, task: TaskConfig): Promise<string> {
    const searched = (task.env["PATH"] ?? DEFAULT_PATH).split(":").map((directory) => path.join(directory, program));
    const own = [path.join("/local", program), path.join("/", program)];
    const candidates = path.isAbsolute(program) ? [program] : program.includes("/") ? own : [...own, ...searched];
    const shown = Object.entries(this.#rules.chrootEnv ?? DEFAULT_CHROOT);
    for (const candidate of candidates) {
      if (await isExecutable(path.join(task.directories.task, candidate))) return candidate;
      for (const [host, inside] of shown)
        if (candidate.startsWith(`${inside}/`) && (await isExecutable(host + candidate.slice(inside.length))))
          return candidate;
    }
    throw errors.commandNotFound({ command: program, path: task.directories.task });
  }

  /** Makes the places to mount upon; returns what goes where. The root itself is closed to the task, which could put links in their places. */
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
        follows: propagation !== undefined,
      });
    if (task.network) mounts.push({ from: task.network.resolverFile, to: await resolverPoint(root), readOnly: true });
    else mounts.push(...(await resolverElsewhere(root, mounts)));
    return mounts;
  }

  /** For the namespace's first process. Its own last words, if any, stand in the task's stderr. */
  #script(task: TaskConfig, group: TaskGroup, mounts: readonly Mount[], own: OwnNamespaces): string {
    const root = task.directories.task;
    const table = quoted(path.join(task.stateDirectory, "mounts"));
    const rows = [
      ...mounts.map(bindRow),
      ...deviceRows(path.join(root, "dev"), own.ownMemory),
      ...systemRows(path.join(root, "sys"), group),
      // Mounted in the task's root alone: this shell still reads the machine's.
      own.ownProcesses
        ? row("proc", path.join(root, "proc"), "proc", "nosuid,nodev,noexec")
        : bindRow({ from: "/proc", to: path.join(root, "proc"), readOnly: false }),
    ];
    const lines = [
      "set -e",
      ...group.joinFiles.map((file) => `echo 0 >${quoted(file)}`),
      ...this.#devices(path.join(root, "dev")),
      // All by one process: a machine starts hundreds of tasks at once.
      `printf '%s\\n' ${quoted(rows.join("\n"))} >${table}`,
      `${this.#programs.mount} --all --fstab ${table}`,
      ...(followsHost(task) ? mounts.filter(({ follows }) => !follows) : []).map(
        ({ to }) => `${this.#programs.mount} --make-private ${quoted(to)}`,
      ),
      "set +e",
      '"$@"',
      "exit $?",
    ];
    return lines.join("\n");
  }

  /** Devices, and where message queues are (mq_overview(7)). */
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
    // The mounts are there before the task has a process. Its root is entered anew: its own process may not have got there yet.
    const into = [this.#programs.nsenter, `--target=${pid}`, "--mount", "--pid", "--ipc", "--net", "--cgroup"];
    return await startExec(request, {
      env: { PATH: DEFAULT_PATH, ...task.env },
      workingDirectory: "/",
      user: undefined,
      prefix: [...into, ...entry],
    });
  }
}

interface OwnNamespaces {
  readonly ownProcesses: boolean;
  readonly ownMemory: boolean;
}

/** The group that terminals belong to, on every distribution. */
const TERMINAL_GROUP = 5;

const listed = (names: readonly string[]): string => [...new Set(names)].map((name) => `+${name}`).join(",");

/** Who shares the node's processes sees what other tasks were started with: that is for the node to allow. @throws `notAllowed`, `badConfig` */
function modeOf(reader: ConfigReader, field: string, byDefault = "private"): string {
  const mode = reader.string(field) || byDefault;
  if (!["private", "host"].includes(mode)) throw errors.badConfig({ field, expected: "private or host" });
  if (mode === "host" && byDefault !== "host")
    throw errors.notAllowed({ what: `tasks with ${field} "host"`, option: `default_${field}` });
  return mode;
}

/** A text says which program is missing, or is one that cannot do what isolation takes. */
export async function findIsolationPrograms(): Promise<Programs | string> {
  const programs = await findPrograms(PROGRAMS);
  if (typeof programs === "string") return programs;
  const { unshare, setpriv, chroot, nsenter } = programs;
  const reduced = await findReduced([unshare, setpriv, chroot, nsenter]);
  if (reduced === undefined) return programs;
  return `${reduced} has too few options (BusyBox's has): install the packages util-linux and coreutils`;
}

interface Mount {
  readonly from: string;
  readonly to: string;
  readonly readOnly: boolean;
  /** What the node mounts below it later appears in the task. */
  readonly follows?: boolean;
}

/** Such a task's mount namespace is a slave of the node's, and its other mounts are made private one by one. */
const followsHost = ({ mounts }: TaskConfig): boolean => mounts.some(({ propagation }) => propagation !== undefined);

/** A row of fstab(5). Places that are not there are made. */
function row(from: string, to: string, type: string, options: string): string {
  const escaped = [from, to].map((name) =>
    name.replace(/[\s\\#]/g, (sign) => `\\${sign.charCodeAt(0).toString(8).padStart(3, "0")}`),
  );
  return `${escaped.join(" ")} ${type} X-mount.mkdir,${options} 0 0`;
}

const bindRow = ({ from, to, readOnly }: Mount): string => row(from, to, "none", readOnly ? "bind,ro" : "bind");

/** Devices, terminals, and where shared memory and semaphores are (shm_overview(7), pts(4)). */
function deviceRows(dev: string, ownMemory: boolean): string[] {
  const shm = path.join(dev, "shm");
  const terminals = `newinstance,ptmxmode=0666,mode=0620,gid=${TERMINAL_GROUP}`;
  return [
    ...DEVICES.map((name) => bindRow({ from: `/dev/${name}`, to: path.join(dev, name), readOnly: false })),
    row("devpts", path.join(dev, "pts"), "devpts", terminals),
    // What is written there counts for the task's memory.
    ownMemory
      ? row("shm", shm, "tmpfs", "mode=1777,nosuid,nodev,noexec")
      : bindRow({ from: "/dev/shm", to: shm, readOnly: false }),
  ];
}

/** The machine's devices as the task's network has them, and its own control group, from which programs learn their limits. */
function systemRows(sys: string, group: TaskGroup): string[] {
  const cgroup = path.join(sys, "fs/cgroup");
  const places = Object.entries(group.places).map(([name, from]) => ({ from, to: path.join(cgroup, name) }));
  const isSplit = places.some(({ to }) => to !== cgroup);
  return [
    row("sysfs", sys, "sysfs", "ro,nosuid,nodev,noexec"),
    ...(isSplit ? [row("tmpfs", cgroup, "tmpfs", "mode=755,size=1m")] : []),
    ...places.map((place) => bindRow({ ...place, readOnly: true })),
  ];
}

/** Makes a directory inside of the root, step by step: a link that an earlier run of the task has left is not followed. */
async function mountPoint(root: string, inside: string): Promise<string> {
  let current = root;
  for (const part of path.normalize(`/${inside}`).split("/").filter(Boolean)) {
    current = path.join(current, part);
    await mkdir(current, { mode: 0o755 }).catch(ignoreExisting);
    if (!(await lstat(current)).isDirectory()) throw errors.mountPointUnsafe({ path: inside, found: current });
  }
  return current;
}

/** On many machines /etc/resolv.conf is a link out of what tasks see: what counts is where it leads. */
async function resolverPoint(root: string): Promise<string> {
  const target = path.resolve("/etc", await readlink("/etc/resolv.conf").catch(() => "resolv.conf"));
  const file = path.join(await mountPoint(root, path.dirname(target)), path.basename(target));
  await writeFile(file, "", { flag: "wx" }).catch(ignoreExisting);
  return file;
}

/** Where /etc/resolv.conf leads out of what the task sees, it gets the file that it leads to. */
async function resolverElsewhere(root: string, mounts: readonly Mount[]): Promise<Mount[]> {
  const from = await realpath("/etc/resolv.conf").catch(() => undefined);
  if (from === undefined || from === "/etc/resolv.conf" || mounts.some((mount) => from.startsWith(`${mount.from}/`)))
    return [];
  return [{ from, to: await resolverPoint(root), readOnly: true }];
}

function ignoreExisting(error: NodeJS.ErrnoException): void {
  if (error.code !== "EEXIST") throw error;
}

const groupName = (task: TaskConfig): string =>
  `${task.allocationId}.${task.taskName.replace(/[^A-Za-z0-9_.-]/g, "_")}`;
