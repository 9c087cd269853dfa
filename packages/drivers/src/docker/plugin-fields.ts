import type { Fields } from "../config/fields.js";

/** The part of the block `gc` that the drivers `docker` and `podman` share. */
export const IMAGE_GC_FIELDS: Fields = {
  image: {
    kind: "boolean",
    byDefault: "true, except with `-dev`",
    about: "Remove the unused images that the node has pulled or loaded.",
  },
  image_delay: {
    kind: "durationMs",
    byDefault: "72h; 3m if `image` is set",
    about: "How long to keep them while the disk has room.",
    differs: "Nomad's default is always 3m.",
  },
};

/** `plugin "docker" { config { ... } }` of the agent's configuration. */
export const DOCKER_PLUGIN_FIELDS: Fields = {
  enabled: {
    kind: "boolean",
    byDefault: "true",
    about: "Offer the driver.",
  },
  endpoint: {
    kind: "string",
    byDefault: "`DOCKER_HOST`, Docker's socket, or Podman's",
    about: "The engine: `unix:///PATH` or `tcp://HOST:PORT`.",
  },
  tls: {
    kind: "blocks",
    about: "For a TCP endpoint. Without `endpoint`, `DOCKER_TLS_VERIFY` and `DOCKER_CERT_PATH` apply.",
    fields: {
      ca: { kind: "string", about: "The CA certificate file." },
      cert: { kind: "string", about: "The agent's certificate file." },
      key: { kind: "string", about: "Its key file." },
    },
  },
  auth: {
    kind: "blocks",
    about: "Registry credentials for jobs without their own.",
    fields: {
      config: { kind: "string", about: "A file from `docker login`." },
      helper: { kind: "string", about: "`NAME` of a program `docker-credential-NAME`, asked after the file." },
    },
  },

  allow_privileged: { kind: "boolean", byDefault: "false", about: "Let jobs have all rights on the node." },
  allow_caps: {
    kind: "strings",
    byDefault: "Docker's, without `net_raw`",
    about: "Kernel capabilities that jobs can have, or `all`.",
  },
  allow_runtimes: { kind: "strings", byDefault: "runc, nvidia", about: "Runtimes that jobs can use." },
  allowed_modes: {
    kind: "blocks",
    about: "What jobs can share with the node without `allow_privileged`, with `*` as a wildcard.",
    fields: {
      pid: { kind: "strings", about: "For `pid_mode`: `host`, `container`." },
      ipc: { kind: "strings", about: "For `ipc_mode`: `host`, `container`." },
      userns: { kind: "strings", about: "For `userns_mode`: `host`." },
      uts: { kind: "strings", about: "For `uts_mode`: `host`." },
      network: { kind: "strings", about: "For `network_mode`: `container`, for those of other allocations." },
    },
  },
  pids_limit: {
    kind: "number",
    about: "The most processes in a container; 0 leaves it to the engine. Unset, tasks have a default.",
  },
  volumes: {
    kind: "blocks",
    about: "What jobs can mount.",
    fields: {
      enabled: {
        kind: "boolean",
        byDefault: "false",
        about: "Let jobs mount paths of the node and volumes, use volume drivers, and log to files of the node.",
      },
      selinuxlabel: { kind: "string", about: "The SELinux label of the allocation's directories: `z` or `Z`." },
    },
  },

  image_pull_timeout: {
    kind: "durationMs",
    byDefault: "5m",
    about: "Time limit for a pull, unless the task has one.",
  },
  pull_timeout: {
    kind: "durationMs",
    about: "The old name of `image_pull_timeout`.",
  },
  pull_activity_timeout: {
    kind: "durationMs",
    byDefault: "2m",
    about: "Time limit for a pull without progress, at least one minute.",
  },
  infra_image: {
    kind: "string",
    byDefault: "registry.k8s.io/pause-ARCH:3.3",
    about: "The image of the pause container, which keeps a group's network.",
  },
  infra_image_pull_timeout: { kind: "durationMs", byDefault: "5m", about: "Time limit for pulling it." },

  logging: {
    kind: "blocks",
    about: "How the engine stores output.",
    fields: {
      type: { kind: "string", byDefault: "json-file", about: "The log driver." },
      config: {
        kind: "map",
        byDefault: "max-file = 2, max-size = 25m",
        about: "Its options.",
        differs: "Nomad's default `max-size` is 2m. Output above the limit is lost while the agent is stopped.",
      },
    },
  },
  disable_log_collection: { kind: "boolean", byDefault: "false", about: "Leave the output with the engine." },
  extra_labels: {
    kind: "strings",
    about:
      "Additional labels: `job_name`, `job_id`, `task_group_name`, `task_name`, `namespace`, `node_name`, `node_id`; `*` is a wildcard.",
  },
  gc: {
    kind: "blocks",
    about: "What to remove after tasks.",
    fields: {
      ...IMAGE_GC_FIELDS,
      container: { kind: "boolean", byDefault: "true", about: "Remove containers of finished tasks." },
      dangling_containers: {
        kind: "blocks",
        about: "Containers without an allocation.",
        fields: {
          enabled: { kind: "boolean", byDefault: "true", about: "Remove them." },
          dry_run: { kind: "boolean", byDefault: "false", about: "Only log them." },
          period: { kind: "durationMs", byDefault: "5m", about: "How often to check." },
          creation_grace: { kind: "durationMs", byDefault: "5m", about: "Ignore younger ones." },
        },
      },
    },
  },
  nvidia_runtime: {
    kind: "string",
    byDefault: "nvidia",
    about: "The runtime of tasks that have a GPU.",
  },
  windows_allow_insecure_container_admin: {
    kind: "boolean",
    byDefault: "false",
    about: "Of Windows.",
    refused: "containers of Windows are not supported",
  },
};
