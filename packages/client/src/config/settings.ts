import {
  block,
  decimal,
  duration,
  integer,
  named,
  port,
  type Setting,
  size,
  text,
  textMap,
  texts,
  toggle,
  unused,
} from "@steppe/structs/setting";
import { DEFAULT_BRIDGE_SUBNETS, GRACE_PERIOD_MAX_MS } from "@steppe/structs";

const WITHOUT_SUCH = "there is no such setting here";
const ONE_FORMAT = "templates ask their agent's own servers";

const wait = (about: string, longest: string) =>
  block(
    {
      enabled: toggle(true, "`false`: no wait"),
      min: duration(undefined, "The shortest", { otherwise: "0s" }),
      max: duration(undefined, "The longest", { otherwise: longest }),
    },
    about,
  );

/** A port setting in which 0 means the default. */
function dynamicPort(byDefault: number, about: string): Setting<number, number> {
  const row = port(byDefault, about);
  return { ...row, settle: (written) => row.settle(written || undefined) };
}

/** A string setting in which an empty string is a valid value and does not mean the default. */
function optionalText(byDefault: string, about: string): Setting<string, string> {
  return { ...text(byDefault, about), settle: (written) => written ?? byDefault };
}

const ARTIFACT = block({
  http_read_timeout: duration("30m", "Time limit for a download over HTTP"),
  http_max_size: size("100GiB", "The largest download over HTTP"),
  git_timeout: duration("30m", "The same for Git"),
  hg_timeout: duration("30m", "The same for Mercurial"),
  s3_timeout: duration("30m", "The same for S3"),
  gcs_timeout: duration("30m", "The same for Google Cloud Storage"),
  decompression_limit_size: size("100GiB", "The largest size of an unpacked archive"),
  decompression_limit_file_count: integer(0, "The most files in an archive; 0 is any number", { minimum: 0 }),
  set_environment_variables: text("", "The agent's environment variables that downloads can use, separated by commas"),
  allowed_directories: texts([], "The node's directories that jobs can copy from"),
  disable_filesystem_isolation: unused("toggle", "downloads write into the task's directory alone"),
  disable_artifact_inspection: unused("toggle", "what is unpacked is always inspected"),
  filesystem_isolation_extra_paths: unused("texts", WITHOUT_SUCH),
});

const TEMPLATE = block({
  function_denylist: texts([], "Functions that templates cannot call"),
  disable_file_sandbox: toggle(false, "Let `file` read any file of the node"),
  wait: wait("How long templates without `wait` collect changes", "four times `min`"),
  wait_bounds: wait("The limits for a job's own `wait`", "any"),
  block_query_wait: duration("1m", "How long a query to the servers waits for changes"),
  max_stale: unused("duration", ONE_FORMAT),
  consul_retry: unused("anything", ONE_FORMAT),
  vault_retry: unused("anything", ONE_FORMAT),
  nomad_retry: unused("anything", ONE_FORMAT),
});

/**
 * The `client` block, with one row for each setting. The schema, the defaults and the reference page derive from it.
 */
export const CLIENT = block({
  enabled: toggle(undefined, "Run a node, which runs jobs", { otherwise: "`true` with `-dev`" }),
  servers: texts([], "The servers' HTTP addresses, `HOST:PORT`", { addresses: true }),
  server_join: block({
    retry_join: texts([], "The same as `servers`", { addresses: true }),
    start_join: texts([], "The same as `servers`", { addresses: true }),
    retry_interval: unused("duration", "a node tries its servers again after seconds"),
    retry_max: unused("integer", WITHOUT_SUCH),
  }),
  state_dir: text("", "The directory for the node's state", { otherwise: "`client` in `data_dir`" }),
  alloc_dir: text("", "The directory for allocations", { otherwise: "`alloc` in `data_dir`" }),
  alloc_mounts_dir: unused("text", WITHOUT_SUCH),
  intro_token: text("", "The introduction token", { secret: true }),
  node_class: text("", "A class that jobs can select"),
  node_pool: text("default", "The node's pool"),
  meta: textMap("Metadata that jobs can select"),
  options: textMap('Driver options, such as `"driver.allowlist"`'),
  network_interface: text("", "The network interface for tasks", {
    otherwise: "the default route's",
    addresses: true,
  }),
  network_speed: integer(undefined, "Network speed in MBit/s", { otherwise: "detected" }),
  cpu_total_compute: integer(0, "MHz of all cores", { minimum: 0, otherwise: "detected" }),
  memory_total_mb: integer(0, "MiB of memory", { minimum: 0, otherwise: "detected" }),
  disk_total_mb: integer(0, "MiB of disk", { minimum: 0, otherwise: "detected" }),
  disk_free_mb: unused("integer", WITHOUT_SUCH),
  disk_min_free_mb: integer(undefined, "Below this many free MiB, stop the allocation that fills the disk. 0: never", {
    minimum: 0,
    otherwise: "5% of the disk, from 256 to 2048; 0 with `-dev`",
  }),
  min_dynamic_port: dynamicPort(20_000, "The lowest dynamic port"),
  max_dynamic_port: dynamicPort(32_000, "The highest dynamic port"),
  reserved: block({
    cpu: integer(undefined, "MHz to keep from tasks", {
      minimum: 0,
      otherwise: "up to 250 with a server, else up to 100",
    }),
    cores: text("", "Cores to keep from tasks, such as `0-1,4`"),
    memory: integer(undefined, "MiB of memory to keep from tasks", {
      minimum: 0,
      otherwise: "up to 384 with a server, else up to 192",
    }),
    disk: integer(undefined, "MiB of disk to keep from tasks", {
      minimum: 0,
      otherwise: "`disk_min_free_mb` and the agent's reserve",
    }),
    reserved_ports: text("", "Ports to keep from tasks besides the agent's own, such as `22,8000-8100`"),
  }),
  reservable_cores: unused("text", "client.reserved.cores keeps cores from tasks"),
  max_kill_timeout: duration(
    `${GRACE_PERIOD_MAX_MS / 3_600_000}h`,
    "The longest `kill_timeout` of a task, and `timeout` of its `pre_stop`",
  ),
  gc_interval: duration("1m", "How often to check the disk"),
  gc_disk_usage_threshold: decimal(80, "Remove finished allocations above this percentage of the disk"),
  gc_inode_usage_threshold: decimal(70, "The same for inodes"),
  gc_max_allocs: integer(50, "Finished allocations to keep on disk", { minimum: 0 }),
  gc_parallel_destroys: unused("integer", WITHOUT_SUCH),
  no_host_uuid: unused("toggle", "a node's ID is always its own, not the machine's", { always: true }),
  host_volume: named(
    block(
      {
        path: text("", "The directory"),
        read_only: toggle(false, "Mount it read-only"),
      },
      "",
      ["path"],
    ),
    "Directories that jobs can mount, by name",
  ),
  resource: named(
    block({
      count: integer(undefined, "How many this node has", { otherwise: "the number of `ids`" }),
      ids: texts(undefined, "An ID for each instance. A task finds its own in `NOMAD_RESOURCE_NAME`"),
    }),
    "Licences, slots and other things that the scheduler counts, by name",
  ),
  host_volumes_dir: text("", "The directory for volumes created through the API", {
    otherwise: "`host_volumes` in `data_dir`",
  }),
  common_plugin_dir: text("", "The directory whose `secrets` folder has programs for `secret` blocks", {
    otherwise: "`common_plugins` in `data_dir`",
  }),
  host_network: named(
    block({
      cidr: text("", "Its addresses", { addresses: true }),
      interface: text("", "Its interface", { addresses: true }),
      reserved_ports: text("", "Ports to keep from tasks"),
    }),
    "Networks that ports can select, by name",
  ),
  chroot_env: textMap("What `exec` and `java` tasks see of the machine: path on the node = path in the task"),
  cgroup_parent: unused("text", WITHOUT_SUCH),
  cni_path: text("/opt/cni/bin:/usr/lib/cni:/usr/libexec/cni", "Directories of CNI plugins"),
  cni_config_dir: text("/opt/cni/config", 'The directory for networks of `mode = "cni/NAME"`'),
  bridge_network_name: text(
    "nomad",
    'The bridge for groups with `mode = "bridge"`; `steppe0` beside a Nomad container',
  ),
  bridge_network_subnet: text(
    DEFAULT_BRIDGE_SUBNETS.ipv4,
    "The bridge's IPv4 addresses; `172.26.80.0/20` beside a Nomad container",
  ),
  bridge_network_subnet_ipv6: optionalText(
    DEFAULT_BRIDGE_SUBNETS.ipv6,
    "The bridge's IPv6 addresses, if the node has IPv6; empty for none",
  ),
  bridge_network_hairpin_mode: toggle(false, "Let tasks reach their own ports through the node's address"),
  bind_dynamic_ports: toggle(false, "Open a job file's dynamic ports only on their registered address"),
  bind_wildcard_default_host_network: toggle(true, "Open ports on all addresses, if there is no `host_network`"),
  cluster_network: block(
    {
      enabled: toggle(true, "Join it once a job uses it"),
      interface: text("", "The interface that carries it", {
        otherwise: "that of the advertised address, or else `network_interface`",
      }),
      allow_public: toggle(false, "Send and accept its unencrypted packets on public addresses"),
    },
    "[The cluster network](../running-jobs/cluster-network.md)",
  ),
  artifact: ARTIFACT,
  template: TEMPLATE,
  drain_on_shutdown: block({
    deadline: duration("1h", "How long an agent that leaves waits for its jobs to move"),
    force: toggle(false, "Stop the jobs immediately"),
    ignore_system_jobs: toggle(false, "Do not stop system jobs"),
  }),
  max_dynamic_user: unused("integer", WITHOUT_SUCH),
  min_dynamic_user: unused("integer", WITHOUT_SUCH),
  nomad_service_discovery: unused("toggle", "the services of tasks are always registered", { always: true }),
  stop_tasks_on_shutdown: toggle(false, "Stop the tasks when the agent stops, as `-dev` does"),
  start_without_servers_after: duration(
    undefined,
    "After a reboot, start the tasks even if no server has confirmed them by then",
    { otherwise: "never" },
  ),
  secrets_in_memory: toggle(true, "Keep the secrets of tasks in memory, where the agent may mount"),
  disable_remote_exec: toggle(false, "Forbid `alloc exec`"),
  drivers: unused("anything", WITHOUT_SUCH),
});

/** The effective settings, under their configuration names. Durations are in milliseconds. */
export type ClientSettings = ReturnType<typeof CLIENT.settle>;
