import { EXTENSION_BLOCKS_MANUAL } from "./extensions.js";
import { MESH_BLOCKS_MANUAL } from "./mesh.js";
import { SECRET_BLOCKS_MANUAL } from "./secrets.js";
import { VOLUME_BLOCKS_MANUAL } from "./volumes.js";

/** The documentation of one block and its arguments. The job file reference page is generated from it. */
export interface BlockManual {
  /** The blocks that can contain this one. */
  readonly parentBlocks: string;
  readonly about: string;
  /** For each argument: its default ("" if it has none) and its description. */
  readonly fields: Readonly<Record<string, readonly [byDefault: string, about: string]>>;
}

const CONDITION = {
  attribute: ["", "The node's property, such as `${attr.kernel.name}`, `${node.class}` or `${meta.rack}`."],
  operator: [
    "`=`",
    "`=`, `!=`, `<`, `<=`, `>`, `>=`, `regexp`, `version`, `semver`, `set_contains`, `set_contains_any`, `is_set` or `is_not_set`.",
  ],
  value: ["", "The value to compare with."],
} as const;

const RESTART_TIMES = "for services and system jobs";

/** The blocks, in the order of the reference page. */
export const JOB_FILE_MANUAL: Readonly<Record<string, BlockManual>> = {
  job: {
    parentBlocks: "the file",
    about: "The label is the job's ID.",
    fields: {
      id: ["the label", "The ID, if the label is only a name."],
      name: ["the label", "The displayed name."],
      type: [
        "`service`",
        "`service` runs until you stop it, `batch` until it is complete. `system` and `sysbatch` do the same on every node.",
      ],
      priority: ["`50`", "1 to 100. Higher ones are placed first."],
      region: ["`global`", "The region."],
      namespace: ["`default`", "The namespace. The flag `-namespace` overrides it."],
      node_pool: ["`default`", "The pool of nodes to run on; `all` for any."],
      datacenters: ['`["*"]`', "The datacenters to run in, with `*` as a wildcard."],
      all_at_once: ["`false`", "Place all allocations or none."],
      meta: ["", "Your own metadata. Tasks see it as `NOMAD_META_NAME`."],
    },
  },
  group: {
    parentBlocks: "`job`",
    about: "Tasks that run together on one node.",
    fields: {
      count: ["`1`", "How many copies run. For system and sysbatch jobs 1, or 0 to stop the group."],
      meta: ["", "As in `job`."],
      shutdown_delay: ["`0s`", "Time between removing the services and stopping the tasks."],
      max_run_duration: ["", "Batch jobs: stop all tasks this long after the first started, as `complete`."],
      max_client_disconnect: ["", "The old name of `disconnect.lost_after`."],
      stop_after_client_disconnect: ["", "The old name of `disconnect.stop_on_client_after`."],
      prevent_reschedule_on_lost: ["`false`", "The old form of `disconnect.replace = false`."],
    },
  },
  task: {
    parentBlocks: "`group`",
    about: "One program or container.",
    fields: {
      driver: ["", "`docker`, `podman`, `exec`, `java`, `qemu` or `raw_exec`."],
      config: ["", "The [driver's arguments](drivers.md)."],
      user: ["the driver's", "The user on the node, or in the image."],
      env: ["", "Environment variables."],
      meta: ["", "As in `job`."],
      kill_signal: ["`SIGINT`", "The signal that stops it. A container gets its image's `STOPSIGNAL`, or `SIGTERM`."],
      kill_timeout: ["`5s`", "Time to stop before it is killed, at most the node's `max_kill_timeout`."],
      leader: ["`false`", "When this task stops, stop the others too."],
      shutdown_delay: ["`0s`", "Time between removing the services and stopping the task."],
    },
  },
  resources: {
    parentBlocks: "`task`",
    about: "What the node reserves for the task.",
    fields: {
      cpu: ["`100`", "Processor share in MHz. It can use idle time too."],
      cores: ["", "Whole processors to reserve, instead of `cpu`."],
      memory: ["`300`", "Memory in MB. A task that needs more is killed."],
      memory_max: ["", "The most memory in MB, if the operator allows oversubscription."],
      secrets: ["`memory`", "The size of the secrets directory in MB, where it is in memory."],
    },
  },
  network: {
    parentBlocks: "`group`",
    about: "[Ports and networks](../running-jobs/jobs.md#ports-and-networks).",
    fields: {
      mode: ["`host`", "`host`, `bridge`, `cluster`, `none` or `cni/NAME`."],
      hostname: ["", "With `bridge` or `cluster`: the group's host name."],
      aliases: ["", "With `cluster`: more names of the group."],
      search_job: ["", "With `cluster`: a job of the same namespace whose short names resolve too."],
    },
  },
  port: {
    parentBlocks: "`network`",
    about: "Tasks see the port `http` as `NOMAD_PORT_http` and `NOMAD_ADDR_http`.",
    fields: {
      static: ["one that is free", "A fixed port of the node."],
      to: ["the same", "With `bridge`, `cluster` and in containers: the port that the task listens on."],
      count: ["`1`", "[A range](../running-jobs/jobs.md#ranges-of-ports) of so many ports, which begins at this one."],
      host_network: [
        "`default`",
        "The node's `host_network` to open it on. With `bridge` and `cluster`, `loopback` is built in.",
      ],
      ignore_collision: ["`false`", "Several groups can share this static port, with `SO_REUSEPORT`."],
    },
  },
  dns: {
    parentBlocks: "`network`",
    about: "For containers, and for tasks of `exec` and `java`.",
    fields: {
      servers: ["the node's", "Name servers."],
      searches: ["the node's", "Search domains."],
      options: ["the node's", "Options of `resolv.conf`."],
    },
  },
  cni: { parentBlocks: "`network`", about: "For CNI plugins.", fields: { args: ["", "Added to `CNI_ARGS`."] } },
  service: {
    parentBlocks: "`group`, `task`",
    about: "Registers the group's address while it runs.",
    fields: {
      name: ["`JOB-GROUP-TASK`", "The service's name."],
      provider: ["`consul`", "`nomad` or `consul`. Both use this cluster's catalog."],
      port: ["", "A port's label or number."],
      https: [
        "",
        "Domains, or paths of them, under which the ingress [serves it with HTTPS](../running-jobs/https.md).",
      ],
      tags: ["", "Tags."],
      canary_tags: ["`tags`", "Tags of canaries."],
      meta: ["", "Metadata."],
      canary_meta: ["`meta`", "Metadata of canaries."],
      address: ["", "Another address than the node's."],
      address_mode: ["`auto`", "`host`, `alloc` (on the bridge), `driver` (the container's) or `auto`."],
      tagged_addresses: ["", "More addresses, by name: `HOST` or `HOST:PORT`."],
      enable_tag_override: ["`false`", "Let others change the tags in the catalog."],
      task: ["", "In a group: the task for script checks."],
      on_update: [
        "`require_healthy`",
        "What a deployment requires of checks: `require_healthy`, `ignore_warnings` or `ignore`.",
      ],
    },
  },
  check: {
    parentBlocks: "`service`",
    about: "A health check. Deployments wait for it.",
    fields: {
      type: ["", "`http`, `tcp`, `grpc` or `script`."],
      name: ["made from the service's", "The displayed name."],
      interval: ["", "Time between checks."],
      timeout: ["", "Time limit for an answer."],
      path: ["`/`", "HTTP: the path."],
      method: ["`GET`", "HTTP: the method."],
      protocol: ["`http`", "HTTP: `http` or `https`."],
      header: ["", "HTTP: headers."],
      body: ["", "HTTP: the body."],
      port: ["the service's", "Another port."],
      address_mode: ["`host`", "As in `service`."],
      command: ["", "Script: the program in the task."],
      args: ["", "Its arguments."],
      task: ["the service's", "Script: the task."],
      grpc_service: ["", "gRPC: the service."],
      grpc_use_tls: ["`false`", "gRPC: use TLS."],
      tls_server_name: ["", "The name to expect in the certificate."],
      tls_skip_verify: ["`false`", "Accept any certificate."],
      initial_status: ["`critical`", "The status before the first answer."],
      success_before_passing: ["`0`", "Successes in a row until it passes."],
      failures_before_critical: ["`0`", "Failures in a row to ignore."],
      container_healthcheck: [
        "",
        "Script: every exit code but 0 is critical, the check runs every 2 seconds until it first passes, and without `command` it runs the image's `HEALTHCHECK`.",
      ],
      failures_before_warning: ["`0`", "The same for warnings."],
      expose: [
        "`false`",
        "HTTP, gRPC: check through the [sidecar](../running-jobs/service-mesh.md#health-checks-and-exposed-paths).",
      ],
      notes: ["", "A note."],
      on_update: ["the service's", "As in `service`."],
    },
  },
  check_restart: {
    parentBlocks: "`service`, `check`",
    about: "Restarts a task whose check fails.",
    fields: {
      limit: ["`0`", "Failures in a row until a restart; 0 is never."],
      grace: ["`1s`", "Time after a start in which failures do not count."],
      ignore_warnings: ["`false`", "Do not count warnings as failures."],
    },
  },
  weights: {
    parentBlocks: "`service`",
    about: "The share of this instance in DNS answers.",
    fields: { passing: ["`1`", "While its checks pass."], warning: ["`1`", "While a check warns."] },
  },
  template: {
    parentBlocks: "`task`",
    about:
      "Writes a file from [variables](../running-jobs/jobs.md#secrets-and-settings), services and node properties.",
    fields: {
      data: ["", "The template."],
      source: ["", "A file in the task's directory with the template."],
      destination: ["", "The file to write, such as `local/app.conf`."],
      env: ["`false`", "Make its lines `NAME=value` environment variables."],
      change_mode: ["`restart`", "What to do after a change: `restart`, `rolling`, `signal`, `script` or `noop`."],
      change_signal: ["", "The signal."],
      splay: ["`5s`", "A random delay up to this, so that not all tasks restart at once."],
      perms: ["`0644`", "File permissions."],
      uid: ["the task's", "The owner."],
      gid: ["the task's", "The group."],
      once: ["`false`", "Ignore later changes."],
      error_on_missing_key: ["`false`", "Fail if a key is missing, instead of writing `<no value>`."],
      left_delimiter: ["`{{`", "The start of an expression."],
      right_delimiter: ["`}}`", "Its end."],
    },
  },
  change_script: {
    parentBlocks: "`template`",
    about: 'The program for `change_mode = "script"`, in the task.',
    fields: {
      command: ["", "The program."],
      args: ["", "Its arguments."],
      timeout: ["`5s`", "Its time limit."],
      fail_on_error: ["`false`", "Fail the task if the script fails."],
    },
  },
  wait: {
    parentBlocks: "`template`",
    about: "Collects changes before it writes the file.",
    fields: {
      min: ["", "Write it after this time without changes."],
      max: ["four times `min`", "Write it after this time at the latest."],
    },
  },
  artifact: {
    parentBlocks: "`task`",
    about: "Downloads a file before the task starts.",
    fields: {
      source: ["", "`https://`, `git::`, `s3::` or `gcs::`. `?checksum=sha256:...` is verified."],
      destination: ["`local/`", "Where to put it, in the task's or the shared directory. Archives are unpacked."],
      mode: ["`any`", "`file`, `dir` or `any`."],
      options: ["", "Options, such as `checksum`, `sshkey` or `depth`."],
      headers: ["", "HTTP headers."],
      insecure: ["`false`", "Accept any certificate."],
      chown: ["`false`", "Make the task's user the owner. Below `local/` it always is."],
    },
  },
  lifecycle: {
    parentBlocks: "`task`",
    about:
      "For a task that runs before, beside or after the main tasks. In an allocation that was stopped, a poststop task waits a minute for what it lacks, such as a variable that its template reads. Then it fails, so that the next allocation gets the ports and the memory. Time in which the node reaches no server does not count.",
    fields: {
      hook: [
        "",
        "`prestart`: before the main tasks. `poststart`: once they run. `poststop`: after they stop, unless the allocation is stopped while it is still being set up.",
      ],
      sidecar: ["`false`", "Keep it running until the main tasks stop."],
    },
  },
  ...SECRET_BLOCKS_MANUAL,
  ...EXTENSION_BLOCKS_MANUAL,
  ...MESH_BLOCKS_MANUAL,
  action: {
    parentBlocks: "`task`",
    about: "A command for `steppe job action`.",
    fields: { command: ["", "The program."], args: ["", "Its arguments."] },
  },
  logs: {
    parentBlocks: "`task`",
    about: "How much output to keep, for each of stdout and stderr.",
    fields: {
      max_files: ["`10`", "Files to keep."],
      max_file_size: ["`10`", "The size of each in MB."],
      disabled: ["`false`", "Keep nothing."],
      enabled: ["`true`", "The opposite."],
    },
  },
  restart: {
    parentBlocks: "`job`, `group`, `task`",
    about: "Starts a failed task again on the same node.",
    fields: {
      attempts: [`\`2\` ${RESTART_TIMES}, \`3\` for batch`, "Attempts within `interval`."],
      interval: [`\`30m\` ${RESTART_TIMES}, \`24h\` for batch`, "The period for `attempts`."],
      delay: ["`15s`", "Time between attempts."],
      mode: ["`fail`", "After the last attempt: `fail`, or `delay` until the interval is over."],
      render_templates: ["`false`", "Write the templates again first."],
    },
  },
  reschedule: {
    parentBlocks: "`job`, `group`",
    about: "Replaces a failed allocation, on another node if possible.",
    fields: {
      attempts: ["`0` for services, `1` for batch", "Attempts within `interval`."],
      interval: ["`24h` for batch", "The period for `attempts`."],
      delay: ["`30s` for services, `5s` for batch", "Time between attempts."],
      delay_function: ["`exponential` for services, `constant` for batch", "`constant`, `exponential` or `fibonacci`."],
      max_delay: ["`1h` for services", "The longest delay."],
      unlimited: ["`true` for services", "Never give up."],
    },
  },
  update: {
    parentBlocks: "`job`, `group`",
    about: "How a new version replaces the old one.",
    fields: {
      max_parallel: ["`1`", "Allocations to replace at a time; 0: all at once, without a deployment."],
      canary: [
        "`0`",
        "New allocations to run beside the old ones until you promote them. For system jobs a percentage of the nodes.",
      ],
      auto_promote: ["`false`", "Promote them when all are healthy."],
      auto_revert: ["`false`", "Return to the last good version if the deployment fails in this group."],
      health_check: ["`checks`", "`checks`, `task_states` or `manual`."],
      min_healthy_time: ["`10s`", "How long an allocation must run without a fault to be healthy."],
      healthy_deadline: ["`5m`", "Time limit for an allocation to become healthy."],
      progress_deadline: ["`10m`", "The deployment fails after this time without progress."],
      stagger: ["`30s`", "In system jobs, the old name of `min_healthy_time`. No effect in others."],
    },
  },
  migrate: {
    parentBlocks: "`job`, `group`",
    about: "How allocations leave a drained node.",
    fields: {
      max_parallel: ["`1`", "Allocations at a time."],
      health_check: ["`checks`", "As in `update`."],
      min_healthy_time: ["`10s`", "As in `update`."],
      healthy_deadline: ["`5m`", "As in `update`."],
      start_first: [
        "`false`",
        "Stop an allocation only [when its replacement is healthy](../operating/nodes.md#drain-without-downtime).",
      ],
    },
  },
  disconnect: {
    parentBlocks: "`group`",
    about: "What to do while a node is unreachable.",
    fields: {
      lost_after: [
        "`0s`",
        "Until then the allocation is `unknown` and continues if the node returns. After that it is lost.",
      ],
      stop_on_client_after: ["", "The node itself stops it after this time."],
      replace: ["`true`", "Run a replacement elsewhere in the meantime, when and if `reschedule` allows."],
      reconcile: [
        "`best_score`",
        "Which one to keep when the node returns: `best_score`, `keep_original`, `keep_replacement` or `longest_running`.",
      ],
    },
  },
  constraint: {
    parentBlocks: "`job`, `group`, `task`, `device`",
    about: 'Excludes nodes that do not match. `regexp = "..."` is short for `operator` and `value`.',
    fields: {
      ...CONDITION,
      distinct_hosts: ["`false`", "Never two allocations of the group on one node."],
      distinct_property: ["", "At most `value` allocations for each value of this attribute."],
    },
  },
  affinity: {
    parentBlocks: "`job`, `group`, `task`, `device`",
    about: "Prefers nodes that match.",
    fields: { ...CONDITION, weight: ["`50`", "-100 to 100; below 0 avoids them."] },
  },
  spread: {
    parentBlocks: "`job`, `group`",
    about: "Spreads allocations over the values of an attribute.",
    fields: {
      attribute: ["", "Such as `${node.datacenter}`."],
      weight: ["`50`", "Its weight among several spreads."],
    },
  },
  target: {
    parentBlocks: "`spread`",
    about: "The share of one value, which is the label. By default all are equal.",
    fields: { value: ["the label", "The value."], percent: ["", "Its percentage."] },
  },
  ephemeral_disk: {
    parentBlocks: "`group`",
    about: "The shared directory `alloc/data`.",
    fields: {
      size: [
        "`300`",
        "MB for all files of the allocation, with its logs and what its containers write. It may use more until [the node's disk is nearly full](../operating/disk-space.md).",
      ],
      sticky: ["`false`", "Give the data to the next allocation on the same node."],
      migrate: ["`false`", "With `sticky`: copy it from other nodes too."],
    },
  },
  ...VOLUME_BLOCKS_MANUAL,
  device: {
    parentBlocks: "`resources`",
    about:
      "[NVIDIA GPUs](../running-jobs/gpus.md) of the node. The label is `gpu`, `nvidia/gpu` or `nvidia/gpu/MODEL`.",
    fields: { count: ["`1`", "How many."] },
  },
  scaling: {
    parentBlocks: "`group`, `task`",
    about: "Limits for `steppe job scale` and autoscalers.",
    fields: {
      enabled: ["`true`", "Let autoscalers change the count."],
      min: ["the count", "The lowest count."],
      max: ["", "The highest count."],
      type: ["`horizontal`", "What is scaled."],
      policy: ["", "The autoscaler's settings."],
    },
  },
  periodic: {
    parentBlocks: "`job`",
    about: "Runs a batch job on a schedule.",
    fields: {
      cron: ["", "The schedule, such as `*/15 * * * *`."],
      crons: ["", "Several schedules."],
      time_zone: ["`UTC`", "Such as `Europe/Berlin`."],
      prohibit_overlap: ["`false`", "Skip a run while the last one is active."],
      max_running: [
        "no limit",
        "How many launches run at once. The others [wait in order](../running-jobs/batch-jobs.md#limit-how-many-run-at-once).",
      ],
      enabled: ["`true`", "Whether it runs."],
    },
  },
  parameterized: {
    parentBlocks: "`job`",
    about: "Runs once for each `steppe job dispatch`.",
    fields: {
      payload: ["`optional`", "A file for the job: `required`, `optional` or `forbidden`."],
      meta_required: ["", "Required metadata."],
      meta_optional: ["", "Optional metadata."],
      max_running: [
        "no limit",
        "How many dispatched jobs run at once. The others [wait in order](../running-jobs/batch-jobs.md#limit-how-many-run-at-once).",
      ],
    },
  },
  dispatch_payload: {
    parentBlocks: "`task`",
    about: "Where to write the payload.",
    fields: { file: ["", "A path below `local/`."] },
  },
  depends_on: {
    parentBlocks: "`job`, `group`",
    about: "[Waits for another job](../running-jobs/jobs.md#waiting-for-other-jobs) before the start.",
    fields: {
      job: ["this job", "The job to wait for."],
      group: ["all", "One of its groups."],
      namespace: ["the job's", "Its namespace."],
      condition: ["`healthy`", "`started`, `healthy` or `complete`."],
    },
  },
  multiregion: {
    parentBlocks: "`job`",
    about: "Runs the job in several regions.",
    fields: {},
  },
  strategy: {
    parentBlocks: "`multiregion`",
    about: "How a new version is rolled out.",
    fields: {
      max_parallel: ["all", "Regions at a time."],
      on_failure: ["the region and those after it", "Which regions fail with one: `fail_all` or `fail_local`."],
    },
  },
  region: {
    parentBlocks: "`multiregion`",
    about: "The label is the region's name.",
    fields: {
      count: ["the group's", "The count for groups with `count = 0`."],
      datacenters: ["the job's", "Its datacenters."],
      node_pool: ["the job's", "Its node pool."],
      meta: ["", "Additional metadata."],
    },
  },
  ui: {
    parentBlocks: "`job`",
    about: "For the web interface.",
    fields: { description: ["", "A description in Markdown."] },
  },
  link: {
    parentBlocks: "`ui`",
    about: "A link.",
    fields: { label: ["", "The text."], url: ["", "The address."] },
  },
};
