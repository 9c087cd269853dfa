import {
  type BlockSpec,
  bool,
  boolOrNull,
  duration,
  durationOrNull,
  extension,
  int,
  intOrNull,
  list,
  one,
  withInitial,
  text,
  textMap,
  textOrNull,
  texts,
} from "./block.js";
import { NETWORK } from "./network.js";
import { AFFINITY, CONSTRAINT } from "./policies.js";

/** Specs of the blocks inside tasks, and of the smaller blocks of groups and jobs. */

const DEVICE: BlockSpec = {
  labels: ["Name"],
  attributes: { count: intOrNull("Count", 1) },
  blocks: { constraint: list("Constraints", CONSTRAINT), affinity: list("Affinities", AFFINITY) },
};

const CUSTOM_RESOURCE: BlockSpec = { labels: ["Name"], attributes: { count: withInitial(int("Count"), 1) } };

export const PRE_STOP: BlockSpec = {
  attributes: { command: text("Command"), args: texts("Args"), timeout: withInitial(duration("Timeout"), 30e9) },
};

export const RESOURCES: BlockSpec = {
  attributes: {
    cpu: intOrNull("CPU"),
    cores: intOrNull("Cores", 0),
    memory: intOrNull("MemoryMB", 300),
    memory_max: intOrNull("MemoryMaxMB"),
    disk: intOrNull("DiskMB"),
    iops: intOrNull("IOPS"),
    secrets: intOrNull("SecretsMB"),
  },
  blocks: {
    network: list("Networks", NETWORK),
    device: list("Devices", DEVICE),
    resource: { ...list("Custom", CUSTOM_RESOURCE), omitted: true },
    numa: one("NUMA", { attributes: { affinity: text("Affinity", "none"), devices: texts("Devices") } }),
  },
};

export const LOGS: BlockSpec = {
  attributes: {
    max_files: intOrNull("MaxFiles", 10),
    max_file_size: intOrNull("MaxFileSizeMB", 10),
    enabled: boolOrNull("Enabled"),
    disabled: boolOrNull("Disabled", false),
  },
};

export const ARTIFACT: BlockSpec = {
  attributes: {
    source: textOrNull("GetterSource"),
    destination: textOrNull("RelativeDest", "local/"),
    mode: textOrNull("GetterMode", "any"),
    options: textMap("GetterOptions"),
    headers: textMap("GetterHeaders"),
    insecure: boolOrNull("GetterInsecure", false),
    chown: bool("Chown"),
  },
};

export const TEMPLATE: BlockSpec = {
  attributes: {
    source: textOrNull("SourcePath", ""),
    destination: textOrNull("DestPath", ""),
    data: textOrNull("EmbeddedTmpl", ""),
    change_mode: withInitial(textOrNull("ChangeMode"), "restart"),
    change_signal: textOrNull("ChangeSignal", ""),
    splay: withInitial(durationOrNull("Splay"), 5e9),
    perms: withInitial(textOrNull("Perms"), "0644"),
    uid: intOrNull("Uid"),
    gid: intOrNull("Gid"),
    left_delimiter: textOrNull("LeftDelim", "{{"),
    right_delimiter: textOrNull("RightDelim", "}}"),
    env: boolOrNull("Envvars", false),
    vault_grace: durationOrNull("VaultGrace", 0),
    once: boolOrNull("Once", false),
    error_on_missing_key: bool("ErrMissingKey"),
  },
  blocks: {
    change_script: one("ChangeScript", {
      attributes: {
        command: textOrNull("Command", ""),
        args: texts("Args"),
        timeout: durationOrNull("Timeout", 5e9),
        fail_on_error: boolOrNull("FailOnError", false),
      },
    }),
    wait: one("Wait", { attributes: { min: durationOrNull("Min"), max: durationOrNull("Max") } }),
  },
};

export const VOLUME_MOUNT: BlockSpec = {
  attributes: {
    volume: textOrNull("Volume"),
    destination: textOrNull("Destination"),
    read_only: boolOrNull("ReadOnly", false),
    propagation_mode: textOrNull("PropagationMode", "private"),
    selinux_label: textOrNull("SELinuxLabel", ""),
  },
};

export const CSI_PLUGIN: BlockSpec = {
  attributes: {
    id: text("ID"),
    type: text("Type"),
    mount_dir: text("MountDir", "/csi"),
    stage_publish_base_dir: text("StagePublishBaseDir", "/local/csi"),
    health_timeout: duration("HealthTimeout", 30e9),
  },
};

export const ACTION: BlockSpec = { labels: ["Name"], attributes: { command: text("Command"), args: texts("Args") } };

export const SCHEDULE: BlockSpec = {
  blocks: {
    cron: one("Cron", { attributes: { start: text("Start"), end: text("End"), timezone: text("Timezone") } }),
  },
};

export const SECRET: BlockSpec = {
  labels: ["Name"],
  attributes: {
    provider: text("Provider"),
    path: text("Path"),
    config: { name: "Config", type: "freeform", initial: null },
    env: textMap("Env"),
  },
};

export const LIFECYCLE: BlockSpec = { attributes: { hook: text("Hook"), sidecar: bool("Sidecar") } };

export const EPHEMERAL_DISK: BlockSpec = {
  attributes: {
    sticky: boolOrNull("Sticky", false),
    migrate: boolOrNull("Migrate", false),
    size: intOrNull("SizeMB", 300),
  },
};

export const VOLUME: BlockSpec = {
  labels: ["Name"],
  attributes: {
    type: text("Type"),
    source: text("Source"),
    read_only: bool("ReadOnly"),
    sticky: bool("Sticky"),
    access_mode: text("AccessMode"),
    attachment_mode: text("AttachmentMode"),
    per_alloc: bool("PerAlloc"),
  },
  blocks: {
    mount_options: one("MountOptions", { attributes: { fs_type: text("FSType"), mount_flags: texts("MountFlags") } }),
  },
};

export const REGION: BlockSpec = {
  labels: ["Name"],
  attributes: {
    count: intOrNull("Count"),
    datacenters: texts("Datacenters"),
    node_pool: text("NodePool"),
    meta: textMap("Meta"),
  },
};

export const MULTIREGION: BlockSpec = {
  blocks: {
    strategy: one("Strategy", {
      attributes: { max_parallel: intOrNull("MaxParallel"), on_failure: textOrNull("OnFailure") },
    }),
    region: list("Regions", REGION),
  },
};

export const PERIODIC: BlockSpec = {
  attributes: {
    enabled: boolOrNull("Enabled", true),
    cron: textOrNull("Spec", ""),
    crons: texts("Specs"),
    prohibit_overlap: boolOrNull("ProhibitOverlap", false),
    time_zone: textOrNull("TimeZone", "UTC"),
    max_running: extension(int("MaxRunning")),
  },
  constants: { SpecType: "cron" },
};

export const PARAMETERIZED: BlockSpec = {
  attributes: {
    payload: text("Payload"),
    meta_required: texts("MetaRequired"),
    meta_optional: texts("MetaOptional"),
    max_running: extension(int("MaxRunning")),
  },
};

export const UI: BlockSpec = {
  attributes: { description: text("Description") },
  blocks: { link: list("Links", { attributes: { label: text("Label"), url: text("URL") } }) },
};

/** A Steppe extension: another job or group that must reach a condition before this one starts. */
export const DEPENDENCY: BlockSpec = {
  attributes: {
    job: text("Job"),
    group: text("Group"),
    namespace: text("Namespace"),
    condition: withInitial(text("Condition"), "healthy"),
  },
};

export const DISPATCH_PAYLOAD: BlockSpec = { attributes: { file: text("File") } };
