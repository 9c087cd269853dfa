import { NS_PER_MS, NS_PER_SECOND } from "@steppe/shared";

import { type Configuration, SETTINGS } from "../configuration/index.js";
import { NOMAD_VERSION, revision } from "../version.js";
import { effectiveSettings } from "./effective-settings.js";

/**
 * The configuration for `/v1/agent/self`: Nomad's keys with the effective values, and no secrets. Features that Steppe
 * lacks (a connection to Consul, Sentinel) show the value that disables them.
 */
export function describeConfiguration(
  configuration: Configuration,
  paths: readonly string[] = [],
): Record<string, unknown> {
  const { bind, advertise, file, settings, tls } = configuration;
  const pascal = <T>(values: Readonly<Record<"http" | "rpc" | "serf", T>>) => ({
    HTTP: values.http,
    RPC: values.rpc,
    Serf: values.serf,
  });
  const forEach = <T>(pick: (address: { host: string; port: number }) => T) =>
    pascal({ http: pick(bind.http), rpc: pick(bind.rpc), serf: pick(bind.serf) });
  const effective = effectiveSettings(TEMPLATE, SETTINGS, file);
  return {
    ...effective,
    Addresses: forEach(({ host }) => host),
    AdvertiseAddrs: pascal(advertise),
    BindAddr: settings.bind_addr ?? bind.http.host,
    Client: { ...effective.Client, ...describeClient(configuration) },
    ConfigPaths: paths,
    DataDir: configuration.devMode ? "" : configuration.dataDir,
    DevMode: configuration.devMode,
    EnableDebug: configuration.enableDebug,
    Files: paths,
    LeaveOnInt: configuration.leaveOnInterrupt,
    LeaveOnTerm: configuration.leaveOnTerminate,
    LogFile: configuration.logFile ?? "",
    LogLevel: configuration.logLevel,
    NodeName: configuration.name,
    Plugins: Array.isArray(file.plugin)
      ? file.plugin.flatMap((plugin: object) => Object.keys(plugin).map((Name) => ({ Name, Args: null, Config: {} })))
      : [],
    Ports: forEach(({ port }) => port),
    Server: { ...effective.Server, ...describeServer(configuration) },
    Vaults: settings.vault.enabled ? [{ Name: "default", Enabled: true, Addr: settings.vault.address }] : [],
    TLSConfig: {
      ...effectiveSettings(TEMPLATE.TLSConfig, SETTINGS.properties.tls, file.tls),
      EnableHTTP: tls?.http ?? false,
      EnableRPC: tls?.rpc ?? false,
    },
  };
}

function joinBlock(retryJoin: readonly string[], retryIntervalMs: number) {
  return { RetryInterval: retryIntervalMs * NS_PER_MS, RetryJoin: retryJoin, RetryMaxAttempts: 0, StartJoin: null };
}

/** The server fields that are derived from several settings. */
function describeServer({ server }: Configuration): Record<string, unknown> {
  const { introduction, retryJoin = [], retryIntervalMs = 30_000, bootstrapExpect = 0 } = server ?? {};
  return {
    BootstrapExpect: bootstrapExpect,
    ClientIntroduction: {
      DefaultIdentityTTL: (introduction?.defaultTTLMs ?? 0) * NS_PER_MS,
      Enforcement: introduction?.enforcement ?? "",
      MaxIdentityTTL: (introduction?.maxTTLMs ?? 0) * NS_PER_MS,
    },
    Enabled: server !== undefined,
    RetryJoin: retryJoin,
    ServerJoin: joinBlock(retryJoin, retryIntervalMs),
  };
}

/** The client fields that have another name in the API, or are derived from several settings. */
function describeClient({ client, devMode, settings }: Configuration): Record<string, unknown> {
  const given = settings.client;
  return {
    CpuCompute: given.cpu_total_compute,
    Enabled: client !== undefined,
    HostVolumes: Object.entries(given.host_volume).map(([Name, volume]) => ({
      Name,
      Path: volume.path,
      ReadOnly: volume.read_only,
      ID: "",
    })),
    MemoryMB: given.memory_total_mb,
    Meta: given.meta,
    NetworkInterface: given.network_interface || (devMode ? "lo" : ""),
    Options: client?.options ?? {},
    Reserved: {
      CPU: given.reserved.cpu ?? 0,
      Cores: given.reserved.cores,
      DiskMB: given.reserved.disk ?? 0,
      MemoryMB: given.reserved.memory ?? 0,
      ReservedPorts: given.reserved.reserved_ports,
    },
    Servers: client !== undefined && client.servers.length > 0 ? client.servers : null,
    ServerJoin: joinBlock([], 30_000),
  };
}

const SERVER = {
  AuthoritativeRegion: "",
  BatchEvalGCThreshold: "",
  ACLTokenGCThreshold: "",
  CSIPluginGCThreshold: "",
  CSIVolumeClaimGCInterval: "",
  CSIVolumeClaimGCThreshold: "",
  DataDir: "",
  DefaultSchedulerConfig: null,
  DeploymentGCThreshold: "",
  DeploymentQueryRateLimit: 0,
  EnableEventBroker: true,
  EnabledSchedulers: null,
  EvalGCThreshold: "",
  EventBufferSize: 100,
  FailoverHeartbeatTTL: 0,
  HeartbeatGrace: 0,
  JobDefaultPriority: null,
  JobGCInterval: "",
  JobGCThreshold: "4h",
  JobMaxCount: null,
  JobMaxPriority: null,
  JobMaxSourceSize: "1M",
  JobTrackedVersions: 6,
  LicenseEnv: "",
  LicensePath: "",
  LogFile: "",
  MaxHeartbeatsPerSecond: 0,
  MinHeartbeatTTL: 0,
  NodeGCThreshold: "",
  NonProduction: false,
  NonVotingServer: false,
  NumSchedulers: null,
  OIDCIssuer: "",
  PlanApplyPipeline: 1,
  PlanRejectionTracker: { Enabled: false, NodeThreshold: 100, NodeWindow: 300 * NS_PER_SECOND },
  RaftBoltConfig: null,
  RaftMultiplier: null,
  RaftProtocol: 3,
  RaftSnapshotInterval: null,
  RaftSnapshotThreshold: null,
  RaftTrailingLogs: null,
  RedundancyZone: "",
  RejoinAfterLeave: false,
  RetryInterval: 0,
  RetryMaxAttempts: 0,
  RootKeyGCInterval: "",
  RootKeyGCThreshold: "",
  RootKeyRotationThreshold: "",
  Search: { FuzzyEnabled: true, LimitQuery: 20, LimitResults: 100, MinTermLength: 2 },
  StartJoin: [],
  UpgradeVersion: "",
};

const CLIENT = {
  AllocDir: "",
  AllocMountsDir: "",
  Artifact: {
    DecompressionFileCountLimit: 4096,
    DecompressionSizeLimit: "100GB",
    DisableArtifactInspection: false,
    DisableFilesystemIsolation: false,
    FilesystemIsolationExtraPaths: null,
    GCSTimeout: "30m",
    GitTimeout: "30m",
    HTTPMaxSize: "100GB",
    HTTPReadTimeout: "30m",
    HgTimeout: "30m",
    S3Timeout: "30m",
    SetEnvironmentVariables: "",
  },
  BindWildcardDefaultHostNetwork: true,
  BridgeNetworkHairpinMode: false,
  BridgeNetworkName: "",
  BridgeNetworkSubnet: "",
  BridgeNetworkSubnetIPv6: "",
  CNIConfigDir: "/opt/cni/config",
  CNIPath: "/opt/cni/bin",
  CgroupParent: "",
  ChrootEnv: {},
  ClientMaxPort: 14512,
  ClientMinPort: 14000,
  CommonPluginDir: "",
  CpuDisableDmidecode: false,
  DefaultIneligible: false,
  DisableRemoteExec: false,
  DiskFreeMB: 0,
  DiskTotalMB: 0,
  Drain: null,
  Fingerprinters: [],
  GCDiskUsageThreshold: 99,
  GCInodeUsageThreshold: 99,
  GCInterval: 600 * NS_PER_SECOND,
  GCMaxAllocs: 50,
  GCParallelDestroys: 2,
  GCVolumesOnNodeGC: false,
  HostNetworks: null,
  HostVolumePluginDir: "",
  HostVolumesDir: "",
  IntroToken: "",
  LogFile: "",
  MaxDynamicPort: 32_000,
  MaxKillTimeout: "1h",
  Meta: {},
  MinDynamicPort: 20_000,
  NetworkSpeed: 0,
  NoHostUUID: true,
  NodeClass: "",
  NodePool: "",
  NodeMaxAllocs: 0,
  NomadServiceDiscovery: true,
  PreferredAddressFamily: "",
  ReservableCores: "",
  StateDir: "",
  TemplateConfig: null,
  Users: { MaxDynamicUser: 89999, MinDynamicUser: 80000 },
};

const TELEMETRY = {
  AllowedMetadataKeysInMetrics: [],
  CollectionInterval: "1s",
  DataDogAddr: "",
  DataDogTags: null,
  DisableDispatchedJobSummaryMetrics: false,
  DisableHostname: false,
  FilterDefault: null,
  InMemoryCollectionInterval: "10s",
  InMemoryRetentionPeriod: "1m",
  IncludeAllocMetadataInMetrics: true,
  PrefixFilter: null,
  PrometheusMetrics: true,
  PublishAllocationMetrics: false,
  PublishNodeMetrics: false,
  StatsdAddr: "",
  StatsiteAddr: "",
  UseNodeName: false,
};

/** Nomad's output for an empty configuration. */
const TEMPLATE = {
  ACL: {
    Enabled: false,
    PolicyTTL: 30 * NS_PER_SECOND,
    ReplicationToken: "",
    RoleTTL: 30 * NS_PER_SECOND,
    TokenMaxExpirationTTL: 0,
    TokenMinExpirationTTL: 0,
    TokenTTL: 30 * NS_PER_SECOND,
  },
  Audit: { Enabled: null, Filters: null, Sinks: null },
  Autopilot: {
    CleanupDeadServers: null,
    DisableUpgradeMigration: null,
    EnableCustomUpgrades: null,
    EnableRedundancyZones: null,
    LastContactThreshold: 0.2 * NS_PER_SECOND,
    MaxTrailingLogs: 250,
    MinQuorum: 0,
    ServerStabilizationTime: 10 * NS_PER_SECOND,
  },
  Client: CLIENT,
  Consuls: [],
  Datacenter: "",
  DisableAnonymousSignature: true,
  DisableUpdateCheck: false,
  EnableSyslog: false,
  Eventlog: { Enabled: false, Level: "error" },
  HTTPAPIResponseHeaders: {},
  KEKProviders: null,
  Limits: { HTTPMaxConnsPerClient: 0, HTTPSHandshakeTimeout: "5s", RPCHandshakeTimeout: "5s", RPCMaxConnsPerClient: 0 },
  LogIncludeLocation: false,
  LogJson: false,
  LogRotateBytes: 0,
  LogRotateDuration: "",
  LogRotateMaxFiles: 0,
  PluginDir: "",
  RPC: {
    AcceptBacklog: 256,
    ConnectionWriteTimeout: 10 * NS_PER_SECOND,
    ConnectionWriteTimeoutHCL: "10s",
    DialTimeout: 10 * NS_PER_SECOND,
    DialTimeoutHCL: "10s",
    KeepAliveInterval: 30 * NS_PER_SECOND,
    KeepAliveIntervalHCL: "30s",
    StreamCloseTimeout: 300 * NS_PER_SECOND,
    StreamCloseTimeoutHCL: "5m",
    StreamOpenTimeout: 75 * NS_PER_SECOND,
    StreamOpenTimeoutHCL: "75s",
  },
  Region: "",
  Reporting: {
    DisableUsageReporting: null,
    ExportInterval: 0,
    License: { Enabled: null },
    NonProduction: false,
    SnapshotRetentionTime: 0,
    SnapshotRetentionTimeHCL: "",
  },
  Sentinel: { AdditionalEnabledModules: null, Imports: null },
  Server: SERVER,
  SyslogFacility: "LOCAL0",
  TLSConfig: {
    CAFile: "",
    CertFile: "",
    Checksum: "",
    EnableHTTP: false,
    EnableRPC: false,
    KeyFile: "",
    KeyLoader: {},
    RPCUpgradeMode: false,
    TLSCipherSuites: "",
    TLSMinVersion: "",
    VerifyHTTPSClient: false,
    VerifyServerHostname: false,
  },
  Telemetry: TELEMETRY,
  UI: { Enabled: true, Label: { BackgroundColor: "", Text: "", TextColor: "" }, ShowCLIHints: true },
  Vaults: [],
  Version: {
    BuildDate: null,
    Revision: revision(),
    Version: NOMAD_VERSION,
    VersionMetadata: "",
    VersionPrerelease: "",
  },
};
