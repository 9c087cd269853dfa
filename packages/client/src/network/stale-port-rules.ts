// A firewall that is loaded from a saved file has the port rules of allocations that have ended since. They take the
// connections of whoever has the port now, or publish whoever has the address now.
import { existsSync, readFileSync } from "node:fs";
import * as path from "node:path";

import { groupBy } from "@steppe/shared";

import {
  addressesOf,
  type Attachment,
  type AttachmentResult,
  CLUSTER_LIST_NAME,
  type NetworkList,
} from "./attachment.js";
import { namespaceFile } from "./namespace.js";

/** The record of an allocation's network. It has a status once the setup is complete. */
export interface RecordedNetwork {
  readonly attachment: Attachment | null;
  readonly result: AttachmentResult | null;
  readonly status: object | null;
}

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
/** Where the plugin `host-local` has its leases by default, and for mode `bridge`. */
const LEASE_DIRECTORIES = ["/var/lib/cni/networks", "/var/run/cni"];

/** The commands of `iptables-restore` that delete them, by the output of `iptables-save`. */
export function deletionsOfStalePorts(saved: string, known: KnownNetworks): string[] {
  const lines = [...saved.matchAll(/^-A (?:CNI-HOSTPORT-DNAT .*-j )?(CNI-DN-\S+).*/gm)];
  return [...groupBy(lines, ([, chain = ""]) => chain)].flatMap(([chain, matches]) => {
    const text = matches.map(([rule]) => rule).join("\n");
    const [, network, id] = OWNER.exec(text) ?? [];
    const targets = [...text.matchAll(TARGET)].map(([, port, address = ""]) => ({ hostPort: Number(port), address }));
    if (!network || !id || targets.length === 0 || !isStale({ network, id, targets }, known)) return [];
    // Naming each rule makes the transaction fail if the chain has changed since it was read.
    return [...matches.map(([rule]) => rule.replace("-A", "-D")), `-X ${chain}`];
  });
}

/** Nomad or another agent can have allocations in the same network, so an unknown ID alone proves nothing. */
function isStale({ network, id, targets }: PortChain, { records, lists }: KnownNetworks): boolean {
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
    return !targets.some(({ address }) =>
      directories.some((one) => mayBeLeasedTo(id, path.join(one, network, address))),
    );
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
