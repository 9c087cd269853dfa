import { existsSync } from "node:fs";
import { chmod, chown, lstat, mkdir, readlink, realpath, stat, symlink, writeFile } from "node:fs/promises";
import * as path from "node:path";

import { type Cgroup, isWithin, quoted, readMountTable, type TaskUser } from "@steppe/linux";

import type { TaskConfig } from "../contract/driver.js";
import { errors } from "../contract/errors.js";
import { processHostsFile } from "../contract/hosts-file.js";
import { joinLines } from "./launch.js";

const DEVICES = ["null", "zero", "full", "random", "urandom", "tty"].map((name) => `/dev/${name}`);
/** The GID of the `tty` group on every distribution. */
const TERMINAL_GROUP = 5;
/** What the programs between `unshare` and `chroot` need of the host, apart from their own files. */
const HOST_NEEDS = ["/bin/sh", "/usr/bin/env", "/lib", "/lib64", "/usr/lib", "/etc", "/proc", "/dev"];

/** These are read-only, because a task that runs as root could change the whole machine through them. */
const KERNEL_SETTINGS = ["/proc/sys", "/proc/irq", "/proc/bus"];

export interface IsolatedTask {
  readonly task: TaskConfig;
  readonly user: TaskUser;
  /** The host's directories that the task sees, and where. */
  readonly hostPaths: Readonly<Record<string, string>>;
  readonly programs: Readonly<Record<"mount" | "umount" | "ln", string>>;
  readonly privatePid: boolean;
  readonly privateIpc: boolean;
}

interface Mount {
  readonly from: string;
  readonly to: string;
  readonly readOnly: boolean;
  /** Mounts that the host makes below this path later propagate into the task. */
  readonly propagates?: boolean;
  /** The task also sees the mount points that have been created in `to`, which a bind mount would hide. */
  readonly overlay?: boolean;
}

/**
 * Creates the mount points, and returns a function that makes the shell script of the namespace's first process. That
 * script joins the cgroup, mounts, and runs its arguments. Its error messages go to the task's stderr.
 */
export async function isolationScript(isolated: IsolatedTask): Promise<(group: Cgroup) => string> {
  const { task, programs, privatePid, privateIpc } = isolated;
  const root = task.directories.task;
  const devices = [...DEVICES, ...gpuDevices(task)];
  const hostMounts = (await readMountTable()).map(({ point }) => point);
  const mounts = await createMountPoints(isolated, hostMounts);
  const own = [task.directories.secrets, path.join(root, "private")];
  const unused = await unusedHostMounts(hostMounts, [
    ...own,
    task.stateDirectory,
    ...Object.values(programs),
    ...HOST_NEEDS,
  ]);
  const kernelSettings = KERNEL_SETTINGS.filter((name) => existsSync(name)).map((name) => path.join(root, name));
  const table = quoted(path.join(task.stateDirectory, "mounts"));
  const rows = (group: Cgroup): string[] => [
    // Programs that look up the file system of a path, as `df` and Java do, need the root in their table of mounts.
    row(root, root, "none", "rbind"),
    ...mounts.map(bindRow),
    ...deviceRows(path.join(root, "dev"), devices, privateIpc),
    ...systemRows(path.join(root, "sys"), group),
    // /proc is mounted only inside the chroot, so this shell still reads the host's /proc.
    privatePid
      ? row("proc", path.join(root, "proc"), "proc", "nosuid,nodev,noexec")
      : bindRow({ from: "/proc", to: path.join(root, "proc"), readOnly: false }),
    ...kernelSettings.map((to) => bindRow({ from: to, to, readOnly: true })),
    // `umount` parses /proc/self/mountinfo again for each argument, which takes 15 s on a host with 1,500 mounts. These
    // two rows cover /proc, so that it finds an empty file there. Its last argument removes them.
    ...["/proc", "/proc/self"].map((directory) => row("tmpfs", directory, "tmpfs", "size=4k")),
  ];
  const unmounted = [...unused, "/proc"].map(quoted).join(" ");
  return (group) =>
    [
      "set -e",
      ...joinLines({ files: group.joinFiles, required: true }),
      ...deviceLines(path.join(root, "dev"), devices, programs),
      // One `mount` process makes all mounts, because a node can start hundreds of tasks at once.
      `printf '%s\\n' ${quoted(rows(group).join("\n"))} >${table}`,
      `${programs.mount} --all --fstab ${table}`,
      ": >/proc/self/mountinfo",
      "set +e",
      // From here on, only the task writes to its stderr: neither `umount`, nor this shell about a killed child.
      "exec 3>&2 2>/dev/null",
      `${programs.umount} --lazy --no-mtab --no-canonicalize --internal-only ${unmounted}`,
      '(exec "$@" 2>&3 3>&-)',
      "exit $?",
    ].join("\n");
}

/**
 * The host's mount points that lead to none of these paths. A new namespace has a copy of every mount, which would keep
 * a disk busy after the host has unmounted it. Mounts below a listed one are left out, since they are detached with it.
 */
async function unusedHostMounts(points: readonly string[], needed: readonly string[]): Promise<string[]> {
  const kept = [...needed, ...(await Promise.all(needed.map((file) => realpath(file).catch(() => file))))];
  const unused = points.filter((point) => point !== "/" && !kept.some((file) => isWithin(point, file)));
  const all = new Set(unused);
  const isBelowUnused = (point: string): boolean =>
    point !== "/" && (all.has(path.dirname(point)) || isBelowUnused(path.dirname(point)));
  const listed: string[] = [];
  let length = 0;
  for (const point of unused) {
    // The script is one argument, and Linux allows 128 KiB for it.
    if (!isBelowUnused(point) && (length += point.length + 3) < UNMOUNT_LIST_LENGTH_MAX) listed.push(point);
  }
  return listed;
}

const UNMOUNT_LIST_LENGTH_MAX = 64 * 1024;

/**
 * Creates the mount points and returns the mounts. The root directory is not writable by the task, which could
 * otherwise replace mount points with symlinks.
 */
async function createMountPoints(
  { task, user: { uid, gid }, hostPaths }: IsolatedTask,
  hostMounts: readonly string[],
): Promise<Mount[]> {
  const { task: root, secrets, shared } = task.directories;
  await chmod(root, 0o755);
  await chown(secrets, uid, gid);
  await chmod(secrets, 0o700);
  const mounts: Mount[] = [];
  for (const [host, inside] of Object.entries(hostPaths)) {
    const found = await lstat(host).catch(() => undefined);
    if (found?.isSymbolicLink()) await symlink(await readlink(host), path.join(root, inside)).catch(ignoreExisting);
    else if (found?.isDirectory()) {
      const to = await mountPoint(root, inside);
      for (const below of ["", ...(await mountsBelow(host, task, hostMounts))]) {
        const from = path.join(host, below);
        // `chroot_env` may name such a mount itself.
        if (below !== "" && hostPaths[from] === path.join(inside, below)) continue;
        const overlay = await lacksMountPoint(task, from, path.join(inside, below));
        mounts.push({ from, to: path.join(to, below), readOnly: true, overlay });
      }
    } else if (found) mounts.push({ from: host, to: await fileMountPoint(root, inside), readOnly: true });
  }
  for (const name of ["/proc", "/dev", "/sys"]) await mountPoint(root, name);
  mounts.push({ from: shared, to: await mountPoint(root, "/alloc"), readOnly: false });
  for (const { hostPath, taskPath, readOnly, propagation } of task.mounts) {
    const isFile = (await stat(hostPath).catch(() => undefined))?.isDirectory() === false;
    const to = await (isFile ? fileMountPoint : mountPoint)(root, taskPath);
    mounts.push({ from: hostPath, to, readOnly, propagates: propagation !== undefined });
  }
  const resolverFile = task.network?.resolverFile ?? task.resolverFile;
  if (resolverFile !== undefined)
    mounts.push({ from: resolverFile, to: await etcMountPoint(root, "resolv.conf"), readOnly: true });
  else mounts.push(...(await resolverTargetMounts(root, mounts)));
  const hosts = await processHostsFile(task);
  if (hosts !== undefined) mounts.push({ from: hosts, to: await etcMountPoint(root, "hosts"), readOnly: true });
  return mounts;
}

/**
 * The host's mount points below a directory, relative to it, with parents first. Each gets a bind mount of its own,
 * because `rbind` would leave them writable. Below the agent's directories they are the secrets of other tasks.
 */
async function mountsBelow(host: string, task: TaskConfig, hostMounts: readonly string[]): Promise<string[]> {
  const directory = await realpath(host);
  const points = new Set(hostMounts.filter((point) => point !== directory && isWithin(directory, point)));
  if (points.size === 0) return [];
  for (const own of [task.directories.task, task.stateDirectory])
    if (isWithin(directory, await realpath(own).catch(() => own))) return [];
  const visible: string[] = [];
  // The table also has the mounts that a later one covers.
  for (const point of points) if ((await realpath(point).catch(() => undefined)) === point) visible.push(point);
  return visible.sort().map((point) => path.relative(directory, point));
}

/** Whether a volume is to be mounted below a read-only directory of the host, at a path that the host does not have. */
async function lacksMountPoint({ mounts }: TaskConfig, host: string, inside: string): Promise<boolean> {
  const directory = path.resolve("/", inside);
  for (const target of mounts.map(({ taskPath }) => path.resolve("/", taskPath))) {
    if (!isWithin(directory, target)) continue;
    if (!(await lstat(path.join(host, path.relative(directory, target))).catch(() => undefined))) return true;
  }
  return false;
}

/** The files of other cards do not exist in the task. @throws `migUnsupported` */
function gpuDevices({ gpus }: TaskConfig): readonly string[] {
  if (gpus?.ids.some((id) => id.startsWith("MIG-"))) throw errors.migUnsupported();
  return gpus?.deviceFiles ?? [];
}

/** The script lines that create /dev, including /dev/mqueue (mq_overview(7)). */
function deviceLines(dev: string, devices: readonly string[], { mount, ln }: IsolatedTask["programs"]): string[] {
  const at = (name: string): string => quoted(path.join(dev, name));
  return [
    `${mount} -t tmpfs -o mode=755,size=1m tmpfs ${quoted(dev)}`,
    ...devices.map((file) => `: >${at(path.basename(file))}`),
    `${ln} -s /proc/self/fd pts/ptmx ${quoted(dev)}`,
    ...["stdin", "stdout", "stderr"].map((name, i) => `${ln} -s /proc/self/fd/${i} ${at(name)}`),
    // Not every kernel has message queues.
    `${mount} -t mqueue -o X-mount.mkdir,nosuid,nodev,noexec mqueue ${at("mqueue")} 2>/dev/null || :`,
  ];
}

/** Formats a row of fstab(5) that creates its mount point if it is missing. */
function row(from: string, to: string, type: string, options: string): string {
  const escaped = [from, to, type, `X-mount.mkdir,${options}`].map((name) =>
    name.replace(/[\s\\#]/g, (sign) => `\\${sign.charCodeAt(0).toString(8).padStart(3, "0")}`),
  );
  return `${escaped.join(" ")} 0 0`;
}

/** The namespace is a slave of the host's, so that unmounts reach it. New mounts reach only the volumes that ask. */
function bindRow({ from, to, readOnly, propagates, overlay }: Mount): string {
  if (overlay) return row("overlay", to, "overlay", `ro,lowerdir=${from}:${to}`);
  return row(from, to, "none", `bind${readOnly ? ",ro" : ""}${propagates ? "" : ",private"}`);
}

/** The fstab rows for devices, terminals and shared memory (pts(4), shm_overview(7)). */
function deviceRows(dev: string, devices: readonly string[], privateIpc: boolean): string[] {
  const shm = path.join(dev, "shm");
  const terminals = `newinstance,ptmxmode=0666,mode=0620,gid=${TERMINAL_GROUP}`;
  return [
    ...devices.map((from) => bindRow({ from, to: path.join(dev, path.basename(from)), readOnly: false })),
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
    if (!(await lstat(current)).isDirectory())
      throw errors.mountPointUnsafe({ path: inside, found: current, kind: "directory" });
  }
  return current;
}

/** Creates an empty file below the root, on which a file or a socket can be mounted. */
async function fileMountPoint(root: string, inside: string): Promise<string> {
  const target = path.resolve("/", inside);
  const file = path.join(await mountPoint(root, path.dirname(target)), path.basename(target));
  await writeFile(file, "", { flag: "wx" }).catch(ignoreExisting);
  if (!(await lstat(file)).isFile()) throw errors.mountPointUnsafe({ path: inside, found: file, kind: "regular file" });
  return file;
}

/** Creates the mount point for a file in /etc. On many hosts resolv.conf is a symlink, so its target is used. */
async function etcMountPoint(root: string, name: string): Promise<string> {
  return await fileMountPoint(root, path.resolve("/etc", await readlink(`/etc/${name}`).catch(() => name)));
}

/** If /etc/resolv.conf is a symlink to a file outside the mounted paths, mounts that file too. */
async function resolverTargetMounts(root: string, mounts: readonly Mount[]): Promise<Mount[]> {
  const from = await realpath("/etc/resolv.conf").catch(() => undefined);
  if (from === undefined || from === "/etc/resolv.conf" || mounts.some((mount) => from.startsWith(`${mount.from}/`)))
    return [];
  return [{ from, to: await etcMountPoint(root, "resolv.conf"), readOnly: true }];
}

function ignoreExisting(error: NodeJS.ErrnoException): void {
  if (error.code !== "EEXIST") throw error;
}
