import { execFile } from "node:child_process";
import { readdir, readFile } from "node:fs/promises";
import { isIPv4 } from "node:net";
import * as path from "node:path";

import { engineSubnets, findPrograms, isExecutable, type Listener } from "@steppe/linux";
import { errorMessage, type Logger } from "@steppe/shared";
import { readJson } from "@steppe/shared/json";
import {
  BINDS_ADDRESSES_ATTRIBUTE,
  LOCAL_SUBNETS_ATTRIBUTE,
  LOOPBACK_NETWORK,
  NETWORK_ATTRIBUTES,
} from "@steppe/structs";

import type { ClientConfig } from "../config/config.js";
import { CLIENT } from "../config/settings.js";
import type { NetworkList, PluginConfig } from "./attachment.js";
import { missingForIPv6 } from "./bridge-ipv6.js";
import { NetworkPlugins, VERSIONS } from "./cni.js";
import { HostPorts } from "./host-ports.js";
import { PROGRAM_PATH } from "./run-program.js";
import { BRIDGE_LEASES } from "./shared-bridge.js";

/** CNI versions differ in their result format. Every plugin in use still supports this version. */
const VERSION = "0.4.0";
const BRIDGE_PLUGINS = ["loopback", "bridge", "host-local", "firewall", "portmap"];
const PROGRAMS = ["unshare", "nsenter", "mount", "umount"] as const;
const VERSION_TIMEOUT_MS = 10_000;
/** The kernel's limit for the length of an interface name. */
const INTERFACE_NAME_MAX = 15;

export type NamespacePrograms = Readonly<Record<(typeof PROGRAMS)[number], string>>;

/** The networks to which this node can connect allocations. */
export interface NodeNetworks {
  readonly plugins: NetworkPlugins;
  readonly ports: HostPorts;
  /** The programs that create namespaces, or the reason why they are unavailable. */
  readonly programs: NamespacePrograms | string;
  /** Network configurations by mode: `bridge`, `cni/NAME`. */
  readonly lists: ReadonlyMap<string, NetworkList>;
  readonly attributes: Readonly<Record<string, string>>;
  /** Each port is mapped on one host address instead of all: see `client.bind_wildcard_default_host_network`. */
  readonly bindsAddresses: boolean;
  /** The same for only the dynamic ports of job files. */
  readonly bindsDynamicPorts: boolean;
}

/** Every namespace gets a loopback interface, whatever its mode. */
export const LOOPBACK: NetworkList = { cniVersion: VERSION, name: "steppe-loopback", plugins: [{ type: "loopback" }] };

/** Detects the available networks, and logs the reason if bridge mode is unavailable. */
export async function findNodeNetworks(
  config: ClientConfig,
  logger: Logger,
  agentListeners: readonly Listener[] = [],
): Promise<NodeNetworks> {
  const settings = CLIENT.settle(config);
  const directories = settings.cni_path.split(":").filter(Boolean);
  const files = await findPlugins(directories);
  const programs = await findNamespacePrograms();
  const missing = typeof programs === "string" ? programs : await missingForBridge(config, directories, files);
  const lists = new Map<string, NetworkList>();
  const missingIPv6 = missing || (await missingForIPv6(settings.bridge_network_subnet_ipv6));
  if (missing === "") lists.set("bridge", bridgeList(config, missingIPv6 === ""));
  else logger.info("this node offers no bridge networks", { missing });
  if (missing !== missingIPv6) logger.info("bridge networks have no IPv6 addresses", { missing: missingIPv6 });
  if (missing === "" && typeof (await findPrograms(["ip"])) === "string")
    logger.warn("an allocation that reuses a bridge address can be unreachable for a minute: install iproute2");
  if (typeof programs !== "string")
    for (const list of await readLists(settings.cni_config_dir, logger)) lists.set(`cni/${list.name}`, list);
  const bindsAddresses = Object.keys(settings.host_network).length > 0 || !settings.bind_wildcard_default_host_network;
  return {
    plugins: new NetworkPlugins(directories),
    ports: new HostPorts(agentListeners),
    programs,
    lists,
    attributes: {
      [LOCAL_SUBNETS_ATTRIBUTE]: [
        settings.bridge_network_subnet,
        settings.bridge_network_subnet_ipv6,
        ...engineSubnets(),
      ]
        .filter(Boolean)
        .join(),
      ...(files.size > 0 && (await pluginVersions(files.values()))),
      ...(missing === ""
        ? { "nomad.bridge.hairpin_mode": String(settings.bridge_network_hairpin_mode) }
        : { "steppe.bridge.missing": missing }),
      ...(missing === "" && !(LOOPBACK_NETWORK in settings.host_network) && { [NETWORK_ATTRIBUTES.loopback]: "true" }),
      ...(bindsAddresses && { [BINDS_ADDRESSES_ATTRIBUTE]: "true" }),
    },
    bindsAddresses,
    bindsDynamicPorts: settings.bind_dynamic_ports,
  };
}

/** The CNI configuration of mode `bridge`, as Nomad documents it (networking, "CNI plugins and bridge networking"). */
export function bridgeList(config: ClientConfig, hasIPv6 = false): NetworkList {
  const settings = CLIENT.settle(config);
  const name = settings.bridge_network_name;
  const families = [
    { subnet: settings.bridge_network_subnet, dst: "0.0.0.0/0" },
    ...(hasIPv6 ? [{ subnet: settings.bridge_network_subnet_ipv6, dst: "::/0" }] : []),
  ];
  return {
    cniVersion: VERSION,
    name,
    plugins: [
      {
        type: "bridge",
        bridge: name,
        ipMasq: true,
        isGateway: true,
        forceAddress: true,
        hairpinMode: settings.bridge_network_hairpin_mode,
        ipam: {
          type: "host-local",
          ranges: families.map(({ subnet }) => [{ subnet }]),
          routes: families.map(({ dst }) => ({ dst })),
          dataDir: BRIDGE_LEASES,
        },
      },
      { type: "firewall", backend: "iptables", iptablesAdminChainName: "NOMAD-ADMIN" },
      { type: "portmap", capabilities: { portMappings: true }, snat: true },
    ],
  };
}

async function findNamespacePrograms(): Promise<NamespacePrograms | string> {
  if (process.platform !== "linux") return "it needs Linux";
  if (process.getuid?.() !== 0) return "it needs an agent that runs as root";
  return await findPrograms(PROGRAMS);
}

async function missingForBridge(
  config: ClientConfig,
  directories: readonly string[],
  files: ReadonlyMap<string, string>,
): Promise<string> {
  const absent = BRIDGE_PLUGINS.filter((plugin) => !files.has(plugin));
  if (absent.length > 0)
    return `the CNI plugins ${absent.join(", ")} are not in ${directories.join(":")} (client.cni_path): install containernetworking-plugins`;
  const iptables = await findPrograms(["iptables"]);
  if (typeof iptables === "string") return iptables;
  const { bridge_network_name: name, bridge_network_subnet: subnet } = CLIENT.settle(config);
  if (name.length > INTERFACE_NAME_MAX || /[\s/]/.test(name))
    return `client.bridge_network_name is not a valid interface name: ${name}`;
  const [address = "", bits = ""] = subnet.split("/");
  if (!isIPv4(address) || !/^\d+$/.test(bits) || Number(bits) > 30)
    return `client.bridge_network_subnet is not an IPv4 subnet: ${subnet}`;
  return "";
}

/** The paths of the plugins by name. The first directory that has a name wins. */
async function findPlugins(directories: readonly string[]): Promise<ReadonlyMap<string, string>> {
  const files = new Map<string, string>();
  for (const directory of directories) {
    for (const name of await readdir(directory).catch(() => [])) {
      const file = path.join(directory, name);
      if (!files.has(name) && (await isExecutable(file))) files.set(name, file);
    }
  }
  return files;
}

/**
 * A plugin that is run without an operation prints its version: "CNI bridge plugin v1.5.0". Debian's print
 * "unknown" there, and then the newest protocol version of the next line counts, as in Nomad: jobs that Nomad has
 * stored require a version. One shell runs them all, because each spawn blocks the agent's event loop briefly.
 */
export async function pluginVersions(files: Iterable<string>): Promise<Record<string, string>> {
  // Older plugins lack the second line, and tell their protocol only when they are asked.
  const script = `for file; do (
    about=$("$file" </dev/null 2>&1)
    case $about in *unknown) more=$(CNI_COMMAND=VERSION "$file" </dev/null) ;; esac
    printf '%s\\n%s\\n' "$about" "$more"
  ) & done; wait`;
  const output = await new Promise<string>((resolve) => {
    const options = { env: { PATH: PROGRAM_PATH }, timeout: VERSION_TIMEOUT_MS };
    execFile("/bin/sh", ["-c", script, "sh", ...files], options, (_error, stdout) => resolve(stdout));
  });
  const about = output.matchAll(
    /^CNI (\S+) plugin (?:version )?(\S+)$(?:\n(?:CNI protocol versions.* |\{"cniVersion":")([\d.]+))?/gm,
  );
  return Object.fromEntries(
    [...about].map(([, plugin, version = "", protocol = version]) => [
      `plugins.cni.version.${plugin}`,
      /^v?\d/.test(version) ? version : protocol,
    ]),
  );
}

interface WrittenVersions {
  readonly cniVersion?: string;
  readonly cniVersions?: readonly string[];
}

/**
 * The newest version that the configuration supports, or 0.1.0 if it names none (cni.dev/docs/spec, "Version
 * considerations").
 */
function versionOf({ cniVersion, cniVersions = [] }: WrittenVersions): string {
  const newest = VERSIONS.findLast((version) => version === cniVersion || cniVersions.includes(version));
  return newest ?? cniVersion ?? "0.1.0";
}

/**
 * Reads the operator's network configurations: a chain from each `.conflist`, one plugin from each `.conf` or `.json`.
 */
export async function readLists(directory: string, logger: Logger): Promise<NetworkList[]> {
  const lists: NetworkList[] = [];
  for (const name of (await readdir(directory).catch(() => [])).sort()) {
    if (!/\.(conflist|conf|json)$/.test(name)) continue;
    const file = path.join(directory, name);
    try {
      const found = readJson(await readFile(file), file) as Partial<NetworkList> & PluginConfig & WrittenVersions;
      const plugins: readonly Partial<PluginConfig>[] | undefined = name.endsWith(".conflist")
        ? found.plugins
        : [found];
      if (!found.name || !plugins?.every(({ type }) => typeof type === "string"))
        throw new Error("a name and plugins with their types are expected");
      const { disableCheck = false } = found;
      lists.push({ cniVersion: versionOf(found), name: found.name, disableCheck, plugins: plugins as PluginConfig[] });
    } catch (error) {
      logger.warn("cannot use a network's configuration", { file, reason: errorMessage(error) });
    }
  }
  return lists;
}
