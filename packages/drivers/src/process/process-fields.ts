import type { Field, Fields, TaskFields } from "../config/fields.js";

const COMMAND: Pick<TaskFields<"exec">, "command" | "args"> = {
  command: {
    kind: "string",
    about: "The program: a path, or a name in `local`, the task's directory or `PATH`.",
  },
  args: { kind: "strings", about: "Its arguments." },
};

const WORK_DIR: Pick<TaskFields<"exec">, "work_dir"> = {
  work_dir: { kind: "string", about: "The working directory, by default the task's." },
};

const ISOLATION: Omit<TaskFields<"exec">, "command" | "args"> = {
  ...WORK_DIR,
  pid_mode: {
    kind: "string",
    about: "`private`, or `host` to see the node's processes (`default_pid_mode`).",
  },
  ipc_mode: { kind: "string", about: "`private`, or `host` to share the node's memory segments (`default_ipc_mode`)." },
  cap_add: { kind: "strings", about: "Additional kernel capabilities (`allow_caps`)." },
  cap_drop: { kind: "strings", about: "Capabilities to remove, or `all`." },
};

/** The fields of a task's `config` block. */
export const EXEC_TASK_FIELDS: TaskFields<"exec"> = { ...COMMAND, ...ISOLATION };

export const JAVA_TASK_FIELDS: TaskFields<"java"> = {
  jar_path: { kind: "string", about: "The JAR file. This or `class` is required." },
  class: { kind: "string", about: "The class to run." },
  class_path: { kind: "string", about: "The class path." },
  jvm_options: { kind: "strings", about: "Options for `java`." },
  args: { kind: "strings", about: "Its arguments." },
  ...ISOLATION,
};

export const RAW_EXEC_TASK_FIELDS: TaskFields<"raw_exec"> = {
  ...COMMAND,
  ...WORK_DIR,
  denied_envvars: { kind: "strings", about: "More variables to hide from the task." },
  oom_score_adj: {
    kind: "number",
    byDefault: "0",
    about: "0 to 1000: higher ones are killed first when memory runs out.",
  },
  cgroup_v1_override: {
    kind: "map",
    about: "Existing control groups to join, by controller.",
  },
  cgroup_v2_override: { kind: "string", about: "An existing control group to join." },
};

const USERS: Fields = {
  denied_host_uids: { kind: "string", about: "Users that tasks cannot run as, by number: `0,10-15`." },
  denied_host_gids: { kind: "string", about: "The same for groups." },
};

/** The fields of the agent's `plugin` block. */
export const ISOLATED_PLUGIN_FIELDS: Fields = {
  enabled: { kind: "boolean", byDefault: "true", about: "Offer the driver." },
  default_pid_mode: { kind: "string", byDefault: "private", about: "`host`: tasks can see the node's processes." },
  default_ipc_mode: {
    kind: "string",
    byDefault: "private",
    about: "`host`: tasks can share the node's memory segments.",
  },
  allow_caps: {
    kind: "strings",
    byDefault: "`audit_write`, `kill`, `net_bind_service`, `setpcap`; for root Docker's, without `net_raw`",
    about: "Kernel capabilities that jobs can have, or `all`.",
    differs:
      "Nomad's default has all of Docker's but `net_raw`. Tasks see the machine's files, and `dac_override` would open those of root.",
  },
  ...USERS,
  no_pivot_root: {
    kind: "boolean",
    byDefault: "false",
    about: "No effect: the driver uses `chroot`, which works on any root.",
  },
};

export const RAW_EXEC_PLUGIN_FIELDS: Fields = {
  enabled: { kind: "boolean", byDefault: "false", about: "Offer the driver; on with `-dev`." },
  ...USERS,
  denied_envvars: { kind: "strings", about: "Environment variables to hide from tasks, with `*` as a wildcard." },
};

const REPEAT = { kind: "number", byDefault: "0", about: "How often to repeat it." } satisfies Field;
const REPEAT_DURATION = { kind: "durationMs", byDefault: "0s", about: "Time between repeats." } satisfies Field;

/** The mock driver's `config` is for tests and demonstrations. */
export const MOCK_TASK_FIELDS: TaskFields<"mock_driver"> = {
  run_for: { kind: "durationMs", byDefault: "0s", about: "How long the task runs." },
  start_block_for: { kind: "durationMs", byDefault: "0s", about: "How long its start takes." },
  start_error: { kind: "string", about: "Fail the start with this message." },
  start_error_recoverable: { kind: "boolean", byDefault: "false", about: "Allow another attempt." },
  kill_after: { kind: "durationMs", byDefault: "0s", about: "How long it takes to stop." },
  exit_code: { kind: "number", byDefault: "0", about: "The exit code." },
  exit_signal: { kind: "number", byDefault: "0", about: "The signal that killed it." },
  exit_err_msg: { kind: "string", about: "The driver's error message." },
  signal_error: { kind: "string", about: "Fail signals with this message." },
  stdout_string: { kind: "string", about: "Output to stdout." },
  stdout_repeat: REPEAT,
  stdout_repeat_duration: REPEAT_DURATION,
  stderr_string: { kind: "string", about: "Output to stderr." },
  stderr_repeat: REPEAT,
  stderr_repeat_duration: REPEAT_DURATION,
};

export const MOCK_PLUGIN_FIELDS: Fields = {
  enabled: { kind: "boolean", byDefault: "true", about: "Offer the driver." },
};
