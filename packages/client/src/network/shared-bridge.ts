import { existsSync } from "node:fs";
import * as path from "node:path";

import { errors } from "../errors/index.js";
import type { NetworkList } from "./attachment.js";
import { runProgram } from "./run-program.js";

/** Address leases of mode `bridge` are lost on a reboot, as the namespaces are. */
export const BRIDGE_LEASES = "/var/run/cni";

/**
 * Nomad's bridge has the same name and subnet by default. If it keeps its leases elsewhere, as it does in a container,
 * a new allocation would get the address of one of its tasks. @throws `networkAbsent`
 */
export async function assertLeasesAreShared(list: NetworkList): Promise<void> {
  const conflict = existsSync(path.join(BRIDGE_LEASES, list.name)) ? undefined : await findConflict(list);
  if (conflict) throw Object.assign(errors.networkAbsent({ mode: "bridge", reason: conflict }), { recoverable: true });
}

async function findConflict({ name, plugins }: NetworkList): Promise<string | undefined> {
  const ip = (...args: string[]): Promise<string> => runProgram("ip", args).catch(() => "");
  if (name === "nomad" && (await ip("link", "show", "master", name, "type", "veth")) !== "")
    return (
      `another agent uses the bridge ${name}, and has no leases in ${BRIDGE_LEASES}: ` +
      "set another client.bridge_network_name and client.bridge_network_subnet"
    );
  const { ranges } = plugins[0]?.["ipam"] as { ranges: [[{ subnet: string }]] };
  const [[{ subnet }]] = ranges;
  // The kernel uses the first route of a subnet.
  const [, device = name] = / dev (\S+)/.exec(await ip("route", "show", subnet, "proto", "kernel")) ?? [];
  if (device === name) return undefined;
  return `the interface ${device} has the subnet ${subnet}: set another client.bridge_network_subnet`;
}
