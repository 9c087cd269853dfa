// The processes that a run starts: each is remembered and ended by its id, whatever happens to the run.
import { spawn, spawnSync } from "node:child_process";
import { openSync, closeSync, readdirSync, readFileSync, rmSync } from "node:fs";

import { killProcessesOf, listMountsIn } from "../../test/support/leaks.mjs";

const KILL_PASSES_MAX = 100;

/** @type {Set<import("node:child_process").ChildProcess>} */
const running = new Set();

/** Starts a process whose output goes to `log`. */
export function startProcess(command, args, log) {
  const output = openSync(log, "a");
  // Nomad must not look for updates. Descendants inherit the log's path, by which `withCleanUp` finds them.
  const env = { ...process.env, CHECKPOINT_DISABLE: "1", BENCH_LOG: log };
  const child = spawn(command, args, { stdio: ["ignore", output, output], env });
  closeSync(output);
  running.add(child);
  child.on("exit", () => running.delete(child));
  child.on("error", () => running.delete(child));
  return child;
}

export function isRunning(child) {
  return running.has(child);
}

/** Sends the signal and waits until the process is gone; SIGKILL follows after 15 s. */
export function endProcess(child, signal = "SIGTERM") {
  if (!running.has(child)) return Promise.resolve();
  return new Promise((resolve) => {
    const timer = setTimeout(() => child.kill("SIGKILL"), 15_000);
    child.once("exit", () => {
      clearTimeout(timer);
      resolve();
    });
    child.kill(signal);
  });
}

/** The directories of the calls of `withCleanUp` that have not finished. */
const directoriesInUse = new Set();

/**
 * Runs `use`, and then removes the directory with its mounts and all processes that were started for it, also after a
 * signal. Tasks, containers and their helper processes outlive the agent or the engine that started them.
 */
export async function withCleanUp(directory, use) {
  directoriesInUse.add(directory);
  try {
    return await use();
  } finally {
    cleanUp(directory);
  }
}

/** This is synchronous, because it also runs while the process exits. */
function cleanUp(directory) {
  const killAll = () => killProcessesOf(`${directory}/`);
  // A process may start another one before it is killed.
  for (let pass = 0; pass < KILL_PASSES_MAX && killAll() > 0; pass++) spawnSync("sleep", ["0.05"]);
  const mounts = listMountsIn(directory);
  if (mounts.length > 0) spawnSync("umount", ["--lazy", ...mounts.toReversed()]);
  if (listMountsIn(directory).length === 0) rmSync(directory, { recursive: true, force: true });
  directoriesInUse.delete(directory);
}

process.on("exit", () => {
  for (const child of running) child.kill("SIGKILL");
  for (const directory of directoriesInUse) cleanUp(directory);
});
for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) process.on(signal, () => process.exit(130));

/** Resident memory in MiB; undefined where the system does not say. */
export function residentMiB(pid) {
  const kib = /VmRSS:\s+(\d+)/.exec(read(`/proc/${pid}/status`))?.[1];
  return kib === undefined ? undefined : Number(kib) / 1024;
}

/** Memory in MiB, with each shared page divided among the processes that map it. 0 for a process that has exited. */
export function proportionalMiB(pid) {
  return Number(/^Pss:\s+(\d+)/m.exec(read(`/proc/${pid}/smaps_rollup`))?.[1] ?? 0) / 1024;
}

/** The process and all its descendants, each with its name. */
export function processTree(pid) {
  const all = readdirSync("/proc")
    .filter((entry) => /^\d+$/.test(entry))
    .flatMap((id) => {
      const [, name, parent] = /\((.*)\) \S (\d+)/.exec(read(`/proc/${id}/stat`)) ?? [];
      return name === undefined ? [] : [{ pid: Number(id), name, parent: Number(parent) }];
    });
  const tree = all.filter((one) => one.pid === pid);
  for (const member of tree) tree.push(...all.filter(({ parent }) => parent === member.pid));
  return tree;
}

/** CPU time that the process has used, in ms (the kernel counts in ticks of 10 ms). */
export function cpuMs(pid) {
  const fields = read(`/proc/${pid}/stat`).split(") ")[1]?.split(" ");
  return fields === undefined ? NaN : (Number(fields[11]) + Number(fields[12])) * 10;
}

function read(path) {
  try {
    return readFileSync(path, "utf8");
  } catch {
    return "";
  }
}

/** How many connections a server that this process starts will accept. It keeps up to a quarter of its files free. */
export function connectionsMax() {
  const files = Number(/Max open files\s+(\d+)/.exec(readFileSync("/proc/self/limits", "utf8"))?.[1] ?? Infinity);
  return Math.floor(files * 0.75);
}
