// Ends a command that runs in a container, with the processes that it has started. The engine's API cannot do that, so
// the agent signals them itself, which works only with a local engine.
import { readFile } from "node:fs/promises";

import { childrenOf, isAlive, type ProcessStat, readProcessStat, trySignal } from "@steppe/linux";
import { sleep, systemClock } from "@steppe/shared";

const SHELLS = ["sh", "ash", "bash", "dash", "busybox"];
const SIGINT_BIT = 2n;
const POSTGRES = ["postgres", "postmaster"];
const ROUNDS_MAX = 40;
const ROUND_MS = 50;
/** The rounds in which the children may end by themselves, as after Ctrl-C. */
const GRACE_ROUNDS = 10;

interface Member extends ProcessStat {
  readonly hasChildren: boolean;
}

const readOrEmpty = (file: string): Promise<string> => readFile(file, "utf8").catch(() => "");
const nameOf = async (pid: number): Promise<string> => (await readOrEmpty(`/proc/${pid}/comm`)).trim();

/** `pid` is the command's, and `initPid` that of the container's first process. */
export async function killExec(pid: number, initPid: number): Promise<void> {
  const command = await readProcessStat(pid);
  if (!command) return;
  if (POSTGRES.includes(await nameOf(initPid))) await endChildrenFirst(command);
  const rest = await descendantsOf(command);
  // The command goes first, so that a script takes no further step.
  if (await isAlive(command)) trySignal(command.pid, "SIGKILL");
  for (const { pid } of rest) trySignal(pid, "SIGKILL");
}

/**
 * An orphan becomes a child of the container's first process. PostgreSQL takes any child that a signal ends for a
 * crashed backend, and drops all connections. So each process must end while its parent is there to collect it.
 */
async function endChildrenFirst(command: ProcessStat): Promise<void> {
  for (let round = 0; round < ROUNDS_MAX; round++) {
    const members = await descendantsOf(command);
    if (members.length === 0) return;
    const leaves = members.filter(({ hasChildren }) => !hasChildren);
    if (round === 0) await interruptShells([command, ...members.filter(({ hasChildren }) => hasChildren)]);
    for (const { pid } of leaves) trySignal(pid, round < GRACE_ROUNDS ? "SIGINT" : "SIGKILL");
    await sleep(systemClock, ROUND_MS);
  }
}

async function interruptShells(parents: readonly ProcessStat[]): Promise<void> {
  for (const parent of parents) if (await defersInterrupt(parent.pid)) trySignal(parent.pid, "SIGINT");
}

/** A shell that catches SIGINT waits for its children, and then runs no further command. Dash's subshells do not. */
async function defersInterrupt(pid: number): Promise<boolean> {
  const [, caught = "0"] = /^SigCgt:\s+(\w+)/m.exec(await readOrEmpty(`/proc/${pid}/status`)) ?? [];
  return SHELLS.includes(await nameOf(pid)) && (BigInt(`0x${caught}`) & SIGINT_BIT) !== 0n;
}

/**
 * Parents come before their children, and a pipeline's reader before its writer, whose end it would take for that of
 * its input. The background jobs of a terminal are left out, as after `nohup JOB &`.
 */
async function descendantsOf(command: ProcessStat): Promise<Member[]> {
  const present = await readProcessStat(command.pid);
  if (!present || present.startTicks !== command.startTicks) return [];
  const groups = [present.group, present.foregroundGroup];
  const members: Member[] = [];
  const pids = (await childrenOf(command.pid)).reverse();
  for (const pid of pids) {
    const stat = await readProcessStat(pid);
    if (!stat || !groups.includes(stat.group)) continue;
    const children = await childrenOf(pid);
    members.push({ ...stat, hasChildren: children.length > 0 });
    pids.push(...children.reverse());
  }
  return members;
}
