import { readFileSync } from "node:fs";
import { readFile } from "node:fs/promises";

import { readKernelFile } from "./kernel-file.js";

/** Identifies a process. The start time distinguishes it from a later process with the same PID. */
export interface ProcessIdentity {
  pid: number;
  /** Clock ticks from boot to the process's start: field 22 of /proc/PID/stat. */
  startTicks: number;
}

/**
 * Parses /proc/PID/stat. The second field may contain spaces and parentheses, so fields are counted from the last ")".
 */
export function parseProcessStat(line: string):
  | (ProcessIdentity & {
      state: string;
      parent: number;
      group: number;
      session: number;
      /** The process group that has its terminal, or -1. */
      foregroundGroup: number;
      userTicks: number;
      systemTicks: number;
    })
  | undefined {
  const close = line.lastIndexOf(")");
  const pid = Number.parseInt(line, 10);
  const fields = line
    .slice(close + 2)
    .trim()
    .split(" ");
  const startTicks = Number(fields[19]);
  if (close < 0 || !(pid > 0) || !(startTicks >= 0) || fields[19] === undefined) return undefined;
  return {
    pid,
    startTicks,
    state: fields[0] ?? "",
    parent: Number(fields[1]),
    group: Number(fields[2]),
    session: Number(fields[3]),
    foregroundGroup: Number(fields[5]),
    userTicks: Number(fields[11]),
    systemTicks: Number(fields[12]),
  };
}

/** Whether this very process is still running. A zombie does not count. */
export async function isAlive(identity: ProcessIdentity): Promise<boolean> {
  return isRunningAs(identity, await readProcessStat(identity.pid));
}

/** For a tenth of the cost. The read waits while the process loads a program, so this is not for a task's process. */
export function isAliveSync(identity: ProcessIdentity): boolean {
  try {
    return isRunningAs(identity, parseProcessStat(readFileSync(statFile(identity.pid), "utf8")));
  } catch (error) {
    return isRunningAs(identity, absentIfExited(error));
  }
}

export type ProcessStat = NonNullable<ReturnType<typeof parseProcessStat>>;

export const readProcessStat = (pid: number): Promise<ProcessStat | undefined> =>
  readFile(statFile(pid), "utf8").then(parseProcessStat, absentIfExited);

const statFile = (pid: number): string => `/proc/${pid}/stat`;

const isRunningAs = ({ startTicks }: ProcessIdentity, stat: ProcessStat | undefined): boolean =>
  stat?.startTicks === startTicks && stat.state !== "Z";

/** Any other error, such as too many open files, does not prove that the process has exited. */
function absentIfExited(error: unknown): undefined {
  if (!["ENOENT", "ESRCH"].includes((error as NodeJS.ErrnoException).code ?? "")) throw error;
}

/** False only if the process is known not to lead a session. Unlike `stat` and `cmdline`, `status` never waits. */
export function mayLeadSession(pid: number): boolean {
  return Number(/^NSsid:\s+(\d+)/m.exec(readKernelFile(`/proc/${pid}/status`) ?? "")?.[1] ?? pid) === pid;
}

let currentBoot: Promise<string> | undefined;

/** The kernel's boot ID, or "" if it has none. A PID that was recorded under another boot ID is meaningless. */
export function bootId(): Promise<string> {
  currentBoot ??= readFile("/proc/sys/kernel/random/boot_id", "utf8").then(
    (text) => text.trim(),
    () => "",
  );
  return currentBoot;
}
