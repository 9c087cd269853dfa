import type { Static } from "@sinclair/typebox";

import { SchedulerConfigSchema } from "../../objects/cluster.js";
import { RootKeyMetaSchema } from "../../objects/keyring.js";
import { QuotaLimitSchema } from "../../objects/namespaces/quota.js";
import { ServiceRegistrationSchema } from "../../objects/services/service-registration.js";
import { DynamicHostVolumeSchema } from "../../objects/volumes.js";
import {
  always,
  any,
  bool,
  duration,
  fieldsOf,
  float,
  int,
  list,
  map,
  omit,
  ptr,
  str,
  struct,
  time,
  uint,
} from "../../schema/builders.js";
import { queryMeta } from "../jobs/job-responses.js";
import { AllocListStubSchema, JobListStubSchema } from "../list-stubs.js";

/** Schemas of the responses about nodes, servers, volumes, services and the keyring that are not stored objects. */

/** The response of many write endpoints. */
export const IndexResponseSchema = struct("GenericResponse", { Index: uint() });

export const NodeWriteResponseSchema = struct("NodeDrainUpdateResponse", {
  NodeModifyIndex: uint(),
  EvalIDs: list(str()),
  EvalCreateIndex: uint(),
  Index: uint(),
});

export const NodeUpdateResponseSchema = struct("NodeUpdateResponse", {
  HeartbeatTTL: duration(),
  EvalIDs: list(str()),
  EvalCreateIndex: uint(),
  NodeModifyIndex: uint(),
  Features: uint(),
  LeaderRPCAddr: str(),
  NumNodes: int(),
  Servers: list(
    struct("NodeServerInfo", {
      RPCAdvertiseAddr: str(),
      RPCMajorVersion: int(),
      RPCMinorVersion: int(),
      Datacenter: str(),
    }),
  ),
  SchedulingEligibility: str(),
  SignedIdentity: any(),
  ...queryMeta,
});

/** An allocation that serves on a machine that shuts down, while no copy of its group serves on another one. */
const LastCopySchema = struct("LastCopy", {
  ID: str(),
  /** A copy on another machine is about to serve. */
  AwaitsReplacement: bool(),
});
export interface LastCopy extends Static<typeof LastCopySchema> {}

export const NodeContactResponseSchema = struct("NodeContactResponse", {
  HeartbeatTTL: duration(),
  /** The time between heartbeats, if it is to be shorter than the TTL requires. */
  HeartbeatInterval: omit(duration()),
  /** The leader knows `RollingRestart.Required`. An older one may never grant such a restart. */
  OrdersRestarts: omit(bool()),
  /** The only namespace in use, or "" for several. It gets the images of an earlier release that no task explains. */
  OnlyNamespace: omit(str()),
  Servers: always(list(str()), []),
  Index: uint(),
  /** The servers own this field, so the node agent learns it from here. */
  SchedulingEligibility: str(),
  /** The node's signed identity, if the node requested one. */
  SignedIdentity: omit(str()),
  /** The cluster that the node now belongs to. Empty until a new cluster has an ID, and absent from older servers. */
  ClusterID: omit(ptr(str())),
  /** Changes when the servers have lost reports, by a restore or a recovery. The node agent then sends all again. */
  RestoredAt: omit(ptr(uint())),
  /** When the servers last marked the node as down or disconnected. Absent if they never have. */
  LastMissedHeartbeatIndex: omit(ptr(uint())),
  /** The cluster that these servers name in their calls. Unlike `ClusterID`, a snapshot does not carry it elsewhere. */
  RaftClusterID: omit(str()),
  /** The Raft cluster IDs that a recovery has ended. */
  FormerClusters: omit(list(str())),
  /** Set if a registration was not applied. The other fields then mean nothing. */
  RepeatInTerm: omit(int()),
  /** Set while another agent with this node's ID is running, and is refused. */
  Duplicate: omit(str()),
  /** Some job has used the cluster network, so the node joins it. */
  HasClusterNetwork: omit(bool()),
  /** Set while the node's machine shuts down. */
  LastCopies: omit(list(LastCopySchema)),
});
/**
 * The response to a node agent's registration or heartbeat: the time until the next heartbeat (ns), and the servers'
 * addresses (`host:httpport`).
 */
export interface NodeContactResponse extends Static<typeof NodeContactResponseSchema> {}

export const IntroductionTokenSchema = struct("ACLCreateClientIntroductionTokenResponse", { JWT: str() });

/** The claims of a node's identity. */
export const NodeIdentitySchema = struct("NodeIdentityGetResponse", { Claims: map(any()) });

export const SignedIdentitiesSchema = struct("SignedIdentitiesResponse", {
  Identities: list(
    struct("SignedIdentity", { AllocID: str(), TaskName: str(), IdentityName: str(), JWT: str(), Expiration: str() }),
  ),
});

/** A server in the members endpoints. `Port` is the gossip port. `Status` is alive, leaving, left or failed. */
const AgentMemberSchema = struct("AgentMember", {
  Name: str(),
  Addr: str(),
  Port: int(),
  Tags: always(map(str()), {}),
  Status: str(),
  ProtocolMin: int(),
  ProtocolMax: int(),
  ProtocolCur: int(),
  DelegateMin: int(),
  DelegateMax: int(),
  DelegateCur: int(),
});
export interface AgentMember extends Static<typeof AgentMemberSchema> {}
/** The response of GET /v1/agent/members. */
export const ServerMembersSchema = struct("ServerMembers", {
  ServerName: str(),
  ServerRegion: str(),
  ServerDC: str(),
  Members: always(list(AgentMemberSchema), []),
  Warning: omit(str()),
  /** Set while the servers and nodes of `ServerRegion` run different builds. A Steppe extension. */
  MixedBuilds: omit(str()),
});
export interface ServerMembers extends Static<typeof ServerMembersSchema> {}
export const AgentSelfSchema = struct("AgentSelf", {
  config: any(),
  member: any(),
  stats: always(map(map(str())), {}),
});
const componentHealth = omit(struct("AgentHealth", { message: str(), ok: bool() }));
export const AgentHealthSchema = struct("AgentHealthResponse", { client: componentHealth, server: componentHealth });

export const StateHashSchema = struct("StateHash", { Index: uint(), Hash: str() });

const series = { Name: str(), Labels: always(map(str()), {}) };
const numbers = { Count: int(), Rate: float(), Sum: float(), Min: float(), Max: float(), Mean: float() };
export const MetricsSummarySchema = struct("MetricsSummary", {
  Timestamp: str(),
  Gauges: list(struct("GaugeValue", { ...series, Value: float() })),
  Points: list(any()),
  PrecisionGauges: list(any()),
  Counters: list(struct("SampledValue", { ...series, ...numbers, Stddev: float() })),
  Samples: list(struct("SampledValue", { ...series, ...numbers, Stddev: float() })),
});

export const RaftConfigurationSchema = struct("RaftConfigurationResponse", {
  Servers: list(
    struct("RaftServer", {
      ID: str(),
      Node: str(),
      Address: str(),
      Leader: bool(),
      Voter: bool(),
      RaftProtocol: str(),
    }),
  ),
  Index: uint(),
});
const peer = struct("RaftIDAddress", { ID: str(), Address: str() });
export const LeadershipTransferSchema = struct("LeadershipTransferResponse", {
  From: peer,
  To: peer,
  Noop: bool(),
  Err: any(),
  Index: uint(),
});

export const SchedulerConfigResponseSchema = struct("SchedulerConfigurationResponse", {
  SchedulerConfig: SchedulerConfigSchema,
  ...queryMeta,
});
export const SchedulerSetResponseSchema = struct("SchedulerSetConfigurationResponse", {
  Updated: bool(),
  Index: uint(),
});

/** The alias to which a region answers in Consul's API; "" for none. */
export const ConsulDatacenterSchema = struct("ConsulDatacenter", { Name: str() });

/** Durations are strings here, such as `200ms`. */
export const AutopilotConfigSchema = struct("AutopilotConfiguration", {
  LastContactThreshold: str(),
  ServerStabilizationTime: str(),
  CleanupDeadServers: bool(),
  MaxTrailingLogs: uint(),
  MinQuorum: uint(),
  EnableRedundancyZones: bool(),
  DisableUpgradeMigration: bool(),
  EnableCustomUpgrades: bool(),
  CreateIndex: uint(),
  ModifyIndex: uint(),
});
export const AutopilotHealthSchema = struct("OperatorHealthReply", {
  FailureTolerance: int(),
  Healthy: bool(),
  Leader: str(),
  Servers: list(
    struct("ServerHealth", {
      LastContact: str(),
      ID: str(),
      Name: str(),
      Address: str(),
      SerfStatus: str(),
      Version: str(),
      Leader: bool(),
      LastTerm: uint(),
      LastIndex: uint(),
      Healthy: bool(),
      Voter: bool(),
      StableSince: time(),
    }),
  ),
  Voters: list(str()),
  Warning: omit(str()),
});

/** The recovery key's fingerprint, empty without one. `Complete`: it opens every root key that is needed. */
export const RecoveryKeyStatusSchema = struct("RecoveryKeyStatus", { Fingerprint: str(), Complete: bool() });

export const KeyRotationSchema = struct("KeyringRotateResponse", { Key: RootKeyMetaSchema, Index: uint() });
export const SigningKeysSchema = struct("JsonWebKeySet", { keys: always(list(map(any())), []) });
export const OidcDiscoverySchema = struct("OIDCDiscoveryConfig", {
  issuer: str(),
  jwks_uri: str(),
  response_types_supported: list(str()),
  id_token_signing_alg_values_supported: list(str()),
  subject_types_supported: list(str()),
});

export const ServiceListSchema = struct("ServiceRegistrationListStub", {
  Namespace: str(),
  Services: list(struct("ServiceRegistrationStub", { ServiceName: str(), Tags: list(str()) })),
});
/** A service instance in the Nomad API. */
export const ServiceInstanceSchema = struct("ServiceRegistration", {
  ...fieldsOf(ServiceRegistrationSchema, "ID", "ServiceName", "Namespace", "NodeID", "Datacenter", "JobID"),
  ...fieldsOf(ServiceRegistrationSchema, "AllocID", "Tags", "Address", "Port", "CreateIndex", "ModifyIndex"),
});

export const QuotaUsageSchema = struct("QuotaUsage", {
  Name: str(),
  Used: always(map(QuotaLimitSchema), {}),
  CreateIndex: uint(),
  ModifyIndex: uint(),
});

export const HostVolumeStubSchema = struct("HostVolumeStub", {
  ...fieldsOf(DynamicHostVolumeSchema, "Namespace", "ID", "Name", "PluginID", "NodePool", "NodeID", "State"),
  ...fieldsOf(DynamicHostVolumeSchema, "CapacityBytes", "CreateIndex", "CreateTime", "ModifyIndex", "ModifyTime"),
  ...fieldsOf(DynamicHostVolumeSchema, "FormerNodeIDs"),
});
export const HostVolumeResponseSchema = struct("HostVolume", {
  ...DynamicHostVolumeSchema.properties,
  Allocations: list(AllocListStubSchema),
});
export const HostVolumeWriteResponseSchema = struct("HostVolumeCreateResponse", {
  Volume: DynamicHostVolumeSchema,
  Warnings: str(),
});

export const JoinResponseSchema = struct("JoinResponse", { num_joined: int(), error: str() });
export const HostDataSchema = struct("HostDataResponse", { AgentID: str(), HostData: any() });
export const VaultUpgradeCheckSchema = struct("UpgradeCheckVaultWorkloadIdentityResponse", {
  JobsWithoutVaultIdentity: list(JobListStubSchema),
  OutdatedNodes: list(any()),
  VaultTokens: list(any()),
});

export const SchedulersSchema = struct("AgentSchedulersInfo", {
  server_id: str(),
  schedulers: list(
    struct("AgentSchedulerWorkerInfo", {
      id: str(),
      enabled_schedulers: list(str()),
      status: str(),
      workload_status: str(),
    }),
  ),
});
export const SchedulerWorkersSchema = struct("AgentSchedulerWorkerConfig", {
  server_id: str(),
  num_schedulers: int(),
  enabled_schedulers: list(str()),
});

/** The result of a gossip keyring operation: errors by server, and the number of servers that have each key. */
export const GossipKeysSchema = struct("KeyringResponse", { Messages: map(str()), Keys: map(int()), NumNodes: int() });

export const OidcAuthUrlResponseSchema = struct("ACLOIDCAuthURLResponse", { AuthURL: str() });
export const ReplicationResponseSchema = struct("ReplicationAnswer", {
  Rows: always(list(any()), []),
  Keys: always(list(str()), []),
  MissingNames: omit(map(str())),
  Source: omit(struct("ReplicationSource", { ID: str(), Seen: always(map(uint()), {}), CopiedUntil: uint() })),
});
