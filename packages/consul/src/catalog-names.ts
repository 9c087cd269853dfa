import type { CatalogNode } from "@steppe/structs";

/** The Consul version that this API reports. Clients use it to decide which features to expect. */
export const CONSUL_API_VERSION = "1.20.0";

/** The liveness check that the leader maintains for every node. */
export const SERF_HEALTH = "serfHealth";

/** The IDs of the checks that stand for maintenance mode. The prefix is followed by the service's ID. */
export const NODE_MAINTENANCE = "_node_maintenance";
export const SERVICE_MAINTENANCE_PREFIX = "_service_maintenance:";

/** The service under which the servers are registered, so that other tools can discover them. */
export const CONSUL_SERVICE = "consul";

/** The ID prefix of services that jobs register. */
const JOB_SERVICE_PREFIX = "_nomad-task-";

/** The ID prefix of the checks of those services. */
export const JOB_CHECK_PREFIX = "_nomad-check-";

/** Whether a job's allocation registered the service. Anti-entropy leaves such services alone. */
export const isJobService = (serviceID: string): boolean => serviceID.startsWith(JOB_SERVICE_PREFIX);

/** The ID of a job's service continues with the UUID of its allocation. */
export const allocationIDOf = (serviceID: string): string => serviceID.slice(JOB_SERVICE_PREFIX.length).slice(0, 36);

/** The metadata key that marks catalog nodes that the leader maintains. */
export const MANAGED = "steppe-managed";

export const isManaged = (node: CatalogNode): boolean => node.Meta[MANAGED] === "true";
