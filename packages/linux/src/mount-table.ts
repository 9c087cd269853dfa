import { readFile, readlink, realpath } from "node:fs/promises";

import { readIfExists } from "@steppe/shared/small-file";

import { listPids } from "./process-table.js";
import { isWithin } from "./untrusted-files.js";

export interface MountEntry {
  readonly point: string;
  /** `MAJOR:MINOR`, which all mounts of one file system have in common. */
  readonly device: string;
  readonly type: string;
  /** Such as `ro` and `noatime`. */
  readonly options: readonly string[];
  /** Mounts below it propagate to and from its peers in other namespaces (mount_namespaces(7)). */
  readonly isShared: boolean;
  /** It receives the mounts of another namespace, and sends none back. */
  readonly isSlave: boolean;
}

/** The mounts that a process sees (proc_pid_mountinfo(5)). A later entry covers an earlier one at the same point. */
export async function readMountTable(pid: number | "self" = "self"): Promise<MountEntry[]> {
  const lines = ((await readIfExists(`/proc/${pid}/mountinfo`)) ?? "").split("\n").filter(Boolean);
  const unescape = (_match: string, octal: string): string => String.fromCharCode(Number.parseInt(octal, 8));
  return lines.map((line) => {
    const [mount = "", fileSystem = ""] = line.split(" - ");
    const [device = "", , point = "/", options = "", ...tags] = mount.split(" ").slice(2);
    const [type = ""] = fileSystem.split(" ");
    const has = (kind: string): boolean => tags.some((tag) => tag.startsWith(`${kind}:`));
    return {
      point: point.replace(/\\([0-7]{3})/g, unescape),
      device,
      type,
      options: options.split(","),
      isShared: has("shared"),
      isSlave: has("master"),
    };
  });
}

/** The mount that contains an existing file. */
export async function findMount(file: string): Promise<MountEntry | undefined> {
  const real = await realpath(file);
  return mountAt(await readMountTable(), real);
}

/** The mount that contains a path without symlinks. */
export function mountAt(mounts: readonly MountEntry[], file: string): MountEntry | undefined {
  const above = mounts.filter(({ point }) => point === "/" || isWithin(point, file));
  return above.sort((a, b) => a.point.length - b.point.length).at(-1);
}

/** Undefined if the process has exited, or belongs to another user. */
export const mountNamespaceOf = (pid: number | "self"): Promise<string | undefined> =>
  readlink(`/proc/${pid}/ns/mnt`).catch(() => undefined);

/** Whether one of these programs runs in this process's mount namespace. */
export async function sharesMountNamespaceWith(programs: readonly string[]): Promise<boolean> {
  const own = await mountNamespaceOf("self");
  for (const pid of await listPids()) {
    const name = await readFile(`/proc/${pid}/comm`, "utf8").catch(() => "");
    if (programs.includes(name.trim()) && (await mountNamespaceOf(pid)) === own) return true;
  }
  return false;
}
