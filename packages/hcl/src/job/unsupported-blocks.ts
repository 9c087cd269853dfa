/**
 * Blocks that parse because existing job files use them, but that have no effect or are rejected with a reason when the
 * job is registered.
 */
export const UNSUPPORTED_JOB_BLOCKS: Readonly<Record<string, string>> = {
  terminating: "There are no terminating gateways.",
  mesh: "There are no mesh gateways, and `mesh_gateway` has no effect.",
  tls: "An ingress gateway forwards TCP only.",
  consul: "There is one catalog, without namespaces or partitions.",
  schedule: "Tasks are not paused by a clock.",
  numa: "Processors are not chosen by their memory.",
};
