// A container that joins its group's network gets /etc/hosts from the agent. The engine does not know that network's
// addresses, and refuses `extra_hosts` for it.
import { isIP } from "node:net";

import { isLikeCompose } from "@steppe/structs";

import type { ConfigReader } from "../config/config-reader.js";
import type { TaskConfig } from "../contract/driver.js";
import { errors } from "../contract/errors.js";
import { hostsFile, writeHostLines } from "../contract/hosts-file.js";

/** The host name in the group's network. By default Docker takes it from the ID of the pause container. */
export function groupHostname({ network, allocationId }: TaskConfig): string {
  return network?.hostname || (network?.container ?? allocationId.replaceAll("-", "")).slice(0, 12);
}

/** Does nothing unless the container joins its group's network. @throws `badConfig` */
export async function writeHostsFile(reader: ConfigReader, task: TaskConfig, hostname: string): Promise<void> {
  if (task.network === undefined || reader.string("network_mode") !== "") return;
  // In a network without an address, programs that look up their own name should still start.
  const addresses = task.network.addresses.length > 0 ? task.network.addresses : ["127.0.1.1"];
  // The group's names otherwise mean its virtual address, on which no program can listen.
  const names = [hostname.replace(/\s/g, ""), ...((isLikeCompose(task.config) && task.network.groupNames) || [])];
  const own = addresses.flatMap((address) => [...new Set(names)].map((name) => `${address} ${name}`));
  await writeHostLines(hostsFile(task), [...own, ...reader.strings("extra_hosts").map(extraLine)]);
}

function extraLine(entry: string): string {
  const [, names, address = ""] = /^([^:=\n\r]+)[:=]\[?([^\]]*)\]?$/.exec(entry) ?? [];
  if (isIP(address) !== 0) return `${address} ${names}`;
  throw errors.badConfig({ field: "extra_hosts", expected: `"NAME:IP" texts in a group's network, and not ${entry}` });
}
