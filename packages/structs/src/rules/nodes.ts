import type { Job } from "../objects/jobs/job.js";

/** An access rule for one kind of node resource that a job can refer to. */
export interface NodeRule {
  /** The kind of resource. */
  readonly what: string;
  /** The access that every team has by default. */
  readonly byDefault: string;
  /** The setting that widens or narrows the access. */
  readonly setting: string;
  /** Where the rule is enforced: on the servers when the job is registered, or on the node when the task starts. */
  readonly refusedBy: "servers" | "node";
}

const rules = <Name extends string>(table: Record<Name, NodeRule>): Readonly<Record<Name, NodeRule>> => table;

/**
 * Every kind of node resource that a job can refer to. A node setting that allows more than the default applies to all
 * jobs on that node. To allow it for one team only, put the node in a pool whose `namespaces` are that team's.
 */
export const NODE_RULES = rules({
  pool: {
    what: "Node pools",
    byDefault: "all that name no namespaces",
    setting: 'node_pool "NAME" { namespaces = ["TEAM"] }',
    refusedBy: "servers",
  },
  driver: {
    what: "Task drivers",
    byDefault: "all except raw_exec",
    setting: 'plugin "raw_exec" { config { enabled = true } }',
    refusedBy: "node",
  },
  user: {
    what: "Users of the node",
    byDefault: "all except root",
    setting: 'client { options { "user.denylist" = "" } }',
    refusedBy: "node",
  },
  path: {
    what: "Paths of files, templates and archives",
    byDefault: "only the task's own directories",
    setting: "nothing",
    refusedBy: "node",
  },
  source: {
    what: "Sources of artifacts",
    byDefault: "only servers, and no files of the node",
    setting: 'client { artifact { allowed_directories = ["/srv/artifacts"] } }',
    refusedBy: "node",
  },
  secretProvider: {
    what: "Programs that provide secrets",
    byDefault: "none",
    setting: 'client { common_plugin_dir = "/opt/plugins" }, with the program in "secrets" there',
    refusedBy: "node",
  },
  hostVolume: {
    what: "Host volumes",
    byDefault: "none",
    setting: 'host_volume "NAME" { policy = "write" } in the policy',
    refusedBy: "servers",
  },
  network: {
    what: "Networks",
    byDefault: "all",
    setting: 'capabilities { enabled_network_modes = ["bridge"] } of the namespace',
    refusedBy: "servers",
  },
  hostPath: {
    what: "Paths and volumes of the node in containers",
    byDefault: "none",
    setting: 'plugin "docker" { config { volumes { enabled = true } } }, or the same for "podman"',
    refusedBy: "node",
  },
  capability: {
    what: "Kernel capabilities",
    byDefault: "Docker's default; with exec and java, none that open the node's files",
    setting: 'plugin "DRIVER" { config { allow_caps = ["NAME"] } }',
    refusedBy: "node",
  },
  privileged: {
    what: "Privileged containers, devices, security options, and others' namespaces",
    byDefault: "none",
    setting:
      'plugin "docker" { config { allow_privileged = true } }, plugin "exec" { config { default_pid_mode = "host" } }',
    refusedBy: "node",
  },
  guestFile: {
    what: "Images and kernels of virtual machines",
    byDefault: "only files of the allocation",
    setting: 'plugin "qemu" { config { image_paths = ["/srv/images"] } }',
    refusedBy: "node",
  },
  guestArgument: {
    what: "Arguments of QEMU",
    byDefault: "none that name files, programs or devices of the node",
    setting: 'plugin "qemu" { config { args_allowlist = ["-drive", "-device"] } }',
    refusedBy: "node",
  },
});
export type NodeRuleName = keyof typeof NODE_RULES;

/** `own`: the field concerns only the job and refers to nothing on the node. `refused`: the servers reject it. */
type Rule = NodeRuleName | "own" | "refused";

/** Requires a rule for every leaf field, through nested structs, lists and maps. */
type FieldRules<T> = { readonly [Field in keyof T]-?: RuleOf<NonNullable<T[Field]>> | "refused" };
type RuleOf<T> = unknown extends T
  ? Rule
  : T extends readonly (infer Item)[]
    ? RuleOf<NonNullable<Item>>
    : T extends object
      ? string extends keyof T
        ? RuleOf<NonNullable<T[string]>>
        : FieldRules<T>
      : Rule;

const OWN = "own";
const rule = <R extends Rule, Name extends string>(one: R, ...names: readonly Name[]): Readonly<Record<Name, R>> =>
  Object.fromEntries(names.map((name) => [name, one])) as Record<Name, R>;
const own = <Name extends string>(...names: readonly Name[]): Readonly<Record<Name, "own">> => rule(OWN, ...names);

const CONSTRAINT = own("LTarget", "RTarget", "Operand");
const AFFINITY = own("LTarget", "RTarget", "Operand", "Weight");
const SPREAD = { ...own("Attribute", "Weight"), SpreadTarget: own("Value", "Percent") };
const DEPENDENCY = own("Job", "Group", "Namespace", "Condition");
const MIGRATE = own("MaxParallel", "HealthCheck", "MinHealthyTime", "HealthyDeadline", "StartFirst");
const RESCHEDULE = own("Attempts", "Interval", "Delay", "DelayFunction", "MaxDelay", "Unlimited");
const RESTART = own("Attempts", "Interval", "Delay", "Mode", "RenderTemplates");
const UPDATE = {
  ...own("Stagger", "MaxParallel", "HealthCheck", "MinHealthyTime", "HealthyDeadline", "ProgressDeadline"),
  ...own("AutoRevert", "AutoPromote", "Canary"),
};
const SCALING = own("ID", "Type", "Target", "Policy", "Min", "Max", "Enabled", "CreateIndex", "ModifyIndex");
const CONSUL = own("Namespace", "Cluster", "Partition");
const LOGS = own("MaxFiles", "MaxFileSizeMB", "Disabled", "Enabled");
const CHECK_RESTART = own("Limit", "Grace", "IgnoreWarnings");
const IDENTITY = {
  ...own("Name", "Audience", "ChangeMode", "ChangeSignal", "Env", "File", "ServiceName", "TTL", "ExtraClaims"),
  ...rule("path", "Filepath"),
};
const PORT = own("Label", "Value", "To", "HostNetwork", "IgnoreCollision", "Count");
const NETWORK = {
  ...own("Device", "CIDR", "IP", "Hostname", "MBits", "Aliases", "SearchJob"),
  DNS: own("Servers", "Searches", "Options"),
  ReservedPorts: PORT,
  DynamicPorts: PORT,
  ...rule("network", "Mode"),
  CNI: rule("network", "Args"),
};
const RESOURCES = {
  ...own("CPU", "Cores", "MemoryMB", "MemoryMaxMB", "DiskMB", "IOPS", "SecretsMB"),
  Custom: own("Name", "Count"),
  NUMA: own("Affinity", "Devices"),
  Networks: NETWORK,
  Devices: { ...own("Name", "Count"), Constraints: CONSTRAINT, Affinities: AFFINITY },
};

const ARTIFACT = {
  ...own("GetterOptions", "GetterHeaders", "GetterMode", "GetterInsecure", "Chown"),
  ...rule("source", "GetterSource"),
  ...rule("path", "RelativeDest"),
};
const TEMPLATE = {
  ...own("ChangeMode", "ChangeSignal", "Splay", "Perms", "Uid", "Gid", "LeftDelim", "RightDelim", "Envvars"),
  ...own("VaultGrace", "Once", "ErrMissingKey"),
  Wait: own("Min", "Max"),
  ChangeScript: own("Command", "Args", "Timeout", "FailOnError"),
  ...rule("path", "SourcePath", "DestPath", "EmbeddedTmpl"),
};
const VOLUME = {
  ...own("Name", "Sticky", "AccessMode", "AttachmentMode", "PerAlloc"),
  MountOptions: own("FSType", "MountFlags"),
  ...rule("hostVolume", "Type", "Source", "ReadOnly"),
};
const VOLUME_MOUNT = {
  ...own("Destination", "PropagationMode", "SELinuxLabel"),
  ...rule("hostVolume", "Volume", "ReadOnly"),
};
const CHECK = {
  ...own("Name", "Type", "Command", "Args", "Path", "Protocol", "PortLabel", "Expose", "AddressMode", "Interval"),
  ...own("Timeout", "InitialStatus", "TLSServerName", "TLSSkipVerify", "Method", "Header", "GRPCService"),
  ...own("GRPCUseTLS", "TaskName", "SuccessBeforePassing", "FailuresBeforeCritical", "FailuresBeforeWarning"),
  ...own("Body", "OnUpdate", "Notes", "ContainerHealthcheck"),
  CheckRestart: CHECK_RESTART,
};
const SIDECAR_PROXY = {
  ...own("LocalServiceAddress", "LocalServicePort", "Config"),
  Upstreams: {
    ...own("DestinationName", "DestinationNamespace", "DestinationPartition", "DestinationType", "Datacenter"),
    ...own("LocalBindPort", "LocalBindAddress", "LocalBindSocketMode", "Config"),
    ...rule("refused", "DestinationPeer", "LocalBindSocketPath"),
    MeshGateway: own("Mode"),
  },
  Expose: { Paths: own("Path", "Protocol", "LocalPathPort", "ListenerPort") },
  TransparentProxy: {
    ...own("UID", "OutboundPort", "NoDNS", "ExcludeUIDs"),
    ...own("ExcludeInboundPorts", "ExcludeOutboundPorts", "ExcludeOutboundCIDRs"),
  },
};
const GATEWAY_TLS = { ...own("TLSMinVersion", "TLSMaxVersion", "CipherSuites"), ...rule("refused", "Enabled", "SDS") };
const GATEWAY = {
  Proxy: {
    ...own("ConnectTimeout", "EnvoyGatewayBindTaggedAddresses", "EnvoyGatewayNoDefaultBind", "EnvoyDNSDiscoveryType"),
    ...own("Config"),
    EnvoyGatewayBindAddresses: rule("network", "Address", "Port"),
  },
  Ingress: {
    TLS: GATEWAY_TLS,
    Listeners: {
      ...rule("network", "Port", "Protocol"),
      Services: {
        ...own("Name", "Hosts", "RequestHeaders", "ResponseHeaders"),
        ...own("MaxConnections", "MaxPendingRequests", "MaxConcurrentRequests"),
        TLS: GATEWAY_TLS,
      },
    },
  },
  ...rule("refused", "Terminating", "Mesh"),
};
const CONNECT = {
  ...own("Native"),
  SidecarService: { ...own("Tags", "Port", "DisableDefaultTCPCheck", "Meta"), Proxy: SIDECAR_PROXY },
  // Nothing of the driver, user, configuration, environment and mounts reaches the node.
  SidecarTask: {
    ...own("Name", "Meta", "KillTimeout", "ShutdownDelay", "KillSignal"),
    ...own("Driver", "User", "Config", "Env", "VolumeMounts"),
    Resources: RESOURCES,
    LogConfig: LOGS,
  },
  Gateway: GATEWAY,
};
const SERVICE = {
  ...own("Name", "TaskName", "PortLabel", "AddressMode", "Address", "EnableTagOverride", "Tags", "CanaryTags"),
  ...own("Meta", "CanaryMeta", "TaggedAddresses", "Namespace", "OnUpdate", "Provider", "Cluster", "Kind"),
  ...own("HTTPS"),
  Weights: own("Passing", "Warning"),
  Identity: IDENTITY,
  CheckRestart: CHECK_RESTART,
  Checks: CHECK,
  Connect: CONNECT,
};
const TASK = {
  ...own("Name", "Env", "Meta", "KillTimeout", "Leader", "ShutdownDelay", "KillSignal", "Kind"),
  Services: SERVICE,
  Consul: CONSUL,
  Constraints: CONSTRAINT,
  Affinities: AFFINITY,
  RestartPolicy: RESTART,
  LogConfig: LOGS,
  ScalingPolicies: SCALING,
  Lifecycle: own("Hook", "Sidecar"),
  Resources: RESOURCES,
  PreStop: own("Command", "Args", "Timeout"),
  Actions: own("Name", "Command", "Args"),
  Schedule: { Cron: own("Start", "End", "Timezone") },
  ...rule("driver", "Driver"),
  ...rule("user", "User"),
  DispatchPayload: rule("path", "File"),
  Artifacts: ARTIFACT,
  Templates: TEMPLATE,
  VolumeMounts: VOLUME_MOUNT,
  Identity: IDENTITY,
  Identities: IDENTITY,
  Secrets: { ...own("Name", "Path", "Config"), ...rule("secretProvider", "Provider", "Env") },
  Vault: {
    ...own("Role", "Policies", "Namespace", "Cluster", "Env", "DisableFile", "ChangeMode", "ChangeSignal"),
    ...own("AllowTokenExpiration"),
  },
  CSIPluginConfig: own("ID", "Type", "MountDir", "StagePublishBaseDir", "HealthTimeout"),
  // Each driver has its own fields in `Config`: see CONFIG_FIELD_RULES.
  ...own("Config"),
};

/** The rule for each field of a job. A new field without a rule does not compile. */
export const JOB_FIELD_RULES: FieldRules<Job> = {
  ...own("Stop", "Region", "Namespace", "ID", "ParentID", "Name", "Type", "Priority", "AllAtOnce", "Datacenters"),
  ...own("Dispatched", "DispatchIdempotencyToken", "Payload", "Meta", "ConsulNamespace", "VaultNamespace"),
  ...own("NomadTokenID", "Status", "StatusDescription", "Stable", "Version", "SubmitTime", "CreateIndex"),
  ...own("ModifyIndex", "JobModifyIndex", "UnlistedServices", "QuotesEnvValues"),
  ...rule("pool", "NodePool"),
  Constraints: CONSTRAINT,
  Affinities: AFFINITY,
  Spreads: SPREAD,
  DependsOn: DEPENDENCY,
  Update: UPDATE,
  Migrate: MIGRATE,
  Reschedule: RESCHEDULE,
  Multiregion: {
    Strategy: own("MaxParallel", "OnFailure"),
    Regions: { ...own("Name", "Count", "Datacenters", "Meta"), ...rule("pool", "NodePool") },
    ...own("Hash"),
  },
  Periodic: own("Enabled", "Spec", "Specs", "SpecType", "ProhibitOverlap", "TimeZone", "MaxRunning"),
  ParameterizedJob: own("Payload", "MetaRequired", "MetaOptional", "MaxRunning"),
  UI: { ...own("Description"), Links: own("Label", "URL") },
  ComposeRelease: own(
    "Released",
    "Leaving",
    "DownBefore",
    "PauseOnFailure",
    "RollBackOnFailure",
    "IsPartial",
    "IsPasswordChange",
    "Schedules",
    "IsRollback",
    "RollbackTo",
  ),
  ComposeDatabases: own("MayMove", "MayLose", "Unkept"),
  VersionTag: own("Name", "Description", "TaggedTime"),
  TaskGroups: {
    ...own("Name", "Count", "Meta", "ShutdownDelay", "MaxRunDuration", "StopAfterClientDisconnect"),
    ...own("MaxClientDisconnect", "PreventRescheduleOnLost"),
    Update: UPDATE,
    Migrate: MIGRATE,
    ReschedulePolicy: RESCHEDULE,
    RestartPolicy: RESTART,
    Scaling: SCALING,
    Constraints: CONSTRAINT,
    Affinities: AFFINITY,
    Spreads: SPREAD,
    DependsOn: DEPENDENCY,
    Consul: CONSUL,
    Disconnect: own("LostAfter", "StopOnClientAfter", "Replace", "Reconcile"),
    EphemeralDisk: own("Sticky", "SizeMB", "Migrate"),
    Networks: NETWORK,
    Volumes: VOLUME,
    Services: SERVICE,
    Tasks: TASK,
  },
};

const COMMAND = own("command", "args", "work_dir");
const ISOLATION = {
  ...own("args", "work_dir", "cap_drop"),
  ...rule("capability", "cap_add"),
  ...rule("privileged", "pid_mode", "ipc_mode"),
};
const MOUNT = {
  ...own("type", "target", "readonly"),
  ...rule("hostPath", "source"),
  bind_options: own("propagation"),
  tmpfs_options: own("size", "mode"),
  volume_options: { ...own("no_copy", "labels"), driver_config: rule("hostPath", "name", "options") },
};

/** The rule for each field of a task's `config` block, by driver. No driver reads a field that is not listed here. */
export const CONFIG_FIELD_RULES = {
  raw_exec: {
    ...COMMAND,
    ...own("denied_envvars", "oom_score_adj"),
    ...rule("driver", "cgroup_v1_override", "cgroup_v2_override"),
  },
  exec: { ...COMMAND, ...ISOLATION },
  java: { ...own("class", "class_path", "jar_path", "jvm_options"), ...ISOLATION },
  docker: {
    ...own("image", "command", "args", "entrypoint", "ports", "port_map", "labels", "hostname", "network_aliases"),
    ...own("mac_address", "ipv4_address", "ipv6_address", "advertise_ipv6_address", "extra_hosts", "dns_servers"),
    ...own("dns_search_domains", "dns_options", "cap_drop", "readonly_rootfs", "work_dir", "tty", "interactive"),
    ...own("init", "storage_opt", "ulimit", "shm_size", "pids_limit", "cpu_hard_limit", "cpu_cfs_period"),
    ...own("cpus", "copy_to_volumes", "warn_of_image_volumes", "like_compose", "image_digests", "tmpfs"),
    ...own("end_on_success", "await_attach", "create_directories"),
    create_link: own("path", "target"),
    ...own("cpuset_cpus", "memory_hard_limit", "oom_score_adj", "auth_soft_fail", "force_pull", "isolation"),
    ...own("image_pull_timeout", "container_exists_attempts", "group_add", "sysctl"),
    auth: own("username", "password", "email", "server_address"),
    healthchecks: own("disable"),
    mount: MOUNT,
    mounts: MOUNT,
    logging: { ...own("type", "driver"), ...rule("hostPath", "config") },
    ...rule("path", "load"),
    ...rule("hostPath", "volumes", "volume_driver"),
    ...rule("network", "network_mode"),
    ...rule("capability", "cap_add"),
    ...rule("privileged", "privileged", "security_opt", "runtime"),
    ...rule("privileged", "pid_mode", "ipc_mode", "uts_mode", "userns_mode", "cgroupns"),
    devices: rule("privileged", "host_path", "container_path", "cgroup_permissions"),
  },
  podman: {
    ...own("command", "args", "entrypoint", "working_dir", "ports", "port_map", "labels", "hostname", "extra_hosts"),
    ...own("ipv4_address", "ipv6_address", "cap_drop", "readonly_rootfs", "tmpfs", "tty", "init", "ulimit", "sysctl"),
    ...own("shm_size", "pids_limit", "cpu_hard_limit", "cpu_cfs_period", "oom_score_adj", "memory_reservation"),
    ...own("memory_swap", "memory_swappiness", "auth_soft_fail", "force_pull", "image_pull_timeout"),
    ...own("os", "arch", "variant"),
    auth: own("username", "password", "tls_verify"),
    logging: { ...own("driver"), ...rule("hostPath", "options") },
    ...rule("driver", "socket"),
    ...rule("hostPath", "image", "volumes", "init_path"),
    ...rule("network", "network_mode"),
    ...rule("capability", "cap_add"),
    ...rule("privileged", "privileged", "security_opt", "apparmor_profile", "selinux_opts", "devices"),
    ...rule("privileged", "ipc_mode", "userns"),
  },
  qemu: {
    ...own("drive_interface", "machine_type", "accelerator", "ports", "port_map", "graceful_shutdown", "guest_agent"),
    ...rule("driver", "emulator"),
    ...rule("guestFile", "image_path"),
    ...rule("guestArgument", "args"),
  },
  mock_driver: {
    ...own("stdout_string", "stdout_repeat", "stdout_repeat_duration", "stderr_string", "stderr_repeat"),
    ...own("stderr_repeat_duration", "start_error", "start_error_recoverable", "start_block_for", "run_for"),
    ...own("kill_after", "exit_code", "exit_signal", "exit_err_msg", "signal_error"),
  },
};

/** Whether a task's `config` asks for the behaviour of a Compose service. 0.2.0 marked those with the second field. */
export const isLikeCompose = (config: Readonly<Record<string, unknown>> | null): boolean =>
  ["like_compose", "warn_of_image_volumes"].some((field) => String(config?.[field]) === "true");

/** The default of a node's `max_kill_timeout`. Servers do not know that setting. */
export const GRACE_PERIOD_MAX_MS = 3_600_000;

/** The options that the docker driver's `tmpfs` takes. Others, such as `bind`, would change what is mounted. */
export const TMPFS_OPTION =
  /^((size|nr_inodes|nr_blocks)=\d+([kmg]b?|%)?|(mode|uid|gid)=\d+|r[ow]|(no)?(exec|suid|atime|diratime)|nodev|relatime)$/i;

/** Whether tasks of this driver are containers. */
export const runsContainers = (driver: string): boolean => driver === "docker" || driver === "podman";
