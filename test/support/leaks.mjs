// Finds what a test file has left behind: sockets and timers of this process, other processes, and mounts.
import { execFileSync, spawnSync } from "node:child_process";
import { readdirSync, readFileSync, readlinkSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";

/** How long a socket that was closed, or a process that was killed, may take to disappear on a busy machine. */
export const GRACE_MS = 15_000;

/** The kinds of resource that keep a process alive, by Node's names. */
const RESOURCES = {
  Timeout: "timer",
  TCPServerWrap: "listening TCP socket",
  TCPSocketWrap: "TCP connection",
  UDPWrap: "UDP socket",
  PipeWrap: "pipe or Unix socket",
  ProcessWrap: "child process",
  FSEventWrap: "file watcher",
};

/** Counts the resources that keep this process alive, by kind. */
export function countResources() {
  // Node opens the standard streams on first use. Opened here, they are in every count.
  void [process.stdin, process.stdout, process.stderr];
  const counts = new Map();
  for (const kind of process.getActiveResourcesInfo())
    if (kind in RESOURCES) counts.set(kind, (counts.get(kind) ?? 0) + 1);
  return counts;
}

const listPids = () => readdirSync("/proc").filter((name) => /^\d+$/.test(name) && Number(name) !== process.pid);

/** The processes that are older than every test of this process. Reading them would be most of a search for leaks. */
let olderPids = new Set(listPids());

function listNewerPids() {
  const pids = listPids();
  // The ID of a process that has exited can be given to a new one.
  olderPids = new Set(pids.filter((pid) => olderPids.has(pid)));
  return pids.filter((pid) => !olderPids.has(pid));
}

/**
 * Lists the processes that belong to one of the directories: it is in their arguments, their environment or their
 * working directory. This also finds tasks, which are detached from their agent and get a clean environment.
 */
export function listProcessesOf(directories, pids = listPids()) {
  return pids.flatMap((pid) => {
    try {
      // Only for UTF-8 does Node read a file of unknown size without allocating large buffers.
      const [command, environment] = ["cmdline", "environ"].map((file) => readFileSync(`/proc/${pid}/${file}`, "utf8"));
      // The script of an `exec` task names the machine's mounts to unmount them, including those of other tests.
      const ownWords = command.replaceAll(/^.*umount --lazy .*$/gm, "");
      const belongs = [ownWords, environment, readlinkSync(`/proc/${pid}/cwd`)].some((text) =>
        directories.some((directory) => text.includes(directory)),
      );
      return belongs ? [{ pid: Number(pid), command: command.replaceAll("\0", " ").trim().slice(0, 200) }] : [];
    } catch {
      // The process has exited meanwhile, or is another user's.
      return [];
    }
  });
}

/** Returns how many processes it has found. */
export function killProcessesOf(...directories) {
  const processes = listProcessesOf(directories);
  for (const { pid } of processes) {
    try {
      process.kill(pid, "SIGKILL");
    } catch (error) {
      if (error.code !== "ESRCH") throw error;
    }
  }
  return processes.length;
}

export function listMountsIn(directory) {
  return readFileSync("/proc/self/mounts", "utf8")
    .split("\n")
    .map((line) => line.split(" ")[1] ?? "")
    .filter((mount) => mount.startsWith(`${directory}/`));
}

export function unmountAllIn(directory) {
  for (const mount of listMountsIn(directory).reverse()) execFileSync("umount", [mount]);
}

/** Tasks that were killed from outside leave their secrets mounted. Those mounts hold no files of the machine. */
export function unmountSecretsIn(directory) {
  const mounts = readFileSync("/proc/self/mounts", "utf8")
    .split("\n")
    .map((line) => line.split(" "))
    .filter(([source, point]) => source === "steppe-secrets" && point.startsWith(`${directory}/`));
  // An agent that is still stopping may remove one first.
  if (mounts.length > 0) spawnSync("umount", ["--lazy", ...mounts.map(([, point]) => point.replaceAll("\\040", " "))]);
}

export function listLeaks(resourcesBefore, directory) {
  const resources = [...countResources()]
    .map(([kind, count]) => [RESOURCES[kind], count - (resourcesBefore.get(kind) ?? 0)])
    .filter(([, count]) => count > 0);
  return [
    ...resources.map(([name, count]) => `${count} x ${name}`),
    ...listProcessesOf([directory], listNewerPids()).map(({ pid, command }) => `process ${pid}: ${command}`),
    ...listMountsIn(directory).map((mount) => `mount ${mount}`),
  ];
}

const countOf = (leaks) => leaks.reduce((sum, line) => sum + (Number.parseInt(line) || 1), 0);

/** Waits until all that a test file started has ended. Returns a line for each thing that has not. */
export async function findLeaks(resourcesBefore, directory) {
  const deadlineMs = performance.now() + GRACE_MS;
  let fewest;
  for (let pauseMs = 5; ; pauseMs = Math.min(2 * pauseMs, 250)) {
    const leaks = listLeaks(resourcesBefore, directory);
    // The last look can include a short timer of the runner's own.
    if (fewest === undefined || countOf(leaks) <= countOf(fewest)) fewest = leaks;
    if (leaks.length === 0 || performance.now() > deadlineMs) return fewest;
    await sleep(pauseMs);
  }
}
