export {
  AUTOPILOT_KEY,
  type AutopilotConfig,
  autopilotConfig,
  changedAutopilotConfig,
  DEFAULT_AUTOPILOT_CONFIG,
} from "./membership/autopilot-config.js";
export {
  CLUSTER_KEY,
  clusterOf,
  FORMER_CLUSTERS_KEY,
  formerClustersOf,
  hasUnrecordedRecovery,
  ORIGIN_KEY,
  originOf,
  restoredAt,
} from "./membership/cluster-identity.js";
export { formerClusters, recordClusterIdentity } from "./membership/cluster-records.js";
export { CONSUL_DATACENTER_KEY, consulDatacenterOf, datacenterNames } from "./membership/consul-datacenter.js";
export { keepFormatCurrent } from "./membership/data-format.js";
export { describeExclusion, type Exclusion, ExclusionFile } from "./membership/exclusion.js";
export type { GossipKeysResponse } from "./membership/gossip-key-operations.js";
export { gossipErrors, type GossipKeys, type GossipOperation, openGossipKeys } from "./membership/gossip-keys.js";
export {
  LOG_VERSIONS_KEY,
  rememberedLogVersions,
  requiredLogVersion,
  versionRefusal,
} from "./membership/log-versions.js";
export type { Member, Members } from "./membership/member.js";
export { gossipedRegions, regionServerOf, regionsOf, respondingServers } from "./membership/regions.js";
export { leadsToRoot, parseCertificates } from "./tls/chain.js";
export { Membership } from "./membership/membership.js";
export { RememberedPeers } from "./membership/remembered-peers.js";
export {
  decrypt,
  encrypt,
  exportKey,
  fingerprintOf,
  importKey,
  plaintextBytes,
  seal,
  unseal,
} from "./membership/sealed-box.js";
export { failureTolerance, type ServerHealth } from "./membership/server-health.js";
export { ServerReconciler } from "./membership/server-reconciler.js";
export { RaftDriver } from "./raft/driver.js";
export { raftErrors } from "./raft/errors.js";
export type { ServerAddress } from "./raft/members.js";
export { type CompactionLimits, DEFAULT_COMPACTION } from "./raft/compaction.js";
export { DEFAULT_TIMING, type RaftDriverOptions } from "./raft/options.js";
export {
  readRecoveredCluster,
  type RecoveredCluster,
  recoverFromPeersFile,
  replaceServers,
} from "./raft/peers-file.js";
export { raftIdOf } from "./raft/raft-id.js";
export { makePropose, type Propose } from "./raft/propose.js";
export type { Raft, RaftPeer } from "./raft/raft.js";
export { snapshotDirectory, type SnapshotFiles } from "./raft/snapshot-files.js";
export { recoverRestore } from "./raft/snapshots.js";
export { replayCommitted } from "./raft/startup.js";
export { STATE_COMPARISON_PATH, StateComparison } from "./raft/state-comparison.js";
export { fetchState, otherServers, serveState, STATE_TRANSFER_PATH } from "./raft/state-transfer.js";
export type { AppliedEntry, RaftStateMachine } from "./raft/state-machine.js";
export type { RaftTransport } from "./raft/transport.js";
export { ConnectionLimit } from "./rpc/connection-limit.js";
export {
  countConnection,
  hasSpareFiles,
  openFilesFor,
  openFilesMax,
  reserveOpenFiles,
  spareConnectionShare,
} from "./rpc/open-files.js";
export { FRAME_BYTES_MAX, FRAME_PAYLOAD } from "./rpc/frames.js";
export { decodeMessage, encodeMessage } from "./rpc/message-codec.js";
export { peerRequest, type PeerRequestHandler, routePeerRequests } from "./rpc/peer-requests.js";
export { cameByRpcPort } from "./rpc/serve-connection.js";
export { RpcTransport } from "./rpc/transport.js";
export type { RpcHandlers } from "./rpc/types.js";
export { AgentTls, certifiedNames, type ServerTls } from "./tls/agent-tls.js";
export type { TlsSettings } from "./tls/settings.js";
