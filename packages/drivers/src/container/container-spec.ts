import { DEFAULT_CAPABILITIES } from "../config/capabilities.js";
import { type ConfigReader, oomScore } from "../config/config-reader.js";
import { matchesAny } from "../config/patterns.js";
import type { TaskConfig } from "../contract/driver.js";
import { errors } from "../contract/errors.js";
import { assertVolumes, binds, mounts } from "./container-mounts.js";
import type { ContainerRules } from "./container-rules.js";
import { ALLOCATION_LABEL, OWNER_LABEL } from "./containers.js";

/** How long an engine waits for a container by default. */
const ENGINE_STOP_SECONDS = 10;

/** The capabilities that engines give a container by default. */
const ENGINE_CAPABILITIES = [...DEFAULT_CAPABILITIES, "net_raw"];
const NO_OWN_NETWORK = /^(container:|ns:|none$)/;
const DEFAULT_RUNTIMES = ["runc", "nvidia"];
/** By default a json-file log grows without limit. This size covers the output during a short outage of the agent. */
const BOUNDED_LOG = { "max-size": "25m", "max-file": "2" };

/** The body of the Engine's "Create a container". Only the members that callers read are listed. */
export interface ContainerSpec extends Readonly<Record<string, unknown>> {
  readonly Cmd?: readonly string[] | null;
  readonly Entrypoint?: readonly string[] | null;
  readonly Hostname: string;
  readonly Tty: boolean;
  readonly HostConfig: Readonly<Record<string, unknown>> & { readonly Binds: readonly string[] };
}

/**
 * `reader` has the fields of the docker driver. `groupMode` is the network mode that joins the group's network, which
 * applies unless the task sets `network_mode`. Engines reject ports and a hostname together with it.
 * @throws `badConfig`, `notAllowed`
 */
export function containerSpec(
  image: string,
  reader: ConfigReader,
  task: TaskConfig,
  rules: ContainerRules,
  owner: string,
  groupMode = task.network?.container && `container:${task.network.container}`,
): ContainerSpec {
  const command = [reader.string("command"), ...reader.strings("args")].filter((part, i) => i > 0 || part !== "");
  const entrypoint = reader.strings("entrypoint");
  const joined = reader.string("network_mode") === "" ? groupMode : undefined;
  const networkMode = joined ?? ownNetwork(reader, task, rules);
  const published = joined === undefined ? publishedPorts(reader, task) : {};
  const stopSeconds = Math.ceil((task.killTimeoutMs ?? 0) / 1000);
  return {
    Image: image,
    ...(command.length > 0 && { Cmd: command }),
    ...(entrypoint.length > 0 && { Entrypoint: entrypoint }),
    Env: Object.entries(withMappedPorts(reader, task)).map(([name, value]) => `${name}=${value}`),
    User: task.user,
    Hostname: networkMode === "host" || joined !== undefined ? "" : reader.string("hostname"),
    ...(reader.string("mac_address") !== "" && { MacAddress: reader.string("mac_address") }),
    ...(reader.string("work_dir") !== "" && { WorkingDir: reader.string("work_dir") }),
    Tty: reader.boolean("tty"),
    OpenStdin: reader.boolean("interactive"),
    StopSignal: task.killSignal,
    ...(stopSeconds > ENGINE_STOP_SECONDS && { StopTimeout: stopSeconds }),
    Labels: labels(reader, task, rules, owner),
    ...(disablesHealthchecks(reader) && { Healthcheck: { Test: ["NONE"] } }),
    ExposedPorts: Object.fromEntries(Object.keys(published).map((port) => [port, {}])),
    HostConfig: {
      NetworkMode: networkMode || "bridge",
      PortBindings: networkMode === "host" ? {} : published,
      Binds: binds(reader, task, rules, joined !== undefined),
      Mounts: mounts(reader, task, rules),
      ...(reader.string("volume_driver") !== "" && { VolumeDriver: reader.string("volume_driver") }),
      ...security(reader, rules),
      Devices: [...devices(reader, rules), ...volumeDevices(task)],
      ...limits(reader, task, rules),
      ...otherHostConfig(reader, rules),
      ExtraHosts: joined === undefined ? reader.strings("extra_hosts") : [],
      ...dns(reader, task, rules, NO_OWN_NETWORK.test(networkMode)),
    },
    NetworkingConfig: networking(reader, networkMode || "bridge"),
  };
}

/**
 * Reads `network_mode`. Joining another container's network needs the node's permission, unless that container is in
 * the same allocation: `container:TASK-${NOMAD_ALLOC_ID}`.
 */
function ownNetwork(reader: ConfigReader, { allocationId }: TaskConfig, rules: ContainerRules): string {
  const mode = reader.string("network_mode");
  const isShared =
    /^(container|ns):/.test(mode) && !(mode.startsWith("container:") && mode.endsWith(`-${allocationId}`));
  if (isShared) assertShared("network_mode", "network", mode, rules);
  return mode;
}

function publishedPorts(
  reader: ConfigReader,
  task: TaskConfig,
): Record<string, { HostIp: string; HostPort: string }[]> {
  const published: Record<string, { HostIp: string; HostPort: string }[]> = {};
  const publish = (label: string, to: number): void => {
    // A range of ports has several entries with one label.
    const ports = task.ports.filter((other) => other.label === label);
    if (ports.length === 0)
      throw errors.badConfig({ field: "ports", expected: `labels of the group's ports: ${label} is not one of them` });
    for (const [at, port] of ports.entries()) {
      const target = to > 0 ? to + at : port.to > 0 ? port.to : port.hostPort;
      for (const protocol of ["tcp", "udp"])
        (published[`${target}/${protocol}`] ??= []).push({ HostIp: port.hostIP, HostPort: String(port.hostPort) });
    }
  };
  for (const label of reader.strings("ports")) publish(label, 0);
  for (const [label, to] of Object.entries(reader.map("port_map"))) publish(label, Number(to));
  // The ports of a task's own network block are published without being listed.
  const listed = [...reader.strings("ports"), ...Object.keys(reader.map("port_map"))];
  if (!NO_OWN_NETWORK.test(reader.string("network_mode")))
    for (const { label, isOwn } of task.ports) if (isOwn && !listed.includes(label)) publish(label, 0);
  return published;
}

/** `NOMAD_PORT_label` is the port to listen on, which `port_map` changes. A value that the job has set stays. */
function withMappedPorts(reader: ConfigReader, { env, ports }: TaskConfig): Record<string, string> {
  const mapped = { ...env };
  for (const [label, to] of Object.entries(reader.map("port_map"))) {
    const name = `NOMAD_PORT_${label.replace(/[^\w.]/g, "_")}`;
    if (ports.some((port) => port.label === label && String(port.hostPort) === env[name])) mapped[name] = to;
  }
  return mapped;
}

function labels(reader: ConfigReader, task: TaskConfig, rules: ContainerRules, owner: string): Record<string, string> {
  const prefix = "com.hashicorp.nomad";
  const known = {
    job_name: task.jobName,
    job_id: task.jobID,
    task_group_name: task.groupName,
    task_name: task.taskName,
    namespace: task.namespace,
    node_name: task.nodeName,
    node_id: task.nodeID,
  };
  const wanted = Object.entries(known).filter(([name]) => matchesAny(name, rules.labels ?? []));
  return {
    ...reader.map("labels"),
    ...Object.fromEntries(wanted.map(([name, value]) => [`${prefix}.${name}`, value])),
    [ALLOCATION_LABEL]: task.allocationId,
    [OWNER_LABEL]: owner,
  };
}

function security(reader: ConfigReader, rules: ContainerRules): Record<string, unknown> {
  const plain = (name: string): string => name.toLowerCase().replace(/^cap_/, "");
  const added = reader.strings("cap_add").map(plain);
  const allowed = new Set(rules.capabilities.map(plain));
  const refused = allowed.has("all") ? [] : added.filter((name) => !allowed.has(name));
  if (refused.length > 0) throw errors.notAllowed({ what: `capabilities ${refused.join(", ")}`, option: "allow_caps" });
  const privileged = reader.boolean("privileged");
  if (privileged && !rules.privileged)
    throw errors.notAllowed({ what: "privileged containers", option: "allow_privileged" });
  // The default capabilities that this node does not allow.
  const withheld = allowed.has("all") ? [] : ENGINE_CAPABILITIES.filter((name) => !allowed.has(name));
  const upper = (names: readonly string[]): string[] => names.map((name) => name.toUpperCase());
  return {
    Privileged: privileged,
    CapAdd: upper(added),
    CapDrop: upper([...new Set([...reader.strings("cap_drop").map(plain), ...(privileged ? [] : withheld)])]),
    SecurityOpt: securityOptions(reader, rules),
    ReadonlyRootfs: reader.boolean("readonly_rootfs"),
    ...sharedNamespaces(reader, rules),
    ...runtime(reader, rules),
  };
}

/** Most security options remove protections. These two add some. */
const HARMLESS_OPTION = /^(no-new-privileges([:=]true)?|apparmor[:=](?!unconfined$).+)$/;

function securityOptions(reader: ConfigReader, rules: ContainerRules): string[] {
  const options = reader.strings("security_opt");
  const refused = rules.privileged ? undefined : options.find((option) => !HARMLESS_OPTION.test(option));
  if (refused !== undefined) throw notPrivileged(`containers with security_opt ${refused}`);
  return options;
}

const notPrivileged = (what: string): Error => errors.notAllowed({ what, option: "allow_privileged" });

/** For each namespace: the task's field, the engine's field, and the key in `allowed_modes`. */
const MODES = [
  { field: "pid_mode", name: "PidMode", mode: "pid" },
  { field: "ipc_mode", name: "IpcMode", mode: "ipc" },
  { field: "uts_mode", name: "UTSMode", mode: "uts" },
  { field: "userns_mode", name: "UsernsMode", mode: "userns" },
  { field: "cgroupns", name: "CgroupnsMode", mode: "cgroup" },
];
/** Matches modes that share a namespace: the host's, another container's, or one given by a file. */
const SHARES = /^(host|container|ns)(:|$)/;

function sharedNamespaces(reader: ConfigReader, rules: ContainerRules): Record<string, string> {
  const wanted = MODES.map((mode) => ({ ...mode, value: reader.string(mode.field) })).filter(
    ({ value }) => value !== "",
  );
  for (const { field, mode, value } of wanted) if (SHARES.test(value)) assertShared(field, mode, value, rules);
  return Object.fromEntries(wanted.map(({ name, value }) => [name, value]));
}

/** @throws `notAllowed` */
function assertShared(field: string, mode: string, value: string, rules: ContainerRules): void {
  const allowed = rules.modes?.[mode] ?? [];
  const listed = [value, value.split(":")[0] ?? ""].some((text) => matchesAny(text, allowed));
  if (rules.privileged || listed) return;
  throw errors.notAllowed({
    what: `containers with ${field} ${value}`,
    option: mode === "cgroup" ? "allow_privileged" : `allow_privileged, or ${mode} in allowed_modes`,
  });
}

function runtime(reader: ConfigReader, { runtimes = DEFAULT_RUNTIMES }: ContainerRules): { Runtime?: string } {
  const wanted = reader.string("runtime");
  if (wanted === "") return {};
  if (!runtimes.includes(wanted))
    throw errors.notAllowed({ what: `containers of runtime ${wanted}`, option: "allow_runtimes" });
  return { Runtime: wanted };
}

function devices(reader: ConfigReader, rules: ContainerRules): object[] {
  const wanted = reader.blocks("devices").map((device) => ({
    PathOnHost: device.string("host_path"),
    PathInContainer: device.string("container_path") || device.string("host_path"),
    CgroupPermissions: device.string("cgroup_permissions") || "rwm",
  }));
  if (wanted.length > 0 && !rules.privileged) throw notPrivileged("containers with devices of the node");
  return wanted;
}

/** Block volumes need no privileges: the servers have checked that the job may use them. */
function volumeDevices({ mounts: volumes }: TaskConfig): object[] {
  return volumes
    .filter(({ isDevice }) => isDevice)
    .map(({ hostPath, taskPath, readOnly }) => ({
      PathOnHost: hostPath,
      PathInContainer: taskPath,
      CgroupPermissions: readOnly ? "r" : "rw",
    }));
}

/** Converts `resources` to CPU shares and a memory limit without swap. */
function limits(reader: ConfigReader, task: TaskConfig, rules: ContainerRules): Record<string, unknown> {
  const { cpuShares, cores, memoryMB, memoryMaxMB } = task.resources;
  const isUnlimited = reader.number("memory_hard_limit") === -1;
  const hardMB = isUnlimited ? Infinity : Math.max(memoryMB, memoryMaxMB, reader.number("memory_hard_limit"));
  const ownShare = reader.boolean("cpu_hard_limit") ? task.resources.cpuFraction : Infinity;
  const processors = Math.min(ownShare, reader.number("cpus") > 0 ? reader.number("cpus") : Infinity);
  const periodUs = reader.number("cpu_cfs_period") || 100_000;
  const pinned = cores.length > 0 ? cores.join(",") : reader.string("cpuset_cpus");
  const memory = hardMB * 1024 * 1024;
  return {
    CpuShares: Math.max(2, cpuShares),
    ...(processors < Infinity && {
      CpuPeriod: periodUs,
      CpuQuota: Math.max(1_000, Math.round(processors * periodUs)),
    }),
    ...(pinned !== "" && { CpusetCpus: pinned }),
    ...(memory > 0 && !isUnlimited && { Memory: memory, MemorySwap: memory }),
    ...(hardMB > memoryMB && memoryMB > 0 && { MemoryReservation: memoryMB * 1024 * 1024 }),
    ...(pidsLimit(reader, rules) > 0 && { PidsLimit: pidsLimit(reader, rules) }),
    ...(reader.number("shm_size") > 0 && { ShmSize: reader.number("shm_size") }),
    ...(oomScore(reader) > 0 && { OomScoreAdj: oomScore(reader) }),
    Ulimits: Object.entries(reader.map("ulimit")).map(([Name, value]) => {
      const [soft = "", hard = soft] = value.split(":");
      if (!/^-?\d+$/.test(soft) || !/^-?\d+$/.test(hard))
        throw errors.badConfig({ field: "ulimit", expected: '"SOFT:HARD" texts' });
      return { Name, Soft: Number(soft), Hard: Number(hard) };
    }),
  };
}

function pidsLimit(reader: ConfigReader, { pidsLimit: limit = 0 }: ContainerRules): number {
  const wanted = reader.number("pids_limit");
  if (limit > 0 && wanted > limit)
    throw errors.notAllowed({ what: `more than ${limit} processes`, option: "pids_limit" });
  return wanted > 0 ? wanted : limit;
}

function otherHostConfig(reader: ConfigReader, rules: ContainerRules): Record<string, unknown> {
  return {
    LogConfig: logging(reader, rules),
    GroupAdd: reader.strings("group_add"),
    Sysctls: reader.map("sysctl"),
    StorageOpt: reader.map("storage_opt"),
    ...(reader.boolean("init") && { Init: true }),
  };
}

/**
 * The task's own settings override the group's `dns` block, which overrides the node's settings. A container that joins
 * another network gets that network's resolv.conf instead, and Podman rejects name servers without any network.
 */
function dns(reader: ConfigReader, task: TaskConfig, rules: ContainerRules, joins: boolean): Record<string, unknown> {
  const first = (field: string, ...others: (readonly string[] | undefined)[]): readonly string[] =>
    [reader.strings(field), ...(joins ? [] : others)].find((list) => list?.length) ?? [];
  return {
    Dns: first("dns_servers", task.dns?.servers, rules.dnsServers),
    DnsSearch: first("dns_search_domains", task.dns?.searches),
    DnsOptions: first("dns_options", task.dns?.options),
  };
}

/**
 * Log driver options that name a host file, which the engine accesses as root. `path` is Podman's, the rest Docker's.
 */
const LOG_FILES = /^(path|syslog-tls-(ca-cert|cert|key)|splunk-capath)$/;
const SOCKET = /^unix(gram)?:/;

/** The task's `logging` block overrides the operator's. */
function logging(reader: ConfigReader, rules: ContainerRules): { Type: string; Config: Record<string, string> } {
  const [own] = reader.blocks("logging");
  const type = own?.string("type") || own?.string("driver") || (own ? "" : rules.logging?.type) || "json-file";
  const config = own ? own.map("config") : { ...rules.logging?.config };
  const file = own && Object.entries(config).find(([name, value]) => LOG_FILES.test(name) || SOCKET.test(value));
  if (file) assertVolumes(rules, `logging to or from the node's ${file[1]}`);
  return { Type: type, Config: { ...(type === "json-file" && BOUNDED_LOG), ...config } };
}

/** Aliases and IP addresses need a custom network. The default network accepts only a MAC address. */
function networking(reader: ConfigReader, network: string): object {
  const aliases = reader.strings("network_aliases");
  const [ipv4, ipv6, mac] = ["ipv4_address", "ipv6_address", "mac_address"].map((field) => reader.string(field));
  const endpoint = {
    ...(aliases.length > 0 && { Aliases: aliases }),
    ...((ipv4 || ipv6) && { IPAMConfig: { ...(ipv4 && { IPv4Address: ipv4 }), ...(ipv6 && { IPv6Address: ipv6 }) } }),
    // Engines read it here since API 1.44. Older ones read the container's own `MacAddress`.
    ...(mac && { MacAddress: mac }),
  };
  return Object.keys(endpoint).length === 0 ? {} : { EndpointsConfig: { [network]: endpoint } };
}

function disablesHealthchecks(reader: ConfigReader): boolean {
  return reader.blocks("healthchecks").some((block) => block.boolean("disable"));
}
