// Ends a command that runs in a container, with the processes that it has started. The engine's API cannot do that, so
// the agent signals them itself, which works only with a local engine. They are all stopped first, so that none can
// start another between the reading of its children and its death.
import { readFile } from "node:fs/promises";
import { constants } from "node:os";

import { childrenOf, isAlive, type ProcessStat, readProcessStat, trySignal } from "@steppe/linux";
import { sleep, systemClock } from "@steppe/shared";

const SHELLS = ["sh", "ash", "bash", "dash", "busybox"];
const POSTGRES = ["postgres", "postmaster"];
/** How long a process may take to stop, to exit, or to reap its children. */
const WAIT_MS = 500;
const POLL_MS = 5;
/** How often one process is continued before it is left stopped. */
const CONTINUATIONS_MAX = 3;

/** Returns the children that end with the command, the youngest first. Those that are not reaped yet are included. */
type ListChildren = (parent: ProcessStat) => Promise<ProcessStat[]>;

const readOrEmpty = (file: string): Promise<string> => readFile(file, "utf8").catch(() => "");
const nameOf = async (pid: number): Promise<string> => (await readOrEmpty(`/proc/${pid}/comm`)).trim();

/** `pid` is the command's, and `initPid` that of the container's first process. An unknown one can be PostgreSQL. */
export async function killExec(pid: number, initPid: number | undefined): Promise<void> {
  const command = await readProcessStat(pid);
  if (!command) return;
  const avoidsOrphans = initPid === undefined || POSTGRES.includes(await nameOf(initPid));
  const listChildren = childrenToEnd(command, avoidsOrphans);
  const members = await stopTree(command, listChildren);
  if (avoidsOrphans) await endChildrenFirst(command, listChildren, { isCommand: true });
  else for (const member of members) trySignal(member.pid, "SIGKILL");
}

/** Daemons go on, and so do the background jobs of a terminal. With `avoidsOrphans`, a job needs `nohup` for that. */
function childrenToEnd(command: ProcessStat, avoidsOrphans: boolean): ListChildren {
  const { session, group, foregroundGroup } = command;
  const goesOn = async (child: ProcessStat): Promise<boolean> => {
    if (child.state === "Z") return false;
    if (child.session !== session) return true;
    const isBackgroundJob = foregroundGroup > 0 && ![group, foregroundGroup].includes(child.group);
    return isBackgroundJob && (!avoidsOrphans || (await hasDisposition(child.pid, "SigIgn", "SIGHUP")));
  };
  return async (parent) => {
    const children: ProcessStat[] = [];
    for (const pid of (await isAlive(parent)) ? (await childrenOf(parent.pid)).reverse() : []) {
      const child = await readProcessStat(pid);
      if (child && !(await goesOn(child))) children.push(child);
    }
    return children;
  };
}

/** Returns the process and its descendants. A `fork` can finish after SIGSTOP was sent, so each stop is awaited. */
async function stopTree(root: ProcessStat, listChildren: ListChildren): Promise<ProcessStat[]> {
  const members = [root];
  for (const member of members) {
    await signal(member, "SIGSTOP");
    await waitUntil(async () => /[TtZ]/.test((await readProcessStat(member.pid))?.state ?? "Z"));
    members.push(...(await listChildren(member)));
  }
  return members;
}

/**
 * Ends a stopped tree without making an orphan. The container's first process would adopt that, and PostgreSQL takes
 * any child that a signal has ended for a crashed backend, and drops all connections.
 *
 * So a process is continued only when all its children are dead, and killed only when it has reaped them. One that
 * keeps starting children, or reaps none, stays stopped with its ancestors until the container ends. The result is
 * then false.
 */
async function endChildrenFirst(
  member: ProcessStat,
  listChildren: ListChildren,
  { isCommand = false } = {},
): Promise<boolean> {
  for (let continuations = 0; ; continuations++) {
    const children = await listChildren(member);
    const isLeaf = children.length === 0;
    // SIGINT comes first, because psql then cancels its query, and bash ends a script only if its child dies of that.
    if (isLeaf && (isCommand || continuations > 0 || (await hasDisposition(member.pid, "SigIgn", "SIGINT")))) {
      await signal(member, "SIGKILL");
      return await waitUntil(async () => !(await isAlive(member)));
    }
    // A pipeline's reader ends before its writer, whose end it would take for that of its input.
    const outcomes: boolean[] = [];
    for (const child of children) outcomes.push(await endChildrenFirst(child, listChildren));
    if (outcomes.includes(false) || continuations === CONTINUATIONS_MAX) return false;
    if (isLeaf || (await defersInterrupt(member.pid))) await signal(member, "SIGINT");
    await signal(member, "SIGCONT");
    await waitUntil(
      async () => !(await isAlive(member)) || (await listChildren(member)).some(({ state }) => state !== "Z"),
    );
    await stopTree(member, listChildren);
  }
}

/** A shell that catches SIGINT waits for its children, and then runs no further command. Dash's subshells do not. */
const defersInterrupt = async (pid: number): Promise<boolean> =>
  SHELLS.includes(await nameOf(pid)) && (await hasDisposition(pid, "SigCgt", "SIGINT"));

/** Whether the process catches the signal, or ignores it. */
async function hasDisposition(pid: number, field: "SigCgt" | "SigIgn", name: NodeJS.Signals): Promise<boolean> {
  const [, mask = "0"] = new RegExp(`^${field}:\\s+(\\w+)`, "m").exec(await readOrEmpty(`/proc/${pid}/status`)) ?? [];
  return ((BigInt(`0x${mask}`) >> BigInt(constants.signals[name] - 1)) & 1n) === 1n;
}

async function signal(member: ProcessStat, name: NodeJS.Signals): Promise<void> {
  if (await isAlive(member)) trySignal(member.pid, name);
}

/** Returns false after `WAIT_MS`. */
async function waitUntil(condition: () => Promise<boolean>): Promise<boolean> {
  for (let poll = 0; poll < WAIT_MS / POLL_MS; poll++) {
    if (await condition()) return true;
    await sleep(systemClock, POLL_MS);
  }
  return false;
}
