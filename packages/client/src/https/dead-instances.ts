import type { IngressRoutes } from "@steppe/structs";

import { findDeadAddresses } from "../network/dead-machines.js";
import { runProgram } from "../network/run-program.js";
import { addressesByRoute, addressesOf } from "./proxy-files.js";

/** The kernel repeats a lost first packet after a second. */
const PROBE_TIMEOUT_MS = 1200;

/** The instances of silent nodes that a proxy's own machine cannot reach either. */
export class DeadInstances {
  addresses: ReadonlySet<string> = new Set();

  /** `write` must take `addresses` out of the routes. Returns whether another probe is needed later. */
  async probe(routes: IngressRoutes, write: () => Promise<void>, hasConnections = true): Promise<boolean> {
    const known = this.addresses;
    if (!routes.Silent?.length && known.size === 0) return false;
    this.addresses = await findDeadInstances(routes, known);
    await write();
    if (hasConnections) await closeConnectionsTo([...this.addresses].filter((address) => !known.has(address)));
    return true;
  }
}

/** `known` is the last result. Those of it that get no requests anyway are not probed again. */
export async function findDeadInstances(routes: IngressRoutes, known: ReadonlySet<string>): Promise<Set<string>> {
  const routed = new Set([...addressesByRoute(routes).values()].flat());
  const suspects = (routes.Silent ?? []).flatMap((instance) =>
    addressesOf([instance]).map((address) => {
      const isKnownDead = known.has(address) && !routed.has(address);
      return { address, host: instance.Address, port: instance.Port, isKnownDead };
    }),
  );
  return new Set(await findDeadAddresses(suspects, PROBE_TIMEOUT_MS));
}

/** A request on a connection to a dead machine would wait for minutes. Once that is closed, Caddy repeats a GET. */
export async function closeConnectionsTo(addresses: readonly string[]): Promise<void> {
  if (addresses.length === 0) return;
  const filter = addresses.flatMap((address) => ["or", "dst", address]).slice(1);
  await runProgram("ss", ["--kill", "--tcp", "--numeric", ...filter]);
}
