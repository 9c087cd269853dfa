import { probeMachine } from "@steppe/probes";
import type { IngressRoutes } from "@steppe/structs";

import { runProgram } from "../../network/run-program.js";
import { addressesByRoute, addressesOf } from "./proxy-files.js";

/** The kernel repeats a lost first packet after a second. */
const PROBE_TIMEOUT_MS = 1200;

/**
 * The addresses of the silent instances that this node cannot reach either. The servers' word is not enough, because a
 * machine whose agent is away still serves.
 *
 * @param known the last result. Those of it that get no requests anyway are not probed again
 */
export async function findDeadInstances(routes: IngressRoutes, known: ReadonlySet<string>): Promise<Set<string>> {
  const routed = new Set([...addressesByRoute(routes).values()].flat());
  const probes = (routes.Silent ?? []).map(async (instance) => {
    const [address] = addressesOf([instance]);
    if (address === undefined) return [];
    if (known.has(address) && !routed.has(address)) return address;
    return (await probeMachine(instance.Address, instance.Port, PROBE_TIMEOUT_MS)) ? [] : address;
  });
  return new Set((await Promise.all(probes)).flat());
}

/** A request on a connection to a dead machine would wait for minutes. Once that is closed, Caddy repeats a GET. */
export async function closeConnectionsTo(addresses: readonly string[]): Promise<void> {
  if (addresses.length === 0) return;
  const filter = addresses.flatMap((address) => ["or", "dst", address]).slice(1);
  await runProgram("ss", ["--kill", "--tcp", "--numeric", ...filter]);
}
