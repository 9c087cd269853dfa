import { mkdir, readFile, writeFile } from "node:fs/promises";
import * as path from "node:path";

import type { AllocNetworkStatus } from "@steppe/structs";

const MACHINES = "/etc/resolv.conf";
/** What systemd-resolved asks itself, where programs are to ask it on a loopback address. */
const BEHIND_RESOLVED = "/run/systemd/resolve/resolv.conf";

/** Writes the resolv.conf(5) of a group's own network. */
export async function writeResolver(file: string, dns: AllocNetworkStatus["DNS"]): Promise<void> {
  const [machines, behind] = await Promise.all(
    [MACHINES, BEHIND_RESOLVED].map((source) => readFile(source, "utf8").catch(() => "")),
  );
  await mkdir(path.dirname(file), { recursive: true, mode: 0o711 });
  await writeFile(file, resolverText(dns, machines ?? "", behind ?? ""), { mode: 0o644 });
}

/** What the job does not say is as on the machine, but for servers on its loopback address, which nobody reaches from another network. */
export function resolverText(dns: AllocNetworkStatus["DNS"], machines: string, behind: string): string {
  const own = linesOf(machines);
  const inherited = own.some(isReachableServer) ? own : linesOf(behind);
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
