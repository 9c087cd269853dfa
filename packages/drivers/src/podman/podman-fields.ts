import type { Fields, TaskFields } from "../config/fields.js";
import { DOCKER_PLUGIN_FIELDS, IMAGE_GC_FIELDS } from "../docker/plugin-fields.js";
import { DOCKER_TASK_FIELDS } from "../docker/task-fields.js";

const pick = <Table, Name extends keyof Table>(table: Table, ...names: readonly Name[]): Pick<Table, Name> =>
  Object.fromEntries(names.map((name) => [name, table[name]])) as Pick<Table, Name>;

/** The fields of a task that mean the same as with the docker driver. */
export const AS_FOR_DOCKER = {
  ...pick(DOCKER_TASK_FIELDS, "command", "args", "auth_soft_fail", "force_pull", "image_pull_timeout", "ports"),
  ...pick(DOCKER_TASK_FIELDS, "port_map", "hostname", "ipv4_address", "ipv6_address", "extra_hosts", "volumes"),
  ...pick(DOCKER_TASK_FIELDS, "readonly_rootfs", "privileged", "cap_add", "cap_drop", "security_opt", "sysctl"),
  ...pick(DOCKER_TASK_FIELDS, "cpu_hard_limit", "cpu_cfs_period", "pids_limit", "oom_score_adj", "ulimit", "tty"),
  ...pick(DOCKER_TASK_FIELDS, "init", "labels"),
};

const LOGGING = {
  driver: {
    kind: "string",
    byDefault: "nomad",
    about: "`nomad` or `journald`.",
    differs: "With `nomad`, Nomad's plugin merges stderr into stdout. In Steppe they stay apart.",
  },
  options: { kind: "map", about: "Options of the log driver, such as `tag`." },
} as const;

/** A podman task's `config` block. */
export const PODMAN_TASK_FIELDS: TaskFields<"podman"> = {
  image: {
    kind: "string",
    about: "The image, or `oci-archive:FILE` or `docker-archive:FILE`. It is pulled if the node does not have it.",
    differs: "An archive cannot be a URL. Download it with an `artifact` block.",
  },
  entrypoint: { kind: "stringOrList", about: "The entrypoint, instead of the image's: a program, or a list." },
  working_dir: { kind: "string", about: "The working directory." },
  socket: { kind: "string", byDefault: "default", about: "The name of one of the node's `socket` blocks." },
  auth: {
    kind: "blocks",
    about: "Credentials for the registry; they override the node's.",
    fields: {
      username: { kind: "string", about: "The account." },
      password: { kind: "string", about: "The password." },
      tls_verify: { kind: "boolean", byDefault: "true", about: "`false` allows HTTP and self-signed certificates." },
    },
  },
  os: { kind: "string", about: "Pull the image for this operating system." },
  arch: { kind: "string", about: "Pull the image for this architecture." },
  variant: { kind: "string", about: "Pull the image for this variant of the architecture." },
  network_mode: {
    kind: "string",
    byDefault: "the group's network, or bridge",
    about: "A network of Podman, `host`, `none`, `slirp4netns`, `pasta`, or `task:NAME` for that of another task.",
  },
  ipc_mode: {
    kind: "string",
    about: "`private`, `shareable`, `none`, `task:NAME`, or `host` (`allow_privileged` or `allowed_modes`).",
  },
  userns: { kind: "string", about: "The user namespace, such as `auto` or `keep-id:uid=200,gid=210`." },
  tmpfs: { kind: "strings", about: "`PATH[:OPTIONS]` of file systems in memory." },
  devices: { kind: "strings", about: "`HOST[:CONTAINER][:rwm]` of devices of the node (`allow_privileged`)." },
  apparmor_profile: { kind: "string", about: "An AppArmor profile, or `unconfined` (`allow_privileged`)." },
  selinux_opts: { kind: "strings", about: "SELinux labels of the process (`allow_privileged`)." },
  init_path: { kind: "string", about: "With `init`: a program of the node to run instead (`volumes.enabled`)." },
  memory_reservation: { kind: "string", about: "The soft limit for memory, such as `100m`." },
  memory_swap: {
    kind: "string",
    about: "The limit for memory plus swap; `-1` is as much as the node allows: see `allow_unlimited_swap`.",
  },
  memory_swappiness: { kind: "number", about: "0 to 100; only with cgroups v1." },
  shm_size: { kind: "string", byDefault: "64m", about: "Size of `/dev/shm`." },
  logging: { kind: "blocks", about: "How Podman stores output, instead of the node's `logging`.", fields: LOGGING },
  ...AS_FOR_DOCKER,
};

const STRICTER = "Nomad's plugin allows this to every job. Here the default is the same as for `docker`.";

/** `plugin "nomad-driver-podman" { config { ... } }` of the agent's configuration. */
export const PODMAN_PLUGIN_FIELDS: Fields = {
  socket_path: {
    kind: "string",
    byDefault: "`CONTAINER_HOST`, or Podman's socket for the agent's user",
    about: "Podman's service: `unix:///PATH`.",
  },
  socket: {
    kind: "blocks",
    about: "One of several services, instead of `socket_path`. The block can be repeated.",
    fields: {
      name: { kind: "string", byDefault: "default", about: "The name for `socket` in a task." },
      socket_path: { kind: "string", about: "`unix:///PATH`." },
    },
  },
  client_http_timeout: { kind: "durationMs", byDefault: "1m", about: "Time limit for requests other than pulls." },
  allow_privileged: {
    kind: "boolean",
    byDefault: "false",
    about: "Let jobs have all rights on the node.",
    differs: STRICTER,
  },
  allow_unlimited_swap: {
    kind: "boolean",
    byDefault: "false",
    about: "Let jobs have more swap than memory.",
    differs: STRICTER,
  },
  allow_caps: {
    kind: "strings",
    byDefault: "Docker's, without `net_raw`",
    about: "Kernel capabilities that jobs can have, or `all`.",
    differs: STRICTER,
  },
  volumes: {
    kind: "blocks",
    about: "What jobs can mount.",
    fields: {
      enabled: { kind: "boolean", byDefault: "false", about: "Let jobs mount paths of the node.", differs: STRICTER },
      selinuxlabel: { kind: "string", about: "The SELinux label of the allocation's directories: `z` or `Z`." },
    },
  },
  logging: { kind: "blocks", about: "How Podman stores output.", fields: LOGGING },
  dns_servers: { kind: "strings", about: "Name servers for containers whose group names none." },
  gc: {
    kind: "blocks",
    about: "What to remove after tasks.",
    fields: {
      ...IMAGE_GC_FIELDS,
      container: { kind: "boolean", byDefault: "true", about: "Remove containers of finished tasks." },
    },
  },
  recover_stopped: { kind: "boolean", byDefault: "false", about: "No effect: a stopped task gets a new container." },
  ...pick(DOCKER_PLUGIN_FIELDS, "enabled", "auth", "allowed_modes", "pids_limit"),
  ...pick(DOCKER_PLUGIN_FIELDS, "disable_log_collection", "extra_labels"),
};
