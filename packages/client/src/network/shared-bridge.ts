import { existsSync, readlinkSync } from "node:fs";
import { mkdir, readFile, readlink, stat } from "node:fs/promises";
import * as path from "node:path";
import { setImmediate } from "node:timers/promises";

import { listPids } from "@steppe/linux";
import type { Logger } from "@steppe/shared";
import { writeDurably } from "@steppe/shared/small-file";

import type { ClientConfig } from "../config/config.js";
import { errors } from "../errors/index.js";
import type { NetworkList } from "./attachment.js";
import { runProgram } from "./run-program.js";

/** Address leases of mode `bridge` are lost on a reboot, as the namespaces are. */
export const BRIDGE_LEASES = "/var/run/cni";
/** Where the plugin `host-local` has its leases by default, and for mode `bridge`. */
export const LEASE_DIRECTORIES = ["/var/lib/cni/networks", BRIDGE_LEASES];

const CAP_NET_ADMIN = 1n << 12n;
const PIDS_PER_SLICE = 256;
const MARKER = "separate-bridge";
const SEPARATE_BRIDGE = [
  ["bridge_network_name", "steppe0"],
  ["bridge_network_subnet", "172.26.80.0/20"],
] as const;

/**
 * A Nomad in a container does not see this node's leases, and would give its tasks the same addresses. So a new node
 * beside one has other defaults, for good. An older node keeps its bridge, which firewall rules may name.
 * Call this before the node has an identity.
 */
export async function chooseBridge(directory: string): Promise<void> {
  if (!(await Promise.all((await findNomads()).map(sharesLeases))).includes(false)) return;
  await mkdir(directory, { recursive: true, mode: 0o711 });
  await writeDurably(path.join(directory, MARKER), "");
}

export function withChosenBridge(config: ClientConfig, directory: string, logger: Logger): ClientConfig {
  if (!existsSync(path.join(directory, MARKER))) return config;
  const changes = Object.fromEntries(SEPARATE_BRIDGE.filter(([name]) => !config[name]));
  logger.info("this node leaves the default bridge to a Nomad in a container", changes);
  return { ...config, ...changes };
}

/** Not every image has /run. */
const sharesLeases = (pid: number): Promise<boolean> => shares(pid, "root/run").catch(() => false);

/** One process for each file system. */
export async function findNomads(): Promise<number[]> {
  const byMounts = new Map<string, number>();
  for (const [at, pid] of (await listPids()).entries()) {
    if (at % PIDS_PER_SLICE === 0) await setImmediate();
    if (await isNomadOfMachine(pid)) byMounts.set(await readlink(`/proc/${pid}/ns/mnt`).catch(() => ""), pid);
  }
  return [...byMounts.values()];
}

/** Whether the process is a Nomad that can change this machine's bridges. Any task can have that name. */
async function isNomadOfMachine(pid: number): Promise<boolean> {
  try {
    // This reads no disk, and the thread pool would cost several times as much.
    const isNomad = /\/nomad( \(deleted\))?$/.test(readlinkSync(`/proc/${pid}/exe`));
    // A kernel can be built without user namespaces.
    const sharesUsers = async (): Promise<boolean> => !existsSync("/proc/self/ns/user") || shares(pid, "ns/user");
    return isNomad && (await shares(pid, "ns/net")) && (await sharesUsers()) && (await administersNetwork(pid));
  } catch {
    // The process has exited, or belongs to the kernel or another user.
    return false;
  }
}

async function administersNetwork(pid: number): Promise<boolean> {
  const [, capabilities = "0"] = /^CapEff:\s+(\w+)/m.exec(await readFile(`/proc/${pid}/status`, "utf8")) ?? [];
  return (BigInt(`0x${capabilities}`) & CAP_NET_ADMIN) !== 0n;
}

async function shares(pid: number, file: string): Promise<boolean> {
  const [own, other] = await Promise.all([stat(`/proc/self/${file}`), stat(`/proc/${pid}/${file}`)]);
  return own.dev === other.dev && own.ino === other.ino;
}

/** The subnets of the list of mode `bridge`, IPv4 first. */
export const subnetsOf = ({ plugins }: NetworkList): string[] =>
  (plugins[0]?.["ipam"] as { ranges: [{ subnet: string }][] }).ranges.map(([{ subnet }]) => subnet);

/**
 * Nomad's bridge has the same name and subnet by default. If it keeps its leases elsewhere, as it does in a container,
 * a new allocation would get the address of one of its tasks. @throws `networkAbsent`
 */
export async function assertLeasesAreShared(list: NetworkList): Promise<void> {
  const conflict = existsSync(path.join(BRIDGE_LEASES, list.name)) ? undefined : await findConflict(list);
  if (conflict) throw Object.assign(errors.networkAbsent({ mode: "bridge", reason: conflict }), { recoverable: true });
}

async function findConflict(list: NetworkList): Promise<string | undefined> {
  const { name } = list;
  const ip = (...args: string[]): Promise<string> => runProgram("ip", args).catch(() => "");
  if (name === "nomad" && (await ip("link", "show", "master", name, "type", "veth")) !== "")
    return (
      `another agent uses the bridge ${name}, and has no leases in ${BRIDGE_LEASES}: ` +
      "set another client.bridge_network_name and client.bridge_network_subnet"
    );
  const [subnet = ""] = subnetsOf(list);
  // The kernel uses the first route of a subnet.
  const [, device = name] = / dev (\S+)/.exec(await ip("route", "show", subnet, "proto", "kernel")) ?? [];
  if (device === name) return undefined;
  return `the interface ${device} has the subnet ${subnet}: set another client.bridge_network_subnet`;
}
