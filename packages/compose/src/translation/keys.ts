// What becomes of each key of the Compose specification.
import { isRecord } from "@steppe/shared";

import type { KeyPath } from "../model/load-project.js";
import { printable } from "../model/problems.js";
import type { Extensions, Project, Service } from "../model/project.js";
import type { Context } from "./context.js";

/** For a map, the rules of its keys, where `*` is every key or item. A key without a rule is translated. */
type Rule = "translated" | Verdict | Rules;
interface Rules {
  readonly [key: string]: Rule;
}

class Verdict {
  constructor(
    readonly isRefusal: boolean,
    readonly text: string,
  ) {}
}

const translated = "translated";
const noEffect = (advice = ""): Verdict => new Verdict(false, `has no effect. ${advice}`.trim());
const refused = (text: string): Verdict => new Verdict(true, text);

const USE_CPUS = noEffect("Use `cpus`.");
const NO_SWAP = noEffect("A container with a memory limit does not swap.");
const NO_MODELS = refused("is not supported. Run the model as a service.");
const ONE_NETWORK = noEffect("All services share one network.");
const FIXED_ADDRESS = refused("cannot work on several machines. Use the name `{service}`.");
const GPU_REQUESTS: Rules = { "*": { device_ids: noEffect("The scheduler chooses the cards."), options: noEffect() } };

const SERVICE = {
  annotations: noEffect("Use `labels`."),
  attach: noEffect(),
  blkio_config: noEffect(),
  build: { provenance: noEffect(), sbom: noEffect() },
  cap_add: translated,
  cap_drop: translated,
  cgroup: translated,
  cgroup_parent: noEffect(),
  command: translated,
  configs: translated,
  container_name: translated,
  cpu_count: USE_CPUS,
  cpu_percent: USE_CPUS,
  cpu_period: translated,
  cpu_quota: translated,
  cpu_rt_period: noEffect(),
  cpu_rt_runtime: noEffect(),
  cpu_shares: translated,
  cpus: translated,
  cpuset: translated,
  credential_spec: refused("is for containers of Windows, which Steppe does not run."),
  depends_on: translated,
  deploy: {
    endpoint_mode: noEffect(),
    placement: { preferences: noEffect("Copies are spread over the nodes.") },
    resources: { reservations: { devices: GPU_REQUESTS, generic_resources: noEffect() } },
    restart_policy: { window: noEffect() },
    rollback_config: noEffect("A release is reverted as `update_config` says."),
    update_config: { delay: noEffect("Use `monitor`."), max_failure_ratio: noEffect() },
  },
  develop: noEffect(),
  device_cgroup_rules: noEffect("Use `devices`."),
  devices: translated,
  dns: translated,
  dns_opt: translated,
  dns_search: translated,
  domainname: noEffect(),
  entrypoint: translated,
  environment: translated,
  expose: translated,
  external_links: noEffect("Call a service of another project as SERVICE.PROJECT."),
  extra_hosts: translated,
  gpus: GPU_REQUESTS,
  group_add: translated,
  healthcheck: { start_interval: noEffect("The check runs every 2 seconds until it passes.") },
  hostname: translated,
  image: translated,
  init: translated,
  ipc: translated,
  isolation: noEffect(),
  label_file: translated,
  labels: translated,
  links: translated,
  logging: translated,
  mac_address: noEffect(),
  mem_limit: translated,
  mem_reservation: translated,
  mem_swappiness: NO_SWAP,
  memswap_limit: NO_SWAP,
  models: NO_MODELS,
  network_mode: translated,
  networks: {
    "*": {
      driver_opts: ONE_NETWORK,
      gw_priority: ONE_NETWORK,
      interface_name: ONE_NETWORK,
      ipv4_address: FIXED_ADDRESS,
      ipv6_address: FIXED_ADDRESS,
      link_local_ips: FIXED_ADDRESS,
      mac_address: noEffect(),
      priority: ONE_NETWORK,
    },
  },
  oom_kill_disable: noEffect(),
  oom_score_adj: translated,
  pid: translated,
  pids_limit: translated,
  platform: translated,
  ports: translated,
  post_start: refused("is not supported. Put the command into the image's entrypoint, or into a service of its own."),
  pre_start: refused("is not supported. Make it a service, and await it with `service_completed_successfully`."),
  pre_stop: {
    "*": {
      environment: noEffect(),
      image: noEffect(),
      per_replica: noEffect(),
      privileged: noEffect(),
      user: noEffect(),
      working_dir: noEffect(),
    },
  },
  privileged: translated,
  profiles: translated,
  provider: refused("is not supported. Name an `image`."),
  pull_policy: translated,
  read_only: translated,
  restart: translated,
  runtime: translated,
  scale: translated,
  secrets: translated,
  security_opt: translated,
  shm_size: translated,
  stdin_open: translated,
  stop_grace_period: translated,
  stop_signal: translated,
  storage_opt: translated,
  sysctls: translated,
  tmpfs: translated,
  tty: translated,
  ulimits: translated,
  use_api_socket: refused("is not supported. Mount /var/run/docker.sock."),
  user: translated,
  userns_mode: translated,
  uts: translated,
  volumes: {
    "*": {
      bind: { recursive: noEffect() },
      consistency: noEffect(),
      volume: { labels: noEffect(), subpath: refused("is not supported. Use a volume of its own.") },
    },
  },
  volumes_from: translated,
  working_dir: translated,
} satisfies Record<Exclude<keyof Service, keyof Extensions>, Rule>;

const FILES: Rules = {
  "*": { driver: noEffect(), driver_opts: noEffect(), labels: noEffect(), template_driver: noEffect() },
};

const PROJECT = {
  configs: FILES,
  name: translated,
  networks: {
    "*": {
      attachable: ONE_NETWORK,
      driver_opts: ONE_NETWORK,
      enable_ipv6: noEffect("Services call each other over IPv4."),
      external: noEffect("Call a service of another project as SERVICE.PROJECT."),
      internal: noEffect("Every service can reach the internet."),
      ipam: noEffect("The cluster chooses the addresses."),
      labels: ONE_NETWORK,
    },
  },
  secrets: FILES,
  services: { "*": SERVICE },
  volumes: { "*": { labels: noEffect() } },
} satisfies Record<Exclude<keyof Project, keyof Extensions>, Rule>;

/** Reports each key of the project that has no effect, or is refused. */
export function checkKeys(
  context: Context,
  value: unknown = context.project,
  rule: Rule = PROJECT,
  path: KeyPath = [],
): void {
  if (rule === translated || value === undefined || value === null) return;
  if (rule instanceof Verdict) {
    if (!isRecord(value) || Object.keys(value).length > 0) report(context, rule, path);
    return;
  }
  if (typeof value !== "object") return;
  for (const [key, child] of Object.entries(value)) {
    const own = Object.hasOwn(rule, key) ? rule[key] : rule["*"];
    if (own !== undefined) checkKeys(context, child, own, [...path, Array.isArray(value) ? Number(key) : key]);
  }
}

function report({ loaded, report }: Context, { isRefusal, text }: Verdict, path: KeyPath): void {
  const [section, name = ""] = path.map(String);
  const owner = section === "services" ? printable(name) : printable(path.slice(0, 2).join("."));
  const message = `${owner}: \`${String(path.at(-1))}\` ${text.replace("{service}", () => printable(name))}`;
  if (isRefusal) report.refuse(loaded.locate(path), message);
  else report.warn(loaded.locate(path), message);
}
