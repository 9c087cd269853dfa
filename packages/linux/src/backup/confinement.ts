// Gives a program a root directory with nothing but the paths that it needs. A task can replace a directory by a link
// while the program reads it, and that link then finds no other file of the machine.
import { existsSync, statSync } from "node:fs";
import { dirname } from "node:path";

import { quoted } from "../shell-words.js";

/** Programs and their libraries. */
const SYSTEM_PATHS = ["/bin", "/lib", "/lib64", "/usr/bin", "/usr/lib", "/usr/lib64", "/dev/null"];

export interface Confinement {
  /** An empty directory. Only the program sees the file system in memory that is mounted on it. */
  readonly root: string;
  /** The directories whose content a task controls, by their path inside. */
  readonly read?: Readonly<Record<string, string>>;
  readonly write?: Readonly<Record<string, string>>;
  /** A program outside the system's directories. */
  readonly program?: string;
}

/** The words to put before a command. It needs root, and the command keeps the process ID. */
export function confined({ root, read = {}, write = {}, program }: Confinement): string[] {
  const at = (path: string): string => quoted(`${root}${path}`);
  const trusted = [...SYSTEM_PATHS, ...(program ? [program] : [])].filter(existsSync);
  const files = trusted.filter((path) => !statSync(path).isDirectory());
  const parents = trusted.map((path) => (files.includes(path) ? dirname(path) : path));
  const lines = [
    `mount -n -t tmpfs -o mode=755 tmpfs ${at("")}`,
    `mkdir -p -m 755 ${["/tmp", "/usr", ...parents, ...Object.keys({ ...read, ...write })].map(at).join(" ")}`,
    `touch ${files.map(at).join(" ")}`,
    ...trusted.map((path) => `mount -n --bind -o ro ${quoted(path)} ${at(path)}`),
    ...Object.entries(write).map(([inside, path]) => `mount -n --bind ${quoted(path)} ${at(inside)}`),
    // Versions of `mount` before 2.38 ignore `nosymfollow`.
    ...Object.entries(read).map(
      ([inside, path]) => `mount -n --rbind -o ro,nodev,nosymfollow ${quoted(path)} ${at(inside)}`,
    ),
    `exec chroot ${at("")} "$@"`,
  ];
  // With private mounts, the program would keep file systems mounted that the machine unmounts meanwhile.
  return ["unshare", "--mount", "--propagation=slave", "sh", "-ec", lines.join("\n"), "sh"];
}
