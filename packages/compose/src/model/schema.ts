// The keys of the Compose specification, each with the reader of its value.
import { devices, mounts } from "./mounts.js";
import { ports } from "./ports.js";
import { quoted } from "./problems.js";
import {
  anything,
  boolean,
  bytes,
  count,
  decimal,
  duration,
  either,
  filePath,
  ignored,
  integer,
  kept,
  list,
  map,
  namesOrMap,
  object,
  omitting,
  oneOf,
  oneOrList,
  pairs,
  parsed,
  printedText,
  type Reader,
  refine,
  refuse,
  text,
} from "./readers.js";
import {
  buildContext,
  command,
  dependencies,
  deviceRequests,
  envFiles,
  extraHosts,
  fileReferences,
  gpus,
  healthcheckTest,
  logging,
  ulimits,
} from "./service-fields.js";
import { childOf, derive, deriveMap, entriesOf, type Node, textOf, withDefaults, withEntry } from "./tree.js";

const beforeEquals = (item: Node): string => textOf(item).split("=", 1).join("");
const texts = list(text);
const distinctTexts = list(text, beforeEquals);
const labels = pairs("");
const variables = pairs(null);
const size = omitting("0", bytes);
const options = map((node, context) => (node.value === null ? derive(node, "") : printedText(node, context)));
const nullOr =
  (reader: Reader): Reader =>
  (node, context) =>
    node.value === null ? node : reader(node, context);

const build = either(
  {
    scalar: refine(buildContext, (context) => deriveMap(context, { context })),
    map: object({
      additional_contexts: refine(labels, map(buildContext)),
      args: variables,
      cache_from: texts,
      cache_to: texts,
      context: buildContext,
      dockerfile: text,
      dockerfile_inline: text,
      entitlements: texts,
      extra_hosts: extraHosts,
      isolation: text,
      labels,
      network: text,
      no_cache: boolean,
      no_cache_filter: oneOrList(text),
      platforms: texts,
      privileged: boolean,
      provenance: text,
      pull: boolean,
      sbom: text,
      secrets: fileReferences(),
      shm_size: size,
      ssh: anything,
      tags: distinctTexts,
      target: text,
      ulimits,
    }),
  },
  "a directory or a map",
);

const updateConfig = object({
  delay: omitting("0s", duration),
  failure_action: text,
  max_failure_ratio: decimal,
  monitor: omitting("0s", duration),
  order: oneOf("start-first", "stop-first"),
  parallelism: kept(count),
});

const deploy = object({
  endpoint_mode: text,
  labels,
  mode: text,
  placement: object({ constraints: texts, max_replicas_per_node: count, preferences: list(object({ spread: text })) }),
  replicas: kept(count),
  resources: object({
    limits: object({ cpus: decimal, memory: size, pids: integer }),
    reservations: object({
      cpus: decimal,
      devices: deviceRequests,
      generic_resources: list(object({ discrete_resource_spec: object({ kind: kept(text), value: kept(integer) }) })),
      memory: size,
    }),
  }),
  restart_policy: object({ condition: text, delay: duration, max_attempts: kept(count), window: duration }),
  rollback_config: updateConfig,
  update_config: updateConfig,
});

const hook = object(
  {
    command,
    environment: variables,
    image: text,
    per_replica: boolean,
    privileged: boolean,
    user: text,
    working_dir: text,
  },
  { defaults: { command: null }, nullable: ["command"] },
);

const watchRule = object(
  {
    action: oneOf("rebuild", "sync", "restart", "sync+restart", "sync+exec"),
    exec: hook,
    ignore: oneOrList(text),
    include: oneOrList(text),
    initial_sync: boolean,
    path: filePath,
    target: text,
  },
  { required: ["path", "action"] },
);

/** Compose prints the keys of these devices with a capital. */
const blockDevices = (fields: Record<string, Reader>): Reader =>
  list(
    refine(object({ path: text, ...fields }), (node) =>
      derive(
        node,
        new Map([...entriesOf(node)].map(([key, value]) => [key.replace(/^./, (c) => c.toUpperCase()), value])),
      ),
    ),
  );
const blockRates = blockDevices({ rate: bytes });

const serviceNetwork = object({
  aliases: distinctTexts,
  driver_opts: options,
  gw_priority: integer,
  interface_name: text,
  ipv4_address: text,
  ipv6_address: text,
  link_local_ips: distinctTexts,
  mac_address: text,
  priority: integer,
});

const localPath = refine(text, (node, context) =>
  /:\/\/|^git@/.test(textOf(node))
    ? refuse(node, context, "names a remote file. Download it, and give its path.")
    : filePath(node, context),
);

const extendsService = either(
  {
    scalar: refine(text, (service) => deriveMap(service, { service })),
    map: object({ service: text, file: localPath }, { required: ["service"] }),
  },
  "the name of a service",
);

const included = either(
  {
    scalar: refine(oneOrList(localPath), (path) => deriveMap(path, { path })),
    map: object(
      { path: oneOrList(localPath), project_directory: filePath, env_file: oneOrList(filePath) },
      { required: ["path"] },
    ),
  },
  "a list of paths",
);

const service = object(
  {
    annotations: labels,
    attach: kept(boolean),
    blkio_config: object({
      device_read_bps: blockRates,
      device_read_iops: blockRates,
      device_write_bps: blockRates,
      device_write_iops: blockRates,
      weight: count,
      weight_device: blockDevices({ weight: count }),
    }),
    build,
    cap_add: distinctTexts,
    cap_drop: distinctTexts,
    cgroup: oneOf("host", "private"),
    cgroup_parent: text,
    command,
    configs: fileReferences(),
    container_name: text,
    cpu_count: count,
    cpu_percent: decimal,
    cpu_period: integer,
    cpu_quota: integer,
    cpu_rt_period: integer,
    cpu_rt_runtime: integer,
    cpu_shares: integer,
    cpus: decimal,
    cpuset: text,
    credential_spec: object({ config: text, file: text, registry: text }),
    depends_on: dependencies,
    deploy,
    develop: object({
      watch: list(refine(watchRule, (rule) => withDefaults(rule, { exec: deriveMap(rule, { command: null }) }))),
    }),
    device_cgroup_rules: texts,
    devices,
    dns: oneOrList(omitting("", text), beforeEquals),
    dns_opt: distinctTexts,
    dns_search: oneOrList(text, beforeEquals),
    domainname: text,
    entrypoint: command,
    env_file: envFiles,
    environment: variables,
    exclude_from_hc: ignored,
    expose: list(printedText, textOf),
    extends: extendsService,
    external_links: texts,
    extra_hosts: extraHosts,
    gpus,
    group_add: list(printedText),
    healthcheck: object({
      disable: boolean,
      interval: duration,
      retries: kept(count),
      start_interval: duration,
      start_period: duration,
      test: healthcheckTest,
      timeout: duration,
    }),
    hostname: text,
    image: text,
    init: kept(boolean),
    ipc: text,
    isolation: text,
    label_file: oneOrList(filePath),
    labels,
    links: distinctTexts,
    logging: refine(object({ driver: text, options }), logging),
    mac_address: text,
    mem_limit: size,
    mem_reservation: size,
    mem_swappiness: size,
    memswap_limit: size,
    models: namesOrMap(nullOr(object({ endpoint_var: text, model_var: text })), (name) => derive(name, null)),
    network_mode: text,
    networks: namesOrMap(nullOr(serviceNetwork), (name) => derive(name, null)),
    oom_kill_disable: boolean,
    oom_score_adj: integer,
    pid: text,
    pids_limit: integer,
    platform: text,
    ports,
    post_start: list(hook),
    pre_start: list(hook),
    pre_stop: list(hook),
    privileged: boolean,
    profiles: distinctTexts,
    provider: object({ type: text, options: map(oneOrList(printedText)) }, { required: ["type"] }),
    pull_policy: parsed("`always`, `missing`, `never`, `build`, `daily`, `weekly` or `every_DURATION`", (policy) =>
      /^(always|never|build|if_not_present|missing|refresh|daily|weekly|every_\w+)$/.test(policy)
        ? policy.replace("if_not_present", "missing")
        : undefined,
    ),
    pull_refresh_after: refine(text, (node) => ({ ...node, isOmitted: true })),
    read_only: boolean,
    restart: text,
    runtime: text,
    scale: kept(count),
    secrets: fileReferences("/run/secrets"),
    security_opt: texts,
    shm_size: size,
    stdin_open: boolean,
    stop_grace_period: duration,
    stop_signal: text,
    storage_opt: options,
    sysctls: labels,
    tmpfs: oneOrList(text, beforeEquals),
    tty: boolean,
    ulimits,
    use_api_socket: boolean,
    user: text,
    userns_mode: text,
    uts: text,
    volumes: mounts,
    volumes_from: texts,
    working_dir: text,
  },
  { nullable: ["command", "entrypoint"], keepsExtensions: true },
);

/** A network, volume, secret or config. `external: { name: a }` is the old form of `external: true` and `name: a`. */
function resource(fields: Record<string, Reader>): Reader {
  const external = either({ scalar: boolean, map: object({ name: text }) }, "`true` or `false`");
  const reader = object({ name: text, external, labels, ...fields }, { keepsExtensions: true });
  return (source, context) => {
    const node = reader(source.value === null ? deriveMap(source, {}) : source, context);
    const old = childOf(node, "external");
    if (node === undefined || !(old?.value instanceof Map)) return node;
    const [name, otherName] = [childOf(old, "name"), childOf(node, "name")];
    if (name && otherName && name.value !== otherName.value) refuse(old, context, "has two names. Keep only `name`.");
    return withEntry(name ? withEntry(node, "name", name) : node, "external", derive(old, true));
  };
}

const driver = { driver: text, driver_opts: options };
const fileSource = { file: filePath, environment: text, template_driver: text };

const network = resource({
  ...driver,
  attachable: boolean,
  enable_ipv4: kept(boolean),
  enable_ipv6: kept(boolean),
  internal: boolean,
  ipam: object({
    config: list(object({ aux_addresses: options, gateway: text, ip_range: text, subnet: text })),
    driver: text,
    options,
  }),
});

const model = object({ context_size: count, model: text, name: text, runtime_flags: texts }, { required: ["model"] });

function named(reader: Reader): Reader {
  return refine(map(reader), (node, context) => {
    for (const [name, child] of entriesOf(node)) {
      if (/^[\w.-]+$/.test(name)) continue;
      refuse(child, context, `has the name ${quoted(name)}. Use only letters, digits, \`_\`, \`.\` and \`-\`.`);
    }
    return node;
  });
}

export const composeFile = object(
  {
    configs: named(resource({ ...fileSource, content: text })),
    include: list(included),
    models: named(model),
    name: text,
    networks: named(network),
    secrets: named(resource({ ...fileSource, ...driver })),
    services: named(nullOr(service)),
    version: (node) => ({ ...node, isOmitted: true }),
    volumes: named(resource(driver)),
  },
  { keepsExtensions: true },
);
