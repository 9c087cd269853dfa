import { readFile, statfs } from "node:fs/promises";
import * as os from "node:os";
import * as path from "node:path";
import { promisify } from "node:util";
import { gunzip } from "node:zlib";

import { NODE_PROOF_ATTRIBUTE } from "@steppe/api";
import { NODE_LOGS_ATTRIBUTE } from "@steppe/job-logs";
import { GO_ARCHITECTURE } from "@steppe/linux";

import { formatRanges, type Processor, readProcessors } from "./processors.js";

/** Facts about the machine, as attributes (`kernel.name`, `cpu.arch` ...) and as numbers. */
export interface HostFingerprint {
  attributes: Record<string, string>;
  processors: readonly Processor[];
  memoryMB: number;
  diskMB: number;
}

/** The signals that every Linux supports. A job with a `kill_signal` has an implicit constraint on this attribute. */
const SIGNALS =
  "SIGABRT,SIGALRM,SIGBUS,SIGCHLD,SIGCONT,SIGFPE,SIGHUP,SIGILL,SIGINT,SIGIO,SIGIOT,SIGKILL,SIGPIPE,SIGPROF,SIGQUIT,SIGSEGV,SIGSTOP," +
  "SIGSYS,SIGTERM,SIGTRAP,SIGTSTP,SIGTTIN,SIGTTOU,SIGUSR1,SIGUSR2,SIGWINCH,SIGXCPU,SIGXFSZ";

/**
 * Fingerprints the machine. `directory` is the allocations' directory, whose file system is measured. It must exist.
 */
export async function fingerprintHost(directory: string): Promise<HostFingerprint> {
  const processors = await readProcessors();
  const cores = String(processors.length);
  const release = await osRelease();
  const disk = await statfs(directory);
  const diskBytes = disk.blocks * disk.bsize;
  const architecture = GO_ARCHITECTURE;
  return {
    processors,
    memoryMB: Math.floor(os.totalmem() / 2 ** 20),
    diskMB: Math.floor(diskBytes / 2 ** 20),
    attributes: {
      "kernel.name": os.type().toLowerCase(),
      "kernel.version": os.release(),
      "kernel.arch": os.machine(),
      "os.name": release.name,
      "os.version": release.version,
      "os.signals": SIGNALS,
      "cpu.arch": architecture,
      arch: architecture,
      "cpu.modelname": os.cpus()[0]?.model.trim() ?? "",
      "cpu.numcores": cores,
      "cpu.reservablecores": cores,
      "cpu.frequency": String(Math.max(...processors.map(({ baseMHz }) => baseMHz))),
      ...memoryNodes(processors),
      ...(await kernelAttributes()),
      "memory.totalbytes": String(os.totalmem()),
      [NODE_PROOF_ATTRIBUTE]: "true",
      [NODE_LOGS_ATTRIBUTE]: "true",
      "unique.hostname": os.hostname(),
      "unique.storage.bytestotal": String(diskBytes),
      "unique.storage.volume": await volumeOf(directory),
    },
  };
}

function memoryNodes(processors: readonly Processor[]): Record<string, string> {
  const nodes = [...new Set(processors.map(({ node }) => node))].sort((a, b) => a - b);
  const coresOf = (node: number): number[] => processors.filter((one) => one.node === node).map(({ id }) => id);
  return {
    "numa.node.count": String(nodes.length),
    ...Object.fromEntries(nodes.map((node) => [`numa.node${node}.cores`, formatRanges(coresOf(node))])),
  };
}

/** The first kernel of each Landlock version (docs.kernel.org, userspace-api/landlock, "Previous limitations"). */
const LANDLOCK_VERSIONS = ["5.13", "5.19", "6.2", "6.7", "6.10", "6.12", "6.15"];

const read = (file: string): Promise<string | undefined> =>
  readFile(file, "utf8").then(
    (text) => text.trim(),
    () => undefined,
  );

/**
 * The kernel's active security modules. Many machines and most containers do not mount securityfs, so this falls back
 * to the kernel's command line and then to its build configuration. `root` is the parent of /sys, /proc and /boot.
 */
export async function securityModules(root = "/"): Promise<string[]> {
  const listed = await read(path.join(root, "sys/kernel/security/lsm"));
  const started = /(?:^|\s)lsm=(\S*)/.exec((await read(path.join(root, "proc/cmdline"))) ?? "")?.[1];
  return (listed ?? started ?? (await builtInModules(root))).split(",");
}

async function builtInModules(root: string): Promise<string> {
  const configuration = await readFile(path.join(root, "proc/config.gz"))
    .then(promisify(gunzip))
    .then(String)
    .catch(() => read(path.join(root, `boot/config-${os.release()}`)));
  return /^CONFIG_LSM="(.*)"$/m.exec(configuration ?? "")?.[1] ?? "";
}

/** Derives kernel attributes from files alone, because Node cannot make the system calls that would report them. */
async function kernelAttributes(): Promise<Record<string, string>> {
  const unified = (await read("/sys/fs/cgroup/cgroup.controllers")) !== undefined;
  const split = (await read("/sys/fs/cgroup/memory/cgroup.procs")) !== undefined;
  const modules = await securityModules();
  const [major = 0, minor = 0] = os.release().split(".").map(Number);
  const landlock = LANDLOCK_VERSIONS.filter((version) => {
    const [firstMajor = 0, firstMinor = 0] = version.split(".").map(Number);
    return major > firstMajor || (major === firstMajor && minor >= firstMinor);
  }).length;
  const id = (await read("/sys/class/dmi/id/product_uuid")) || (await read("/etc/machine-id")) || "";
  const [, ...parts] = /^(.{8})-?(.{4})-?(.{4})-?(.{4})-?(.{12})$/.exec(id) ?? [];
  return {
    ...((unified || split) && { "os.cgroups.version": unified ? "2" : "1" }),
    ...(modules.includes("landlock") && landlock > 0 && { "kernel.landlock": `v${landlock}` }),
    ...(parts.length > 0 && { "unique.host_id": parts.join("-").toLowerCase() }),
  };
}

async function osRelease(): Promise<{ name: string; version: string }> {
  const text = await readFile("/etc/os-release", "utf8").catch(() => "");
  const values = new Map<string, string>();
  for (const line of text.split("\n")) {
    const match = /^([A-Z_]+)="?([^"]*)"?$/.exec(line.trim());
    if (match?.[1]) values.set(match[1], match[2] ?? "");
  }
  const name = values.get("ID") ?? os.platform();
  // Debian's point release is only in /etc/debian_version.
  const debian = name === "debian" ? (await readFile("/etc/debian_version", "utf8").catch(() => "")).trim() : "";
  return { name, version: debian || (values.get("VERSION_ID") ?? "") };
}

/** The device of the directory's file system, found by the longest matching mount point. */
async function volumeOf(directory: string): Promise<string> {
  const mounts = await readFile("/proc/self/mounts", "utf8").catch(() => "");
  let best = { point: "", device: "" };
  for (const line of mounts.split("\n")) {
    const [device = "", point = ""] = line.split(" ");
    const leads = point === "/" || directory === point || directory.startsWith(`${point}/`);
    if (point !== "" && leads && point.length >= best.point.length) best = { point, device };
  }
  return best.device;
}
