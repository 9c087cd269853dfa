import { mkdir, readFile, writeFile } from "node:fs/promises";
import * as path from "node:path";

import type { AllocNetworkStatus } from "@steppe/structs";

const HOST_RESOLV_CONF = "/etc/resolv.conf";
/** The upstream servers of systemd-resolved, for hosts whose /etc/resolv.conf names only its loopback stub. */
const UPSTREAM_RESOLV_CONF = "/run/systemd/resolve/resolv.conf";

/** Writes the resolv.conf(5) of a group's own network. */
export async function writeResolver(file: string, dns: AllocNetworkStatus["DNS"]): Promise<void> {
  const [host, upstream] = await Promise.all(
    [HOST_RESOLV_CONF, UPSTREAM_RESOLV_CONF].map((source) => readFile(source, "utf8").catch(() => "")),
  );
  await mkdir(path.dirname(file), { recursive: true, mode: 0o711 });
  await writeFile(file, resolverText(dns, host ?? "", upstream ?? ""), { mode: 0o644 });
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
