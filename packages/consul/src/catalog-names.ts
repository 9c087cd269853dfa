import type { CatalogNode } from "@steppe/structs";

/** The Consul version that this API reports. Clients use it to decide which features to expect. */
export const CONSUL_API_VERSION = "1.20.0";

/** The liveness check that the leader maintains for every node. */
export const SERF_HEALTH = "serfHealth";

/**
 * The output of that check for a silent node. The stored check still passes, because a critical one ends sessions,
 * which cannot be undone.
 */
export const SILENT_OUTPUT = "Agent is silent";

/** The output of that check, which is critical, for a node that is down and may still run the services of jobs. */
export const NO_AGENT_OUTPUT = "Agent not live, but its machine responds";

/** The IDs of the checks that stand for maintenance mode. The prefix is followed by the service's ID. */
export const NODE_MAINTENANCE = "_node_maintenance";
export const SERVICE_MAINTENANCE_PREFIX = "_service_maintenance:";

/** The service under which the servers are registered, so that other tools can discover them. */
export const CONSUL_SERVICE = "consul";

/** The ID prefix of the checks that jobs register. */
export const JOB_CHECK_PREFIX = "_nomad-check-";

/** The metadata key that marks catalog nodes that the leader maintains. */
export const MANAGED = "steppe-managed";

export const isManaged = (node: CatalogNode): boolean => node.Meta[MANAGED] === "true";
