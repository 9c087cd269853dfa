import * as path from "node:path";

import { type JsonTransportOptions, type PortableTls, splitAddress } from "@steppe/api";
import type { Listener } from "@steppe/linux";
import { type Logger, systemClock } from "@steppe/shared";
import { NETWORK_ATTRIBUTES } from "@steppe/structs";

import { type OwnRow, reportFailure } from "../fingerprint/failure-attribute.js";
import type { NodeIdentity } from "../servers/node-identity.js";
import type { ServerPool } from "../servers/server-pool.js";
import type { Access } from "./messages.js";
import { Standby } from "./standby.js";

/** A full disk does not affect it, but only root can create it. */
const SOCKET_DIRECTORY = "/run/steppe-standby";

interface Agent extends OwnRow {
  readonly identity: NodeIdentity;
  readonly pool: ServerPool;
  readonly tls?: JsonTransportOptions["tls"];
  readonly portableTls?: () => PortableTls;
  readonly httpAdvertiseAddress: string;
  readonly lockFile?: string;
  readonly listeners?: readonly Listener[];
  /** The client's state directory. */
  readonly directory: string;
  readonly logger: Logger;
}

/** The standby gets the agent's present credentials and servers, through a pipe. No file with a name has them. */
export function createStandby(agent: Agent): Standby {
  const { identity, directory, logger } = agent;
  const isRoot = process.getuid?.() === 0;
  return new Standby({
    socketFile: isRoot ? path.join(SOCKET_DIRECTORY, identity.nodeId) : path.join(directory, "standby", "socket"),
    workingDirectory: directory,
    access: () => accessOf(agent),
    report: (failure) => reportFailure(agent, NETWORK_ATTRIBUTES.standbyFailure, failure),
    clock: systemClock,
    logger,
  });
}

function accessOf(agent: Agent): Access {
  const {
    identity,
    pool,
    tls,
    portableTls,
    httpAdvertiseAddress,
    listeners: [http] = [],
    lockFile = agent.directory,
  } = agent;
  const ownHost = splitAddress(httpAdvertiseAddress).host;
  const servers = pool.addresses().map((address) => ({
    address,
    isEncrypted: tls?.(address) !== undefined,
    isOnThisMachine: splitAddress(address).host === ownHost,
  }));
  const listener = http && {
    host: ["::", "0.0.0.0"].includes(http.address) ? "127.0.0.1" : http.address,
    port: http.port,
  };
  const { nodeId, secretId } = identity;
  return {
    nodeId,
    secretId,
    headers: pool.agentHeaders,
    servers,
    tls: portableTls?.(),
    lockFile: path.resolve(lockFile),
    listener,
  };
}
