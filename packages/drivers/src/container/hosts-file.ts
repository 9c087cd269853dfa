// A container that joins its group's network gets /etc/hosts from the agent. The engine does not know that network's
// addresses, and refuses `extra_hosts` for it.
import { mkdir, writeFile } from "node:fs/promises";
import { isIP } from "node:net";
import * as path from "node:path";

import type { ConfigReader } from "../config/config-reader.js";
import type { TaskConfig } from "../contract/driver.js";
import { errors } from "../contract/errors.js";

const STANDARD_LINES = [
  "127.0.0.1 localhost",
  "::1 localhost ip6-localhost ip6-loopback",
  "fe00::0 ip6-localnet",
  "ff00::0 ip6-mcastprefix",
  "ff02::1 ip6-allnodes",
  "ff02::2 ip6-allrouters",
  "ff02::3 ip6-allhosts",
];

/** Beside the driver's state directory, which the user of a rootless engine cannot enter. */
export const hostsFile = ({ stateDirectory }: TaskConfig): string => `${stateDirectory}.hosts`;

/** The host name in the group's network. By default Docker takes it from the ID of the pause container. */
export function groupHostname({ network, allocationId }: TaskConfig): string {
  return network?.hostname || (network?.container ?? allocationId.replaceAll("-", "")).slice(0, 12);
}

/** Does nothing unless the container joins its group's network. @throws `badConfig` */
export async function writeHostsFile(reader: ConfigReader, task: TaskConfig, hostname: string): Promise<void> {
  if (task.network === undefined || reader.string("network_mode") !== "") return;
  // In a network without an address, programs that look up their own name should still start.
  const addresses = task.network.addresses.length > 0 ? task.network.addresses : ["127.0.1.1"];
  const own = addresses.map((address) => `${address} ${hostname.replace(/\s/g, "")}`);
  const lines = [...STANDARD_LINES, ...own, ...reader.strings("extra_hosts").map(extraLine)];
  await mkdir(path.dirname(hostsFile(task)), { recursive: true, mode: 0o711 });
  await writeFile(hostsFile(task), `${lines.join("\n")}\n`, { mode: 0o644 });
}

function extraLine(entry: string): string {
  const [, names, address = ""] = /^([^:=\n\r]+)[:=]\[?([^\]]*)\]?$/.exec(entry) ?? [];
  if (isIP(address) !== 0) return `${address} ${names}`;
  throw errors.badConfig({ field: "extra_hosts", expected: `"NAME:IP" texts in a group's network, and not ${entry}` });
}
