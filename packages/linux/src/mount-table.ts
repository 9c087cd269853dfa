import { readIfExists } from "@steppe/shared/small-file";

export interface MountEntry {
  readonly point: string;
  /** Mounts below it propagate to and from its peers in other namespaces (mount_namespaces(7)). */
  readonly isShared: boolean;
}

/** The mounts that this process sees (proc_pid_mountinfo(5)). A later entry covers an earlier one at the same point. */
export async function readMountTable(): Promise<MountEntry[]> {
  const lines = ((await readIfExists("/proc/self/mountinfo")) ?? "").split("\n").filter(Boolean);
  const unescape = (_match: string, octal: string): string => String.fromCharCode(Number.parseInt(octal, 8));
  return lines.map((line) => {
    const [point = "/", , ...tags] = (line.split(" - ")[0] ?? "").split(" ").slice(4);
    return { point: point.replace(/\\([0-7]{3})/g, unescape), isShared: tags.some((tag) => tag.startsWith("shared:")) };
  });
}
