// The model of a Compose file: what `docker compose config --format json` prints, without its escaping of `$`.
// Only long forms occur, and paths are absolute. Empty texts, lists and maps, `false` and `0` are left out, unless they
// differ from the default. Maps have no prototype, so any name is an ordinary key.

/** A duration as Go prints it, such as `1m30s`. `parseDuration` of `@steppe/shared` reads it. */
export type Duration = string;
/** A number of bytes in decimal digits, or `-1` for no limit. */
export type Bytes = string;
export type Texts = Record<string, string>;

/** Keys that begin with `x-`, with their YAML values after interpolation. */
export type Extensions = Record<`x-${string}`, unknown>;

export interface Project extends Extensions {
  name: string;
  /** The services of the active profiles. */
  services: Record<string, Service>;
  /** These four hold only what an active service uses. */
  networks?: Record<string, Network>;
  volumes?: Record<string, Volume>;
  secrets?: Record<string, FileDefinition>;
  configs?: Record<string, FileDefinition>;
}

export interface Service extends Extensions, Partial<Record<UntypedServiceKey, unknown>> {
  annotations?: Texts;
  build?: { context: string; dockerfile?: string; [key: string]: unknown };
  cap_add?: string[];
  cap_drop?: string[];
  cgroup?: "host" | "private";
  cgroup_parent?: string;
  /** Null keeps the image's command, and an empty list removes it. */
  command: string[] | null;
  configs?: FileReference[];
  container_name?: string;
  cpu_count?: number;
  cpu_percent?: number;
  cpu_period?: number;
  cpu_quota?: number;
  cpu_rt_period?: number;
  cpu_rt_runtime?: number;
  cpu_shares?: number;
  cpus?: number;
  cpuset?: string;
  /** Includes what `links`, `volumes_from` and `service:NAME` imply. Only an optional dependency can be inactive. */
  depends_on?: Record<string, Dependency>;
  deploy?: Deploy;
  device_cgroup_rules?: string[];
  devices?: { source: string; target?: string; permissions?: string }[];
  dns?: string[];
  dns_opt?: string[];
  dns_search?: string[];
  domainname?: string;
  entrypoint: string[] | null;
  /** Includes the variables of `env_file`. Null is a name without a value, which the container does not get. */
  environment?: Record<string, string | null>;
  /** `80`, `53/udp` or `8000-8010`. */
  expose?: string[];
  external_links?: string[];
  /** `NAME=ADDRESS`. */
  extra_hosts?: string[];
  gpus?: DeviceRequest[];
  group_add?: string[];
  healthcheck?: Healthcheck;
  hostname?: string;
  image?: string;
  init?: boolean;
  ipc?: string;
  isolation?: string;
  labels?: Texts;
  /** `SERVICE` or `SERVICE:ALIAS`. */
  links?: string[];
  logging?: { driver?: string; options?: Texts };
  mac_address?: string;
  mem_limit?: Bytes;
  mem_reservation?: Bytes;
  mem_swappiness?: Bytes;
  memswap_limit?: Bytes;
  network_mode?: string;
  /** `{ default: null }` if the file names neither networks nor a `network_mode`. */
  networks?: Record<string, ServiceNetwork | null>;
  oom_kill_disable?: boolean;
  oom_score_adj?: number;
  pid?: string;
  pids_limit?: number;
  platform?: string;
  ports?: Port[];
  privileged?: boolean;
  profiles?: string[];
  pull_policy?: string;
  read_only?: boolean;
  restart?: string;
  runtime?: string;
  scale?: number;
  secrets?: FileReference[];
  security_opt?: string[];
  shm_size?: Bytes;
  stdin_open?: boolean;
  stop_grace_period?: Duration;
  stop_signal?: string;
  storage_opt?: Texts;
  sysctls?: Texts;
  /** `PATH` or `PATH:OPTIONS`. */
  tmpfs?: string[];
  tty?: boolean;
  ulimits?: Record<string, number | { soft?: number; hard?: number }>;
  use_api_socket?: boolean;
  user?: string;
  userns_mode?: string;
  uts?: string;
  volumes?: Mount[];
  volumes_from?: string[];
  working_dir?: string;
}

/** Keys that the loader checks and keeps, but whose contents no job can use. */
type UntypedServiceKey =
  | "attach"
  | "blkio_config"
  | "credential_spec"
  | "develop"
  | "label_file"
  | "models"
  | "post_start"
  | "pre_start"
  | "pre_stop"
  | "provider";

export interface Dependency {
  condition: "service_started" | "service_healthy" | "service_completed_successfully";
  required: boolean;
  restart?: boolean;
}

export interface Healthcheck {
  /** Begins with `CMD`, `CMD-SHELL` or `NONE`. */
  test?: string[];
  interval?: Duration;
  timeout?: Duration;
  retries?: number;
  start_period?: Duration;
  start_interval?: Duration;
  disable?: boolean;
}

export interface Port {
  target: number;
  /** A port, or a range such as `8000-8010` from which one port is to be chosen. */
  published?: string;
  host_ip?: string;
  protocol: string;
  mode: string;
  name?: string;
  app_protocol?: string;
}

export interface Mount {
  type: "bind" | "volume" | "tmpfs" | "npipe" | "cluster" | "image";
  /** An absolute path, or a key of the project's `volumes`. An anonymous volume has none. */
  source?: string;
  /** The source of a bind mount as the file has it, such as `./data` or `~/data`. Compose's model lacks this key. */
  writtenSource?: string;
  /** The file says `:rw`. Compose's model lacks this key too. */
  isWritable?: boolean;
  target: string;
  read_only?: boolean;
  consistency?: string;
  bind?: { selinux?: string; propagation?: string; create_host_path?: boolean; recursive?: string };
  volume?: { nocopy?: boolean; subpath?: string; labels?: Texts };
  tmpfs?: { size?: Bytes; mode?: number };
  image?: { subpath?: string };
}

export interface ServiceNetwork {
  aliases?: string[];
  ipv4_address?: string;
  ipv6_address?: string;
  link_local_ips?: string[];
  mac_address?: string;
  interface_name?: string;
  driver_opts?: Texts;
  priority?: number;
  gw_priority?: number;
}

export interface Deploy {
  mode?: string;
  replicas?: number;
  labels?: Texts;
  endpoint_mode?: string;
  update_config?: UpdateConfig;
  rollback_config?: UpdateConfig;
  resources: { limits?: Resources; reservations?: Resources };
  restart_policy?: { condition?: string; delay?: Duration; max_attempts?: number; window?: Duration };
  placement: { constraints?: string[]; preferences?: { spread?: string }[]; max_replicas_per_node?: number };
}

export interface UpdateConfig {
  parallelism?: number;
  delay?: Duration;
  failure_action?: string;
  monitor?: Duration;
  max_failure_ratio?: number;
  order?: "start-first" | "stop-first";
}

export interface Resources {
  cpus?: number;
  memory?: Bytes;
  pids?: number;
  devices?: DeviceRequest[];
  generic_resources?: unknown[];
}

export interface DeviceRequest {
  capabilities?: string[];
  driver?: string;
  /** -1 is all. */
  count?: number;
  device_ids?: string[];
  options?: Texts;
}

/** A service's use of a secret or a config. */
export interface FileReference {
  source: string;
  /** May be relative. A config without a target is at `/SOURCE`. */
  target?: string;
  uid?: string;
  gid?: string;
  /** Octal digits, such as `0440`. */
  mode?: string;
}

interface Resource extends Extensions {
  /** The name in the file, else `PROJECT_KEY`, or the key if the resource is external. Absent if it is empty. */
  name?: string;
  external?: boolean;
  driver?: string;
  driver_opts?: Texts;
  labels?: Texts;
}

export type Volume = Resource;

export interface Network extends Resource {
  ipam: { driver?: string; config?: Record<string, unknown>[]; options?: Texts };
  internal?: boolean;
  attachable?: boolean;
  enable_ipv4?: boolean;
  enable_ipv6?: boolean;
}

/** A secret or a config. */
export interface FileDefinition extends Resource {
  /** An absolute path. The loader does not read the file. */
  file?: string;
  /** The name of the variable that holds the content. */
  environment?: string;
  /** The text in the file, or the value of `environment` if that variable is set. Compose prints only the first. */
  content?: string;
  template_driver?: string;
}
