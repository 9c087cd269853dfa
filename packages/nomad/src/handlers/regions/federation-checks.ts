import { connect } from "node:tls";

import { machineAuthorityOf, machineErrors, requireManagedTls, trustedRoots } from "@steppe/access";
import { splitAddress } from "@steppe/api";
import { originOf, parseCertificates, regionServerOf, requiredLogVersion, respondingServers } from "@steppe/peers";
import { followedRegion } from "@steppe/pipeline";
import type { ServerContext } from "@steppe/server-context";
import { errorMessage, systemClock } from "@steppe/shared";
import { isFederated, newRegion } from "@steppe/state";
import { type Region, REGIONS_LOG_VERSION } from "@steppe/structs";

import { errors } from "./errors.js";

const SERVERS_MAX = 32;
const ROOTS_BYTES_MAX = 16 * 1024;
const HANDSHAKE_TIMEOUT_MS = 5000;
const NAME = /^[\w-]{1,128}$/;
const ADDRESS = /^([\w.-]{1,253}|\[[0-9a-f:.]{2,45}\]):\d{1,5}$/i;

/** @throws 400 while the region has a server that knows no table of regions */
export function requireRegionTable({ state, config }: ServerContext): void {
  if (requiredLogVersion(state) < REGIONS_LOG_VERSION) throw errors.needsUpgrade({ region: config.region });
}

/** Only the authoritative region admits another, because it stores the joiner's policies. @throws 400, 409 */
export function requireAdmittingRegion(context: ServerContext): void {
  requireManagedTls(context);
  requireRegionTable(context);
  const authority = followedRegion(context);
  if (authority !== undefined) throw errors.notAuthoritative({ authority });
}

/** This region as it is now, with the servers that are alive. */
export function ownRegion({ state, config, members, clock }: ServerContext): Region {
  const [authority, stored] = [machineAuthorityOf(state), state.get("regions", config.region)];
  if (authority === undefined) throw machineErrors.noAuthority();
  return {
    ...(stored && isFederated(stored) ? stored : { ...newRegion(config.region), ClusterID: originOf(state) }),
    Roots: trustedRoots(authority, clock.nowMs()),
    Servers: respondingServers(members, config.region).map(regionServerOf),
  };
}

/** @throws 400 */
export function checkRegion({ Name, Roots }: Pick<Region, "Name" | "Roots">, addresses: readonly string[]): void {
  const invalid = (cause?: unknown): Error => errors.invalidRegion({ max: SERVERS_MAX }, cause);
  const isAddress = (address: string): boolean => ADDRESS.test(address) && splitAddress(address).port <= 65535;
  const hasServers = addresses.length > 0 && addresses.length <= 2 * SERVERS_MAX && addresses.every(isAddress);
  if (!NAME.test(Name) || !hasServers || Roots.length > ROOTS_BYTES_MAX) throw invalid();
  try {
    // Without a root, Node would trust the public authorities.
    if (parseCertificates(Roots).length === 0) throw invalid();
  } catch (error) {
    throw invalid(error);
  }
}

export const addressesOf = ({ Servers }: Region): string[] => Servers.flatMap(({ HTTP, Serf }) => [HTTP, Serf]);

/** Checks that a server of the region answers at each of its addresses. @throws 409 with the others */
export async function checkReachable({ config }: ServerContext, region: Region): Promise<void> {
  const failures = await Promise.all(addressesOf(region).map((address) => handshakeFailure(address, region)));
  const list = failures.filter(Boolean).join("\n");
  if (list !== "") throw errors.portsBlocked({ server: config.name, from: config.region, to: region.Name, list });
}

/** A plain connection would not do: private addresses of two providers overlap, so it may reach another machine. */
function handshakeFailure(address: string, { Name, Roots }: Region): Promise<string> {
  return new Promise((resolve) => {
    const socket = connect({ ...splitAddress(address), ca: Roots, servername: `server.${Name}.nomad` });
    const finish = (reason: string): void => {
      timer.clear();
      socket.destroy();
      resolve(reason && `  ${address}: ${reason}`);
    };
    const timer = systemClock.after(HANDSHAKE_TIMEOUT_MS, () => finish("no answer"));
    socket.once("secureConnect", () => finish(""));
    socket.on("error", (error) => finish(errorMessage(error)));
  });
}
