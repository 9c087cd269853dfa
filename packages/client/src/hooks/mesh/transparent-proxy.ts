// Transparent proxying: the firewall of the group's own network sends virtual addresses to the sidecar, and closes the
// application's ports to the outside. All of it ends with the namespace, so nothing is undone.
import { execFile } from "node:child_process";
import { readFile, writeFile } from "node:fs/promises";
import { isIP, isIPv4 } from "node:net";

import { findPrograms } from "@steppe/linux";
import type { SidecarSettings } from "@steppe/sidecar";
import { groupPorts, hasProxyTask, type TransparentProxy } from "@steppe/structs";

import { namespaceFile } from "../../network/namespace.js";
import type { NodeNetworks } from "../../network/node-networks.js";
import { innerPort } from "../../tasks/mesh.js";
import type { TaskEnvironment } from "../../tasks/task-environment.js";
import type { AllocationContext } from "../hook.js";
import { errors } from "./errors.js";
import { CONNECT_TIMEOUT_MS, proxySettings } from "./proxy-settings.js";

const VIRTUAL_NETWORK = "240.0.0.0/4";
const DEFAULT_PORT = 15001;
/** Not 127.0.0.1, where an application may have a name server of its own. */
export const NAME_SERVER = { host: "127.0.0.153", port: 53 };
const TIMEOUT_MS = 20_000;

const portOf = ({ OutboundPort }: TransparentProxy): number => OutboundPort || DEFAULT_PORT;

export async function transparentSettings(
  block: TransparentProxy,
  resolverFile: string,
  catalogDomain: string | undefined,
): Promise<SidecarSettings["transparent"]> {
  const listener = { port: portOf(block), connectTimeoutMs: CONNECT_TIMEOUT_MS };
  if (block.NoDNS) return listener;
  const forwarders = [...(await readFile(resolverFile, "utf8")).matchAll(/^nameserver\s+(\S+)/gm)]
    .map(([, host = ""]) => ({ host, port: NAME_SERVER.port }))
    .filter(({ host }) => host !== NAME_SERVER.host && isIP(host) !== 0);
  const agentDomain = catalogDomain?.toLowerCase().replace(/^\.|\.$/g, "");
  return { ...listener, dns: { listen: NAME_SERVER, forwarders, agentDomain } };
}

/** Sets the route, the firewall and the tasks' first name server. It can be repeated. @throws `proxyFailed` */
export async function redirectTraffic(
  block: TransparentProxy,
  context: AllocationContext,
  environment: TaskEnvironment,
  { programs }: NodeNetworks,
): Promise<void> {
  const tools = await findPrograms(["ip", "iptables-restore", "ip6tables-restore"]);
  if (typeof programs === "string") throw errors.proxyFailed({ reason: programs });
  if (typeof tools === "string") throw errors.proxyFailed({ reason: `${tools}, and transparent_proxy needs it` });
  const enter = [programs.nsenter, `--net=${namespaceFile(context.allocation.ID)}`];
  const filter = filterTable(openPorts(block, context, environment));
  await run([...enter, tools.ip, "route", "replace", "local", VIRTUAL_NETWORK, "dev", "lo"]);
  await run([...enter, tools["iptables-restore"], "--wait"], natTable(block) + filter);
  if (context.networkStatus.AddressIPv6) await run([...enter, tools["ip6tables-restore"], "--wait"], filter);
  if (block.NoDNS) return;
  const { resolverFile } = context.directory;
  const [line, text] = [`nameserver ${NAME_SERVER.host}\n`, await readFile(resolverFile, "utf8")];
  if (!text.startsWith(line)) await writeFile(resolverFile, line + text);
}

/** The listeners of the group's proxies, static ports, and those that the job excludes. */
function openPorts(block: TransparentProxy, { allocation, group }: AllocationContext, env: TaskEnvironment): number[] {
  const ofProxies = (group.Services ?? []).filter(hasProxyTask).flatMap((service) => {
    const { inbound, exposed, metrics, upstreams } = proxySettings(allocation, service, (text) =>
      env.interpolate(text),
    );
    const listeners = inbound ? [inbound, ...exposed] : upstreams;
    return [...listeners.map(({ listen }) => listen.port), metrics?.port ?? 0];
  });
  const statics = groupPorts(group).filter(({ Value }) => Value);
  const labels = [...statics.map(({ Label }) => Label), ...(block.ExcludeInboundPorts ?? [])];
  return [...new Set([...ofProxies, ...labels.map((label) => innerPort(allocation, label))])].filter(Boolean);
}

const table = (name: string, rules: readonly string[]): string => [`*${name}`, ...rules, "COMMIT", ""].join("\n");

function filterTable(ports: readonly number[]): string {
  return table("filter", [
    "-A INPUT -i lo -j ACCEPT",
    ...ports.map((port) => `-A INPUT -p tcp --dport ${port} -j ACCEPT`),
    "-A INPUT -p tcp --syn -j REJECT --reject-with tcp-reset",
  ]);
}

/** DNAT without an address changes only the port. REDIRECT would lose the address, which Node could not read back. */
function natTable(block: TransparentProxy): string {
  const networks = (block.ExcludeOutboundCIDRs ?? []).map((cidr) => cidr.split("/"));
  const excluded = [
    ...(block.ExcludeOutboundPorts ?? []).map((port) => `--dport ${port}`),
    ...networks.filter(([address = ""]) => isIPv4(address)).map(([address, bits]) => `-d ${address}/${Number(bits)}`),
    ...(block.ExcludeUIDs ?? []).map((uid) => `-m owner --uid-owner ${Number(uid)}`),
  ];
  return table("nat", [
    ...excluded.map((match) => `-A OUTPUT -p tcp ${match} -j RETURN`),
    `-A OUTPUT -p tcp -d ${VIRTUAL_NETWORK} -j DNAT --to-destination :${portOf(block)}`,
  ]);
}

function run([program = "", ...args]: readonly string[], input = ""): Promise<void> {
  return new Promise((resolve, reject) => {
    const child = execFile(program, args, { timeout: TIMEOUT_MS }, (error, _stdout, stderr) =>
      error ? reject(errors.proxyFailed({ reason: stderr.trim() || error.message }, error)) : resolve(),
    );
    // A program that has failed does not read its input, and its exit is reported above.
    child.stdin?.on("error", () => undefined).end(input);
  });
}
