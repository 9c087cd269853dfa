import type { Configuration } from "@steppe/agent/configuration";
import { LOG_VERSION } from "@steppe/agent/machine-setup";
import { version } from "@steppe/agent/version";
import { splitAddress } from "@steppe/api";
import type { JoinCheck, JoinRequest } from "@steppe/structs";

import { shortId } from "../../formatting.js";
import type { Invocation } from "../../invocation.js";
import type { VerifiedCluster } from "../../objects/cluster-token.js";
import { acceptsConnection } from "../../reachability.js";
import { setupErrors } from "./errors.js";
import { clusterListeners, withPortsOpen } from "./ports.js";

/** How a machine presents itself to the servers. */
export type Applicant = Omit<JoinRequest, "PublicKey">;

/** A machine that the cluster has accepted. */
export interface Enrollment {
  readonly configuration: Configuration;
  readonly check: JoinCheck;
}

/** Returns a warning if the versions differ. @throws if this machine's version cannot join */
export function checkVersion(
  isServer: boolean,
  { Version: theirs, LogVersion }: Pick<JoinCheck, "Version" | "LogVersion">,
  own = version(),
): string | undefined {
  if (isServer && LOG_VERSION < LogVersion) throw setupErrors.tooOld({ own, theirs });
  const release = (text: string): string => text.split(".").slice(0, 2).join(".");
  const isNewer = release(own).localeCompare(release(theirs), "en", { numeric: true }) > 0;
  if (!isServer && isNewer) throw setupErrors.tooNew({ own, theirs });
  return own === theirs ? undefined : `Warning: this machine has Steppe ${own}, and a server has ${theirs}`;
}

/** Prints what the operator should know of the servers' response. @throws if this machine's version cannot join */
export function noteCheck(invocation: Invocation, isServer: boolean, check: JoinCheck): void {
  const warning = checkVersion(isServer, check);
  if (warning !== undefined) invocation.note(warning);
  if (check.PredecessorID !== "")
    invocation.note(
      `Note: if this machine was reset, run \`steppe cluster remove ${shortId(check.PredecessorID)}\` for its earlier identity`,
    );
}

/**
 * Checks that this machine reaches every server that is alive, and that each of them reaches this machine. `running` is
 * the configuration of an agent that may hold its ports, which are left out.
 */
export async function checkPorts(
  cluster: VerifiedCluster,
  servers: JoinCheck["Servers"],
  applicant: Applicant,
  configuration: Configuration,
  running?: Configuration,
): Promise<void> {
  const targets = servers.flatMap(({ HTTP, RPC, Serf }) => (configuration.server ? [HTTP, RPC, Serf] : [HTTP]));
  const reached = await Promise.all(targets.map(splitAddress).map(({ host, port }) => acceptsConnection(host, port)));
  const blocked = targets.filter((_, index) => !reached[index]);
  if (blocked.length > 0) throw setupErrors.outboundBlocked({ addresses: blocked.join(", ") });

  const Ports = clusterListeners(configuration, running).map(
    (name) => splitAddress(configuration.advertise[name]).port,
  );
  const checkFrom = async (server: string, Nonce: string): Promise<void> => {
    const check = await cluster.connect(server).request("checkJoin", { body: { ...applicant, Ports, Nonce } });
    if (check.UnreachablePorts.length > 0)
      throw setupErrors.inboundBlocked({
        server,
        address: applicant.Address,
        ports: check.UnreachablePorts.join(", "),
      });
  };
  await withPortsOpen(
    configuration,
    (nonce) => Promise.all(servers.map(({ HTTP }) => checkFrom(HTTP, nonce))),
    running,
  );
}
