import { BlockList } from "node:net";

import type { Family } from "./iptables.js";
import { runProgram } from "./run-program.js";

const LOCAL_ROUTE = /^local ([\da-f]*[.:][^\s/]*)(?:\/(\d+))?/gm;

/**
 * Returns a test for the addresses on which the node publishes ports. `os.networkInterfaces` lacks those that are local
 * only by a route, and those of a card without a carrier. @throws `networkFailed`
 */
export async function readLocalAddresses(family: Family): Promise<(address: string) => boolean> {
  const [flag, type, allBits] = family === "iptables" ? (["-4", "ipv4", 32] as const) : (["-6", "ipv6", 128] as const);
  const routes = await runProgram("ip", [flag, "route", "show", "table", "local"]);
  const local = new BlockList();
  for (const [, first = "", bits] of routes.matchAll(LOCAL_ROUTE))
    local.addSubnet(first, Number(bits ?? allBits), type);
  return (address) => local.check(address, type);
}
