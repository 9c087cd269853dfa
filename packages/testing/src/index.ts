export { Cluster, createCluster } from "./cluster.js";
export { ClusterAgent } from "./cluster-agent.js";
export type { ClusterOptions } from "./options.js";
export { TestClock } from "./test-clock.js";
// Types that appear in the options and the results.
export type { ConfigurationFile } from "@steppe/agent";
export type { ApiClient } from "@steppe/api/client";
