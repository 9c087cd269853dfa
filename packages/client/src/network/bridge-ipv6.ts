import { readFile } from "node:fs/promises";
import { isIPv6 } from "node:net";
import * as os from "node:os";

import { findPrograms } from "@steppe/linux";

/**
 * The flags in /proc/net/ipv6_route of a default route from a router advertisement (linux/ipv6_route.h, RTF_DEFAULT and
 * RTF_ADDRCONF).
 */
const ADVERTISED = 0x0005_0000;
const DEFAULT_DESTINATION = `${"0".repeat(32)} 00 `;

/** The reason why allocations on the bridge cannot have IPv6 addresses, or "" if they can. */
export async function missingForIPv6(subnet: string, interfaces = os.networkInterfaces()): Promise<string> {
  if (subnet === "") return "client.bridge_network_subnet_ipv6 is empty";
  const [address = "", bits = ""] = subnet.split("/");
  if (!isIPv6(address) || !/^\d+$/.test(bits) || Number(bits) > 126)
    return `client.bridge_network_subnet_ipv6 is not an IPv6 subnet: ${subnet}`;
  const addresses = Object.values(interfaces).flatMap((found = []) => found);
  if (!addresses.some(({ family, internal, address: own }) => family === "IPv6" && !internal && !/^fe80:/i.test(own)))
    return "the node has no IPv6 address";
  const programs = await findPrograms(["ip6tables"]);
  if (typeof programs === "string") return programs;
  return await wouldLoseRoute();
}

/**
 * A bridge enables forwarding, and a forwarding kernel drops routes from router advertisements unless `accept_ra` is 2
 * (Linux, ip-sysctl). That would disconnect the node itself. Returns a message if so, or "".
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

/** The interfaces whose default route comes from a router advertisement. */
export function advertisedRoutes(table: string): string[] {
  const routes = table.split("\n").filter((line) => line.startsWith(DEFAULT_DESTINATION));
  return routes.flatMap((line) => {
    const [flags = "", device = ""] = line.trim().split(/\s+/).slice(8);
    return (parseInt(flags, 16) & ADVERTISED) === ADVERTISED ? [device] : [];
  });
}
