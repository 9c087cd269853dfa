import {
  createJsonTransport,
  type JsonTransport,
  type JsonTransportOptions,
  NODE_INSTANCE_HEADER,
  NODE_PROOF_HEADER,
  nodeProof,
} from "@steppe/api";
import type { Clock, Logger, Random } from "@steppe/shared";
import type { Node } from "@steppe/structs";

import { AgentInstance } from "./agent-instance.js";
import { ClusterBinding } from "./cluster-binding.js";
import type { NodeIdentity } from "./node-identity.js";
import type { NodeProof } from "./node-proof.js";
import { type OwnRecords, Registration } from "./registration.js";
import { ServerPool } from "./server-pool.js";
import { ServiceRegistrar } from "./service-registrar.js";
import { UpdateQueue } from "./update-queue.js";

/** The components that send requests to the servers. */
export interface Connection extends Pick<OwnRecords, "cluster" | "instance"> {
  readonly transport: JsonTransport;
  readonly queries: JsonTransport;
  readonly pool: ServerPool;
  readonly registration: Registration;
  readonly queue: UpdateQueue;
  readonly services: ServiceRegistrar;
}

interface ConnectionSettings {
  readonly servers: () => string[];
  readonly preferredServers?: () => readonly string[];
  readonly onServersUnreachable?: () => void;
  readonly tls?: JsonTransportOptions["tls"];
  readonly overdueCertificateMs?: () => number | undefined;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
}

export interface OwnNode {
  readonly identity: NodeIdentity;
  readonly node: () => Node;
  readonly proof: NodeProof;
  /** The client's state directory. */
  readonly directory: string;
  readonly hasAllocations: () => boolean;
}

/** Creates the components. None of them sends anything yet. */
export async function connect(settings: ConnectionSettings, own: OwnNode): Promise<Connection> {
  const { tls, logger } = settings;
  const { identity, directory, hasAllocations } = own;
  return connectOver(settings, {
    ...own,
    transport: createJsonTransport(tls ? { tls } : {}),
    // With a limit here, first reads and the mesh would queue behind blocking queries. `QueryBudget` limits templates.
    queries: createJsonTransport({ maxSockets: Infinity, ...(tls && { tls }) }),
    cluster: await ClusterBinding.open({ directory, nodeId: identity.nodeId, hasAllocations, logger }),
    instance: await AgentInstance.open(directory, settings),
  });
}

type OpenParts = OwnRecords &
  Pick<OwnNode, "identity" | "node"> &
  Pick<Connection, "transport" | "queries"> & {
    /** The clock of the transports, if that is not the system's. */
    readonly wireClock?: Clock;
  };

/** The same over given transports and records. */
export function connectOver(settings: ConnectionSettings, parts: OpenParts): Connection {
  const { servers: configured, preferredServers: favored, tls, clock, random, logger } = settings;
  const { identity, node, proof, cluster, instance, transport, queries, wireClock } = parts;
  const { nodeId, secretId } = identity;
  const ownHeaders = { [NODE_PROOF_HEADER]: nodeProof(nodeId, secretId), [NODE_INSTANCE_HEADER]: instance.id };
  const reconnectDelayMs = (): number => registration.reconnectDelayMs();
  const pool = new ServerPool({
    configured,
    favored,
    onUnreachable: settings.onServersUnreachable,
    isEncrypted: (address) => tls?.(address) !== undefined,
    transport,
    queries,
    secretId,
    agentHeaders: () => ({ ...ownHeaders, ...cluster.headers() }),
    moveDelayMs: reconnectDelayMs,
    clock: wireClock,
    logger,
  });
  const common = { pool, nodeId, clock, random, logger };
  const report = () => ({ TimeMs: Math.round(clock.nowMs()), CertificateExpiryMs: settings.overdueCertificateMs?.() });
  const registration: Registration = new Registration({ ...common, node, report, proof, cluster, instance });
  const queue = new UpdateQueue({ ...common, reconnectDelayMs });
  return { transport, queries, pool, cluster, instance, registration, queue, services: new ServiceRegistrar(common) };
}
