import type { TaskFields } from "../config/fields.js";

const MOUNT: TaskFields<"docker">["mount"]["fields"] = {
  type: { kind: "string", byDefault: "volume", about: "`volume`, `bind` or `tmpfs`." },
  target: { kind: "string", about: "The path in the container." },
  source: { kind: "string", about: "A volume, a path of the node, or a path in the task's directory." },
  readonly: { kind: "boolean", byDefault: "false", about: "Mount it read-only." },
  bind_options: {
    kind: "blocks",
    about: "For `bind`.",
    fields: { propagation: { kind: "string", byDefault: "rprivate", about: "How mounts below it are shared." } },
  },
  tmpfs_options: {
    kind: "blocks",
    about: "For `tmpfs`.",
    fields: {
      size: { kind: "number", about: "Bytes; by default half of the node's memory." },
      mode: { kind: "number", about: "Permissions as a decimal number." },
    },
  },
  volume_options: {
    kind: "blocks",
    about: "For `volume`; with Podman only if there is a `source`.",
    fields: {
      no_copy: {
        kind: "boolean",
        byDefault: "false",
        about: "Do not copy the image's files into a new volume.",
      },
      labels: { kind: "map", about: "Labels of a new volume." },
      driver_config: {
        kind: "blocks",
        about: "The volume driver (`volumes.enabled`).",
        fields: {
          name: { kind: "string", byDefault: "local", about: "The volume driver." },
          options: { kind: "map", about: "Its options." },
        },
      },
    },
  },
};

/** A docker task's `config` block. */
export const DOCKER_TASK_FIELDS: TaskFields<"docker"> = {
  image: {
    kind: "string",
    about:
      "The image. Without a tag, or with `latest`, it is pulled at each start, unless the task has `image_digests`.",
  },
  image_digests: {
    kind: "strings",
    about:
      "Each is `NAME@DIGEST` or an image's ID. The task runs the first that the node has, or else pulls the digest, whatever `image` means by then.",
  },
  command: { kind: "string", about: "The command to run instead of the image's." },
  args: { kind: "strings", about: "Arguments for the command or the image's entrypoint." },
  entrypoint: { kind: "strings", about: "The entrypoint, instead of the image's." },
  work_dir: { kind: "string", about: "The working directory." },

  auth: {
    kind: "blocks",
    about: "Credentials for the registry; they override the node's.",
    fields: {
      username: { kind: "string", about: "The account." },
      password: { kind: "string", about: "The password." },
      email: { kind: "string", about: "The e-mail address, for old registries." },
      server_address: { kind: "string", about: "The registry's host." },
    },
  },
  auth_soft_fail: {
    kind: "boolean",
    byDefault: "false",
    about: "If the credentials fail, pull without them.",
  },
  force_pull: { kind: "boolean", byDefault: "false", about: "Always pull the image." },
  image_pull_timeout: { kind: "durationMs", byDefault: "5m", about: "Time limit for the pull." },
  load: { kind: "string", about: "Load the image from this archive in the task's `local` directory." },

  ports: { kind: "strings", about: "Labels of the ports to map into the container." },
  port_map: { kind: "map", about: "The old form: ports in the container by label." },
  network_mode: {
    kind: "string",
    byDefault: "bridge",
    about:
      "A network of the engine, `host`, `none` or `container:TASK-${NOMAD_ALLOC_ID}`. Not for groups with a network of their own.",
  },
  network_aliases: { kind: "strings", about: "Names in a custom network." },
  hostname: { kind: "string", about: "The container's host name." },
  mac_address: { kind: "string", about: "The MAC address." },
  ipv4_address: { kind: "string", about: "The address in a custom network." },
  ipv6_address: { kind: "string", about: "The address in a custom network." },
  advertise_ipv6_address: {
    kind: "boolean",
    byDefault: "false",
    about: "Register services at the container's IPv6 address.",
  },
  extra_hosts: { kind: "strings", about: "`NAME:ADDRESS` for `/etc/hosts`." },
  dns_servers: { kind: "strings", about: "Name servers." },
  dns_search_domains: { kind: "strings", about: "Search domains." },
  dns_options: { kind: "strings", about: "Options of `resolv.conf`." },

  volumes: {
    kind: "strings",
    about: "`SOURCE:TARGET[:OPTIONS]`. A relative source is in the task's directory. Others need `volumes.enabled`.",
  },
  volume_driver: {
    kind: "string",
    about: "The driver for `volumes` (`volumes.enabled`).",
  },
  mount: { kind: "blocks", about: "A mount. The block can be repeated.", fields: MOUNT },
  mounts: { kind: "blocks", about: "The old name of `mount`.", fields: MOUNT },
  create_directories: {
    kind: "strings",
    about: "Directories to create below the task's, before the container starts.",
  },
  create_link: {
    kind: "blocks",
    about: "A symbolic link to create before the container starts. The block can be repeated.",
    fields: {
      path: { kind: "string", about: "Its path, which begins with `local/`." },
      target: { kind: "string", about: "What it leads to in the container." },
    },
  },
  copy_to_volumes: {
    kind: "strings",
    about:
      "Destinations of `volume_mount`s. While such a created volume is empty, it gets the image's files and owner, if the agent is root.",
  },
  tmpfs: {
    kind: "strings",
    about:
      "`TARGET[:OPTIONS]`: directories in memory, with options such as `size=64m,uid=1000,mode=700,exec`. With Podman, any `uid` or `gid` means the task's user.",
  },
  readonly_rootfs: { kind: "boolean", byDefault: "false", about: "Make the image's files read-only." },
  storage_opt: { kind: "map", about: "Options of the engine's storage driver." },

  privileged: { kind: "boolean", byDefault: "false", about: "All rights on the node (`allow_privileged`)." },
  cap_add: { kind: "strings", about: "Additional kernel capabilities (`allow_caps`)." },
  cap_drop: { kind: "strings", about: "Capabilities to remove, or `all`." },
  security_opt: {
    kind: "strings",
    about: "Security options. Most need `allow_privileged`, but not `no-new-privileges` and named AppArmor profiles.",
  },
  devices: {
    kind: "blocks",
    about: "Devices of the node (`allow_privileged`).",
    fields: {
      host_path: { kind: "string", about: "The device on the node." },
      container_path: { kind: "string", about: "Its path in the container, by default the same." },
      cgroup_permissions: { kind: "string", byDefault: "rwm", about: "Any of `r`, `w` and `m`." },
    },
  },
  group_add: { kind: "strings", about: "Additional groups for the container's user." },
  pid_mode: { kind: "string", about: "`host` or `container:NAME` (`allow_privileged` or `allowed_modes`)." },
  ipc_mode: {
    kind: "string",
    about: "`none`, `private`, `shareable`, or as for `pid_mode`.",
  },
  uts_mode: { kind: "string", about: "`host` (`allow_privileged` or `allowed_modes`)." },
  userns_mode: { kind: "string", about: "`host` (`allow_privileged` or `allowed_modes`)." },
  cgroupns: {
    kind: "string",
    about: "`private`, or `host` (`allow_privileged`); not with Podman.",
  },
  runtime: {
    kind: "string",
    about: "The container runtime (`allow_runtimes`); with Podman only `runc`.",
  },
  sysctl: { kind: "map", about: "Kernel settings of the container." },

  cpu_hard_limit: {
    kind: "boolean",
    byDefault: "false",
    about: "Never give the task more than its processor share.",
  },
  cpus: { kind: "number", about: "The most processors' time to use, such as `0.5`." },
  cpu_cfs_period: {
    kind: "number",
    byDefault: "100000",
    about: "The period for `cpu_hard_limit` and `cpus`, in microseconds.",
  },
  cpuset_cpus: { kind: "string", about: "Processors to run on, if `resources` has no `cores`." },
  memory_hard_limit: {
    kind: "number",
    about:
      "The most memory in MB; `resources.memory` stays reserved. -1 is no limit, which a quota on memory or a pool without oversubscription forbids.",
  },
  shm_size: { kind: "number", byDefault: "67108864", about: "Size of `/dev/shm` in bytes." },
  pids_limit: { kind: "number", about: "The most processes, up to the node's `pids_limit`." },
  oom_score_adj: {
    kind: "number",
    byDefault: "0",
    about: "0 to 1000: higher ones are killed first when memory runs out.",
  },
  ulimit: { kind: "map", about: "Limits by name: `SOFT` or `SOFT:HARD`." },

  like_compose: {
    kind: "boolean",
    byDefault: "false",
    about:
      "A restart keeps the task's image and its unnamed volumes, its group's names mean its own address, and `kill_timeout` can be an hour.",
  },
  warn_of_image_volumes: { kind: "boolean", about: "The old name of `like_compose`." },
  end_on_success: {
    kind: "boolean",
    byDefault: "false",
    about: "After an exit with 0, a service's task waits for the next deployment or for `alloc restart`.",
  },
  await_attach: {
    kind: "boolean",
    byDefault: "false",
    about: "Start only when a client attaches within a minute, as `steppe compose run` does.",
  },
  tty: { kind: "boolean", byDefault: "false", about: "Give the task a terminal." },
  interactive: { kind: "boolean", byDefault: "false", about: "Keep stdin open." },
  init: {
    kind: "boolean",
    byDefault: "false",
    about: "Run the engine's init as the first process.",
    differs: "Unless it is `false`, PostgreSQL gets Docker's init, because an orphan that dies would crash it.",
  },
  labels: { kind: "map", about: "Labels of the container." },
  logging: {
    kind: "blocks",
    about: "How the engine stores output, instead of the node's `logging`.",
    fields: {
      type: { kind: "string", byDefault: "json-file", about: "The log driver." },
      driver: { kind: "string", about: "The old name of `type`." },
      config: { kind: "map", about: "Its options; with files of the node only if `volumes.enabled`." },
    },
  },
  healthchecks: {
    kind: "blocks",
    about: "The image's health checks.",
    fields: { disable: { kind: "boolean", byDefault: "false", about: "Do not run them." } },
  },
  container_exists_attempts: {
    kind: "number",
    byDefault: "5",
    about: "Attempts to remove a leftover container before the start fails.",
  },
  isolation: { kind: "string", about: "Of Windows.", refused: "containers of Windows are not supported" },
};
