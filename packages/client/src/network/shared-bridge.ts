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
export async function assertLeasesAreShared({ name }: NetworkList): Promise<void> {
  if (name !== "nomad" || existsSync(path.join(BRIDGE_LEASES, name))) return;
  if ((await runProgram("ip", ["link", "show", "master", name, "type", "veth"]).catch(() => "")) === "") return;
  const reason =
    `another agent uses the bridge ${name}, and has no leases in ${BRIDGE_LEASES}: ` +
    "set another client.bridge_network_name and client.bridge_network_subnet";
  throw Object.assign(errors.networkAbsent({ mode: "bridge", reason }), { recoverable: true });
}
