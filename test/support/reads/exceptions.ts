import type { Api } from "./site.js";

export type Rule =
  /** The endpoint is not called. */
  | "all"
  /** It succeeds at the leader. If not, nothing else is checked. */
  | "succeeds"
  /** It has the same status at a follower, at a node agent and from another region. */
  | "everywhere"
  | ("region" | "region at a node" | "headers" | "pretty" | "gzip")
  /** Without a leader it answers with `?stale`, and fails without. */
  | ("stale" | "needs a leader")
  /** It fails at a server that has never caught up. */
  | "fails without state"
  /** For a blocking query: a step changes it, each change wakes it, and its index neither falls nor vanishes. */
  | ("changes" | "wakes" | "index" | "index when deleted");

/** The names of endpoints, by API. The test also fails for an exception that is not needed. */
interface Exception extends Partial<Record<Api, string>> {
  readonly reason: string;
  readonly rules: readonly Rule[];
}

const NOT_OF_THE_STATE = ["headers", "needs a leader", "fails without state"] as const;
const OF_AN_ALLOCATION = `catAllocationFile getAllocationStatistics getAllocationUsageHistory listAllocationChecks
  listAllocationFiles readAllocationFileAt showAllocationChecks snapshotAllocation statAllocationFile
  streamAllocationFile streamAllocationLogs`;

export const EXCEPTIONS: readonly Exception[] = [
  {
    reason: "It is an action, although its method is GET",
    rules: ["all"],
    http: "collectAllocation collectNode execAllocation forwardAllocationPort runJobAction getProfile",
  },
  {
    reason: "It only redirects, names a mistake in the path, or serves a static file",
    rules: ["succeeds"],
    http: "getUnnamedVariable getReferenceFile",
    consul: "redirectToAllKeys",
  },
  {
    reason: "It needs what this cluster lacks: managed TLS, a gossip key, a log file, restic, or a disk that moves",
    rules: ["succeeds"],
    http: "getClusterAuthority getClusterRoot listGossipKeys exportLogs listBackups fetchPreviousDisk",
  },
  {
    reason: "It describes the agent that is asked, or its program",
    rules: [...NOT_OF_THE_STATE, "region", "region at a node"],
    http: `getAgent getCommandLine getMetrics getOpenApi getReference getSchedulerWorkers listAgentServers listMembers
      listRegions listSchedulers`,
  },
  {
    reason: "It describes the program",
    rules: ["headers", "needs a leader", "region"],
    controller: "getControllerOpenApi",
  },
  {
    reason: "It is the health of the agent that is asked, which is bad without a leader",
    rules: ["headers", "stale", "region", "region at a node"],
    http: "getAgentHealth",
  },
  {
    reason: "It describes one agent, and a node agent answers for itself",
    rules: [...NOT_OF_THE_STATE, "region at a node"],
    consul: `listAgentChecks listAgentServices monitorAgent readAgentHost readAgentMetrics readAgentSelf readAgentService
      readAgentServiceHealthById readAgentServiceHealthByName readAgentVersion`,
  },
  { reason: "A node agent refers the caller to a server", rules: ["everywhere"], consul: "monitorAgent" },
  {
    reason: "It is one server's view of the members, of Raft or of its own work, which operators need in an outage",
    rules: NOT_OF_THE_STATE,
    http: "getLeader listPeers getStateHash listProblems",
    consul: `listAgentMembers listCoordinateDatacenters listDatacenterRegions listDatacenters listPeers readAclReplication
      readLeaderStatus`,
  },
  {
    reason: "It is constant",
    rules: NOT_OF_THE_STATE,
    http: "getLicense getOidcConfiguration",
    consul: "readConsulOpenApi",
  },
  {
    reason: "It comes from another agent or a storage plugin, for which the server only looks up the address",
    rules: ["headers", "needs a leader"],
    http: `${OF_AN_ALLOCATION} getClusterUsageHistory getNodeIdentity getNodeMetadata getNodeStatistics
      getNodeUsageHistory listExternalVolumes listVolumeSnapshots getHost streamLogs`,
  },
  { reason: "With a server_id it needs only the members", rules: ["fails without state"], http: "getHost streamLogs" },
  {
    reason: "Nomad's command line sends region=global to the allocation's own node, whatever its region",
    rules: ["region at a node"],
    http: OF_AN_ALLOCATION,
  },
  {
    reason: "Each event has its index, and a stream outlasts elections",
    rules: ["headers", "needs a leader"],
    http: "streamEvents",
  },
  {
    reason: "A proxy needs a certificate of its own region, also in an outage",
    rules: ["headers", "needs a leader", "region", "region at a node"],
    consul: "readMeshLeaf",
  },
  {
    reason: "Only the leader measures it, and it is not stored",
    rules: ["headers", "stale"],
    http: "getAutopilotHealth",
    consul: "readConsulAutopilotHealth readConsulAutopilotState",
  },
  { reason: "It is a zip file", rules: ["gzip"], controller: "getInstanceLogs" },
  {
    reason: "The Controller API's errors have no index, and its IDs never come back",
    rules: ["index when deleted"],
    controller: "countWork getWorkItem listEngineInstances listEngineLaunches listWork",
  },
  {
    reason: "A purged node cannot prove who it is, and registers again",
    rules: ["index when deleted"],
    http: "getNodeNetwork listNodeAssignments getNodeIngressRoutes getNodeIngressCertificates",
  },
  { reason: "A node's own reports must not wake it", rules: ["wakes"], http: "listNodeAssignments" },
  {
    reason: "Its body has the index of the whole state, which must not wake every node",
    rules: ["wakes"],
    http: "getNodeNetwork",
  },
];
