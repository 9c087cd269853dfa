import { mkdir, readFile, writeFile } from "node:fs/promises";
import { isIP } from "node:net";
import * as path from "node:path";

import type { Address } from "@steppe/sidecar";
import type { AllocNetworkStatus } from "@steppe/structs";

const HOST_RESOLV_CONF = "/etc/resolv.conf";
/** The upstream servers of systemd-resolved, for hosts whose /etc/resolv.conf names only its loopback stub. */
const UPSTREAM_RESOLV_CONF = "/run/systemd/resolve/resolv.conf";

/**
 * Writes the resolv.conf(5) of a group's own network. `first` is the node's name server there. The others stay in the
 * file, and answer if that one fails.
 */
export async function writeResolver(file: string, dns: AllocNetworkStatus["DNS"], first?: string): Promise<void> {
  const [host, upstream] = await readHostFiles();
  await mkdir(path.dirname(file), { recursive: true, mode: 0o711 });
  const own = first === undefined || dns?.Servers?.length ? "" : `nameserver ${first}\n`;
  await writeFile(file, own + resolverText(dns, host, upstream), { mode: 0o644 });
}

/**
 * Where the node's name server sends other names. The servers of a job's `dns` block are never asked from the node's
 * own network, whose addresses and firewall are not the group's. Nor is the node's loopback for a confined namespace.
 */
export async function forwardersOf(dns: AllocNetworkStatus["DNS"], isConfined: boolean): Promise<Address[]> {
  if (dns?.Servers?.length) return [];
  const [host, upstream] = await readHostFiles();
  const lines = linesOf(isConfined ? resolverText(null, host, upstream) : host);
  const hosts = lines.map((line) => /^nameserver\s+(\S+)/.exec(line)?.[1] ?? "").filter(isIP);
  return hosts.map((address) => ({ host: address, port: 53 }));
}

function readHostFiles(): Promise<[string, string]> {
  const read = (file: string): Promise<string> => readFile(file, "utf8").catch(() => "");
  return Promise.all([read(HOST_RESOLV_CONF), read(UPSTREAM_RESOLV_CONF)]);
}

/**
 * Settings that the job omits come from the host, except for loopback name servers, which the namespace cannot reach.
 */
export function resolverText(dns: AllocNetworkStatus["DNS"], host: string, upstream: string): string {
  const own = linesOf(host);
  const inherited = own.some(isReachableServer) ? own : linesOf(upstream);
  const { Servers: servers, Searches: searches, Options: options } = dns ?? {};
  const lines = [
    ...(servers?.length ? servers.map((server) => `nameserver ${server}`) : inherited.filter(isReachableServer)),
    ...(searches?.length
      ? [`search ${searches.join(" ")}`]
      : inherited.filter((line) => /^(search|domain)\s/.test(line))),
    ...(options?.length ? [`options ${options.join(" ")}`] : inherited.filter((line) => /^options\s/.test(line))),
  ];
  return lines.map((line) => `${line.replace(/[\r\n]/g, " ")}\n`).join("");
}

const linesOf = (text: string): string[] => text.split("\n").map((line) => line.trim());
const isReachableServer = (line: string): boolean => /^nameserver\s+(?!127\.|::1)/.test(line);
