import { readFile } from "node:fs/promises";
import { isIPv6 } from "node:net";
import * as os from "node:os";

import { findPrograms } from "@steppe/linux";

/** Of /proc/net/ipv6_route: a default route that the kernel has from a router's advertisement (linux/ipv6_route.h, RTF_DEFAULT and RTF_ADDRCONF). */
const ADVERTISED = 0x0005_0000;
const DEFAULT_DESTINATION = `${"0".repeat(32)} 00 `;

/** Why allocations on the bridge have no IPv6 addresses; empty where they can have them. */
export async function missingForIPv6(subnet: string, interfaces = os.networkInterfaces()): Promise<string> {
  if (subnet === "") return "client.bridge_network_subnet_ipv6 is empty";
  const [address = "", bits = ""] = subnet.split("/");
  if (!isIPv6(address) || !/^\d+$/.test(bits) || Number(bits) > 126)
    return `client.bridge_network_subnet_ipv6 is no IPv6 subnet: ${subnet}`;
  const addresses = Object.values(interfaces).flatMap((found = []) => found);
  if (!addresses.some(({ family, internal, address: own }) => family === "IPv6" && !internal && !/^fe80:/i.test(own)))
    return "the node has no IPv6 address";
  const programs = await findPrograms(["ip6tables"]);
  if (typeof programs === "string") return programs;
  return await wouldLoseRoute();
}

/**
 * A bridge needs a kernel that forwards, and one that does forgets the routes that routers advertise, unless it is told otherwise (Linux,
 * ip-sysctl, accept_ra): the node itself would be cut off.
 */
async function wouldLoseRoute(): Promise<string> {
  const setting = async (name: string): Promise<string> =>
    (await readFile(`/proc/sys/net/ipv6/conf/${name}`, "utf8").catch(() => "")).trim();
  if ((await setting("all/forwarding")) === "1") return "";
  for (const device of advertisedRoutes(await readFile("/proc/net/ipv6_route", "utf8").catch(() => "")))
    if ((await setting(`${device}/accept_ra`)) !== "2")
      return `the node would lose its default route: set net.ipv6.conf.${device}.accept_ra to 2, and start the agent again`;
  return "";
}

/** The interfaces of default routes that the kernel looks after itself. */
export function advertisedRoutes(table: string): string[] {
  const routes = table.split("\n").filter((line) => line.startsWith(DEFAULT_DESTINATION));
  return routes.flatMap((line) => {
    const [flags = "", device = ""] = line.trim().split(/\s+/).slice(8);
    return (parseInt(flags, 16) & ADVERTISED) === ADVERTISED ? [device] : [];
  });
}
