export const CLUSTER_NETWORK_LOG_VERSION = 7;

/** The `mode` of a group's network in which groups reach each other by name, across nodes. */
export const CLUSTER_MODE = "cluster";
/** The `host_network` that every node has without a setting. Its ports are open only on 127.0.0.1. */
export const LOOPBACK_NETWORK = "loopback";
