// A firewall that is loaded from a saved file has the port rules of allocations that have ended since. They take the
// connections of whoever has the port now, or publish whoever has the address now.
import { existsSync, readFileSync } from "node:fs";
import { BlockList, isIPv6 } from "node:net";
import { networkInterfaces } from "node:os";
import * as path from "node:path";

import { routedVeths } from "@steppe/linux";
import { probeMachine } from "@steppe/probes";

import { addressesOf, CLUSTER_LIST_NAME, type NetworkList, type RecordedNetwork } from "./attachment.js";
import { chainName } from "./firewall-rules.js";
import { namespaceFile } from "./namespace.js";
import { isLeasedByNomad } from "./nomad-leases.js";
import { LEASE_DIRECTORIES } from "./shared-bridge.js";

export interface KnownNetworks {
  /** By allocation. */
  readonly records: ReadonlyMap<string, RecordedNetwork>;
  readonly lists: readonly NetworkList[];
}

/** What the plugin `portmap` has written for one allocation. */
interface PortChain {
  readonly network: string;
  readonly id: string;
  readonly targets: readonly { readonly hostPort: number; readonly address: string }[];
}

const OWNER = /"dnat name: \\"([^\\]+)\\" id: \\"([\da-f-]{36})\\""/;
const TARGET = / --dport (\d+) .*--to-destination \[?([^\]\s]+)\]?:\d+$/gm;
const DISCARD_PORT = 9;
const PROBE_TIMEOUT_MS = 600;

/** The commands of `iptables-restore` that delete them, by the output of `iptables-save`. */
export async function deletionsOfStalePorts(saved: string, known: KnownNetworks): Promise<string[]> {
  const lines = [...saved.matchAll(/^-A (?:CNI-HOSTPORT-DNAT .*-j )?(CNI-DN-\S+).*/gm)];
  const deletions = [...Map.groupBy(lines, ([, chain = ""]) => chain)].map(async ([chain, matches]) => {
    const text = matches.map(([rule]) => rule).join("\n");
    const [, network, id] = OWNER.exec(text) ?? [];
    const targets = [...text.matchAll(TARGET)].map(([, port, address = ""]) => ({ hostPort: Number(port), address }));
    if (!network || !id || targets.length === 0 || !(await isStale({ network, id, targets }, known))) return [];
    // Naming each rule makes the transaction fail if the chain has changed since it was read.
    const masquerade = known.records.has(id) ? [] : masqueradeDeletions(saved, network, id);
    return [...matches.map(([rule]) => rule.replace("-A", "-D")), `-X ${chain}`, ...masquerade];
  });
  return (await Promise.all(deletions)).flat();
}

/** These rules of an ended allocation would pass for those of the next one with its address, and outlast it. */
function masqueradeDeletions(saved: string, name: string, containerId: string): string[] {
  const chain = chainName("CNI-", { list: { name }, containerId });
  const rules = saved.match(new RegExp(`^-A (${chain} .*|POSTROUTING .* -j ${chain})$`, "gm"));
  return rules ? [...rules.map((rule) => rule.replace("-A", "-D")), `-X ${chain}`] : [];
}

/** Nomad or another agent can have allocations in the same network, so an unknown ID alone proves nothing. */
async function isStale({ network, id, targets }: PortChain, { records, lists }: KnownNetworks): Promise<boolean> {
  const own = records.get(id);
  // After a reboot, an allocation can have another address.
  if (own)
    return Boolean(own.status) && targets.some(({ address }) => !addressesOf(own.result ?? {}).includes(address));
  if (existsSync(namespaceFile(id))) return false;
  if (network === CLUSTER_LIST_NAME) return true;
  const list = lists.find(({ name }) => name === network);
  if (!list) return false;
  const ipams = list.plugins.map(({ ipam }) => ipam as { type?: string; dataDir?: string } | undefined);
  const hostLocal = ipams.find((ipam) => ipam?.type === "host-local");
  if (hostLocal) {
    const directories = LEASE_DIRECTORIES.concat(hostLocal.dataDir ?? []);
    // The rules of one family have one address.
    const { address = "" } = targets[0] ?? {};
    const leases = directories.map((one) => path.join(one, network, address)).filter((file) => existsSync(file));
    if (leases.some((file) => mayBeLeasedTo(id, file))) return false;
    // An agent in a container has its leases there.
    return !(await (leases.length > 0 ? isLeasedByNomad(id, address) : isInUse(address)));
  }
  return [...records.values()].some(
    ({ attachment, result }) =>
      attachment?.list.name === network &&
      targets.some(
        ({ hostPort, address }) =>
          addressesOf(result ?? {}).includes(address) ||
          attachment.portMappings.some((one) => one.hostPort === hostPort),
      ),
  );
}

function mayBeLeasedTo(id: string, file: string): boolean {
  try {
    return readFileSync(file, "utf8").startsWith(id);
  } catch (error) {
    return (error as NodeJS.ErrnoException).code !== "ENOENT";
  }
}

/** Sends nothing to an address that only a router would lead to. */
async function isInUse(address: string): Promise<boolean> {
  const typeOf = (one: string): "ipv4" | "ipv6" => (isIPv6(one) ? "ipv6" : "ipv4");
  const connected = new BlockList();
  for (const { address: own, cidr } of Object.values(networkInterfaces()).flatMap((all) => all ?? []))
    if (cidr) connected.addSubnet(own, Number(cidr.split("/")[1]), typeOf(own));
  for (const veth of routedVeths()) connected.addAddress(veth.address);
  return connected.check(address, typeOf(address)) && (await probeMachine(address, DISCARD_PORT, PROBE_TIMEOUT_MS));
}
