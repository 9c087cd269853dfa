import { block, choice, decimal, duration, integer, text, texts, toggle, unused } from "@steppe/structs/setting";

const NO_SUCH_SETTING = "there is no such setting here";
const ALL_VOTE = "every server votes, and is replaced as docs/operating/cluster.md says";

const joinSettings = () => ({
  retry_join: texts(
    [],
    "Addresses of servers to join, or [`exec=COMMAND`](../operating/cluster.md#finding-the-servers)",
    { addresses: true },
  ),
  start_join: texts([], "The same as `retry_join`", { addresses: true }),
  retry_interval: duration(undefined, "Time between attempts to join", { otherwise: "30s" }),
  retry_max: unused("integer", NO_SUCH_SETTING),
});

const preemptionToggle = (kind: string, otherwise?: string) =>
  toggle(undefined, `Let ${kind} jobs replace jobs of a lower priority`, otherwise === undefined ? {} : { otherwise });

const SCHEDULER = block(
  {
    scheduler_algorithm: choice(["binpack", "spread"], undefined, "Fill nodes one by one, or evenly", {
      otherwise: "`binpack`",
    }),
    memory_oversubscription_enabled: toggle(undefined, "Let tasks use memory up to their `memory_max`"),
    reject_job_registration: toggle(undefined, "Accept jobs only with management tokens"),
    pause_eval_broker: toggle(undefined, "Stop scheduling"),
    preemption_config: block({
      system_scheduler_enabled: preemptionToggle("system", "`true`"),
      sysbatch_scheduler_enabled: preemptionToggle("sysbatch"),
      batch_scheduler_enabled: preemptionToggle("batch"),
      service_scheduler_enabled: preemptionToggle("service"),
    }),
  },
  "For a new cluster. Later use `steppe operator scheduler set-config`",
);

/**
 * The settings of the `server` block. The APIs and the leader import this package, so they can read a new setting
 * without any wiring.
 */
export const SERVER_SETTINGS = block({
  enabled: toggle(undefined, "Run a server", { otherwise: "`true` with `-dev`" }),
  bootstrap_expect: integer(0, "Servers that must be present before the first election", {
    minimum: 0,
    maximum: 15,
    otherwise: "1 with `-dev`",
  }),
  server_join: block(joinSettings()),
  ...joinSettings(),
  authoritative_region: text("", "The region that all regions copy ACLs and namespaces from, until a promotion"),
  num_schedulers: integer(undefined, "0: schedule nothing while this server leads", { minimum: 0, maximum: 1024 }),
  enabled_schedulers: texts(undefined, "Job types to schedule while this server leads", { otherwise: "all" }),
  data_dir: unused("anything", "a server keeps its state below the agent's data_dir"),
  raft_protocol: unused("integer", "there is one", { always: 3 }),
  raft_multiplier: integer(
    1,
    "A factor for Raft's timeouts; raise it on slow machines, with `last_contact_threshold`",
    {
      minimum: 1,
      maximum: 10,
    },
  ),
  raft_snapshot_threshold: integer(24_576, "New log entries before the log is compacted", {
    minimum: 5,
  }),
  raft_snapshot_interval: duration(undefined, "How often to check whether the log needs compaction", {
    otherwise: "after every write of the state",
  }),
  raft_trailing_logs: integer(8192, "Entries to keep after compaction, for servers that lag", { minimum: 1 }),
  state_comparison_interval: duration(
    "1m",
    "The shortest time between two comparisons of the servers' states. 0 turns them off",
  ),
  raft_boltdb: unused("anything", "the log is kept in LevelDB"),
  redundancy_zone: unused("text", ALL_VOTE),
  non_voting_server: unused("toggle", ALL_VOTE),
  heartbeat_grace: duration("10s", "How late a heartbeat may be before the node counts as down"),
  min_heartbeat_ttl: duration("10s", "The least time that a node gets for its next heartbeat"),
  max_heartbeats_per_second: decimal(50, "The most heartbeats a second from all nodes", {
    exclusiveMinimum: 0,
  }),
  failover_heartbeat_ttl: duration(
    undefined,
    "How long nodes have to report to a new leader, and how much longer the leader waits while most nodes are silent",
    { otherwise: "[by the number of nodes](../operating/nodes.md#when-a-node-loses-its-connection)" },
  ),
  cluster_network_range: text(
    "10.232.0.0/14",
    "The addresses of [the cluster network](../running-jobs/cluster-network.md#addresses): a private range of at least /20",
    { format: "cluster-range" },
  ),
  node_gc_threshold: duration("24h", "How long to keep nodes that are down"),
  job_gc_interval: duration("5m", "How often to delete old objects"),
  job_gc_threshold: duration(
    undefined,
    "How long to keep finished jobs. Without it: 4 hours, and 90 days for stopped services and schedules",
  ),
  eval_gc_threshold: duration("1h", "How long to keep finished evaluations and allocations"),
  batch_eval_gc_threshold: duration("24h", "The same for batch jobs"),
  deployment_gc_threshold: duration("1h", "How long to keep finished deployments"),
  run_history: block({
    runs_per_job: integer(
      50,
      "How many [finished runs](../running-jobs/batch-jobs.md#past-runs) each job remembers. 0: none",
      { minimum: 0, maximum: 1000 },
    ),
    total_runs: integer(5000, "How many runs all jobs remember together", { minimum: 0, maximum: 50_000 }),
    output_bytes: integer(4096, "How much of the end of a failed run's output is kept. 0: none", {
      minimum: 0,
      maximum: 65_536,
    }),
  }),
  csi_volume_claim_gc_threshold: unused("duration", "a claim is released as soon as its allocation has finished"),
  csi_plugin_gc_threshold: unused("duration", "a plugin is gone as soon as its jobs and tasks are"),
  acl_token_gc_threshold: duration("1h", "How long to keep expired tokens"),
  root_key_gc_interval: unused("duration", NO_SUCH_SETTING),
  root_key_gc_threshold: unused("duration", NO_SUCH_SETTING),
  root_key_rotation_threshold: duration("720h", "When to replace the key for variables and identities"),
  images: block({
    namespace_max_mb: integer(
      20_480,
      "The uncompressed size of the [images](../running-jobs/images.md) that each namespace may store",
      { minimum: 0 },
    ),
    gc_threshold: duration(
      "24h",
      "How long after its push an image that no job names is kept, and its files after that",
    ),
  }),
  snapshots: block({
    interval: duration(undefined, "How often this server saves a snapshot", { otherwise: "never" }),
    retain: integer(24, "How many of its snapshots it keeps", { minimum: 1 }),
    directory: text("", "Where it saves them", { otherwise: "`DATA_DIR/backups`" }),
  }),
  default_scheduler_config: SCHEDULER,
  job_max_priority: unused("integer", NO_SUCH_SETTING),
  job_default_priority: unused("integer", NO_SUCH_SETTING),
  job_max_source_size: unused("text", NO_SUCH_SETTING),
  job_tracked_versions: unused("integer", NO_SUCH_SETTING),
  event_buffer_size: integer(1024, "Events to keep for new readers of the event stream", { minimum: 0 }),
  enable_event_broker: toggle(true, "Enable the event stream"),
  encrypt: text("", "The gossip key: 16 or 32 bytes in base64", { secret: true }),
  rejoin_after_leave: unused("toggle", "a server looks for the others at every start", { always: true }),
  upgrade_version: unused("text", ALL_VOTE),
  search: unused("anything", NO_SUCH_SETTING),
  plan_rejection_tracker: unused("anything", NO_SUCH_SETTING),
  oidc_issuer: text("", "The public address for verifying workload identities"),
  client_introduction: block({
    enforcement: choice(["none", "warn", "certificate", "strict"], undefined, "What a new node must present", {
      otherwise: "`certificate` with ACLs, else `none`",
    }),
    default_identity_ttl: duration("5m", "How long an introduction token is valid"),
    max_identity_ttl: duration("30m", "The longest lifetime. A longer request gets this one"),
  }),
  license_path: unused("text", "there are no licenses"),
  leader_wait: duration("5s", "How long a request waits before it fails with `No cluster leader`"),
});
