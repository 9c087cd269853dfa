import { execFile } from "node:child_process";
import { readdir, readFile } from "node:fs/promises";
import { isIPv4 } from "node:net";
import * as path from "node:path";

import { findPrograms, isExecutable } from "@steppe/linux";
import { errorMessage, type Logger } from "@steppe/shared";
import { readJson } from "@steppe/shared/json";

import type { ClientConfig } from "../config/config.js";
import { CLIENT } from "../config/settings.js";
import { missingForIPv6 } from "./bridge-ipv6.js";
import { type NetworkList, NetworkPlugins, type PluginConfig, PROGRAM_PATH, VERSIONS } from "./cni.js";

/** Versions of the specification differ in what results look like; this one every plugin in use still speaks. */
const VERSION = "0.4.0";
const BRIDGE_PLUGINS = ["loopback", "bridge", "host-local", "firewall", "portmap"];
const PROGRAMS = ["unshare", "nsenter", "mount", "umount"] as const;
const ABOUT_MS = 10_000;
/** The kernel's limit for names of interfaces. */
const INTERFACE_NAME_MAX = 15;

export type NamespacePrograms = Readonly<Record<(typeof PROGRAMS)[number], string>>;

/** What this node can connect the namespaces of allocations to. */
export interface NodeNetworks {
  readonly plugins: NetworkPlugins;
  /** What it takes to make namespaces; a text says what is lacking. */
  readonly programs: NamespacePrograms | string;
  /** By the mode that jobs ask for: `bridge`, `cni/NAME`. */
  readonly lists: ReadonlyMap<string, NetworkList>;
  readonly attributes: Readonly<Record<string, string>>;
  /** Ports are mapped for one address of the machine each, not for all: see `client.bind_wildcard_default_host_network`. */
  readonly bindsAddresses: boolean;
}

/** Every namespace has it, whatever else it is connected to. */
export const LOOPBACK: NetworkList = { cniVersion: VERSION, name: "steppe-loopback", plugins: [{ type: "loopback" }] };

/** Finds out which networks there can be; the log says why there is no bridge. */
export async function findNodeNetworks(config: ClientConfig, logger: Logger): Promise<NodeNetworks> {
  const settings = CLIENT.settle(config);
  const directories = settings.cni_path.split(":").filter(Boolean);
  const files = await findPlugins(directories);
  const programs = await findGround();
  const missing = typeof programs === "string" ? programs : await missingForBridge(config, directories, files);
  const lists = new Map<string, NetworkList>();
  const missingIPv6 = missing || (await missingForIPv6(settings.bridge_network_subnet_ipv6));
  if (missing === "") lists.set("bridge", bridgeList(config, missingIPv6 === ""));
  else logger.info("this node offers no bridge networks", { missing });
  if (missing !== missingIPv6) logger.info("bridge networks have no IPv6 addresses", { missing: missingIPv6 });
  if (typeof programs !== "string")
    for (const list of await readLists(settings.cni_config_dir, logger)) lists.set(`cni/${list.name}`, list);
  return {
    plugins: new NetworkPlugins(directories),
    programs,
    lists,
    attributes: {
      ...(files.size > 0 && (await pluginVersions(files.values()))),
      ...(missing === ""
        ? { "nomad.bridge.hairpin_mode": String(settings.bridge_network_hairpin_mode) }
        : { "steppe.bridge.missing": missing }),
    },
    bindsAddresses: Object.keys(settings.host_network).length > 0 || !settings.bind_wildcard_default_host_network,
  };
}

/** The network of mode `bridge`, as Nomad's documentation describes it (networking, "CNI plugins and bridge networking"). */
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
          // Forgotten at a reboot, as the namespaces are.
          dataDir: "/var/run/cni",
        },
      },
      { type: "firewall", backend: "iptables", iptablesAdminChainName: "NOMAD-ADMIN" },
      { type: "portmap", capabilities: { portMappings: true }, snat: true },
    ],
  };
}

async function findGround(): Promise<NamespacePrograms | string> {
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
    return `client.bridge_network_name is no name of an interface: ${name}`;
  const [address = "", bits = ""] = subnet.split("/");
  if (!isIPv4(address) || !/^\d+$/.test(bits) || Number(bits) > 30)
    return `client.bridge_network_subnet is no IPv4 subnet: ${subnet}`;
  return "";
}

/** The programs in the plugins' directories by their names; of several the first counts. */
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
 * A plugin that is run without an operation says what it is: "CNI bridge plugin v1.5.0". One shell asks them all at once, since each process
 * that the agent starts itself holds it up.
 */
async function pluginVersions(files: Iterable<string>): Promise<Record<string, string>> {
  const script = 'for file; do "$file" </dev/null 2>&1 & done; wait';
  const output = await new Promise<string>((resolve) => {
    const options = { env: { PATH: PROGRAM_PATH }, timeout: ABOUT_MS };
    execFile("/bin/sh", ["-c", script, "sh", ...files], options, (_error, stdout) => resolve(stdout));
  });
  const about = output.matchAll(/^CNI (\S+) plugin (?:version )?(\S+)$/gm);
  return Object.fromEntries([...about].map(([, plugin, version]) => [`plugins.cni.version.${plugin}`, version ?? ""]));
}

interface WrittenVersions {
  readonly cniVersion?: string;
  readonly cniVersions?: readonly string[];
}

/** The newest that the configuration is for; the first one of all where it says nothing (cni.dev/docs/spec, "Version considerations"). */
function versionOf({ cniVersion, cniVersions = [] }: WrittenVersions): string {
  const newest = VERSIONS.findLast((version) => version === cniVersion || cniVersions.includes(version));
  return newest ?? cniVersion ?? "0.1.0";
}

/** The networks that the operator describes: `.conflist` files hold lists, `.conf` and `.json` files one plugin each. */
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
