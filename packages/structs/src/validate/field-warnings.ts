// Fields that a job may have for compatibility with Nomad, but that have no effect here, always or in some cases.
// test/cluster/jobs/fields-are-read.test.ts fails for a field that no code reads and that has no row here.
import { DEFAULT_UPDATE } from "../defaults.js";
import type { WorkloadIdentity } from "../objects/access/identity.js";
import { tasksOf } from "../objects/jobs/job-parts.js";
import type { Job, JobInput } from "../objects/jobs/job.js";
import type { Connect, Gateway, TransparentProxy, Upstream } from "../objects/jobs/mesh.js";
import type { UpdateStrategy } from "../objects/jobs/policies.js";
import type { Service, ServiceCheck } from "../objects/jobs/service.js";
import type { TaskGroup, VolumeRequest } from "../objects/jobs/task-group.js";
import type { Consul, Template, VolumeMount } from "../objects/jobs/task-parts.js";
import type { Task } from "../objects/jobs/task.js";
import type { NetworkResource } from "../objects/network.js";
import type { Resources } from "../objects/resources.js";
import { JobType } from "../objects/status.js";
import { usesStagger } from "../rules/jobs/update-pace.js";
import { connectKind, hasProxyTask, sidecarProxyOf } from "../rules/mesh.js";
import { CONFIG_FIELD_RULES, runsContainers } from "../rules/nodes.js";

/** The job, group, task and service that contain an object. */
interface Location {
  readonly job: Job;
  readonly group?: TaskGroup;
  readonly task?: Task;
  readonly service?: Service;
}

type SidecarTask = NonNullable<Connect["SidecarTask"]>;
type Ingress = NonNullable<Gateway["Ingress"]>;
type IngressService = NonNullable<NonNullable<Ingress["Listeners"]>[number]["Services"]>[number];

/** For each field: its key in a job file, why it has no effect, and when (by default, whenever it is set). */
type Rows<T> = {
  readonly [Field in keyof T]?: readonly [
    key: string,
    reason: string,
    when?: (owner: T, location: Location) => boolean,
  ];
};

const rows = <T>(table: Rows<T>): Rows<T> => table;

const ONE_CATALOG = "there is one catalog, without namespaces or partitions";
const NOT_ENVOY = "the proxy is Steppe's own, and not Envoy";
const ONLY_TCP = "a gateway forwards TCP, without limits of its own";
const EVERY_NODE = "a system job runs once on every node";
const NODE_CHOOSES = "select an address with host_network in a port block";
const REPLACED = "the disconnect block takes its place";

const onEveryNode = (_: unknown, { job }: Location): boolean =>
  job.Type === JobType.system || job.Type === JobType.sysbatch;
const usesHostNetwork = ({ Mode = "" }: NetworkResource): boolean => Mode === "" || Mode === "host";
/** Only a task with its own file system can have its own resolv.conf, and only a container one for itself alone. */
function ignoresDns(network: NetworkResource, { group, task }: Location): boolean {
  if (task) return !runsContainers(task.Driver);
  const isIsolated = ({ Driver }: Task): boolean => runsContainers(Driver) || Driver === "exec" || Driver === "java";
  return usesHostNetwork(network) && !group?.Tasks.some(isIsolated);
}
const hasDisconnect = ({ Disconnect }: TaskGroup): boolean => Disconnect !== null;
const isOtherThanDefault = (name: string): boolean => name !== "" && name !== "default";
const namesOtherCatalog = ({ Consul: consul }: { Consul: Consul | null }): boolean =>
  consul !== null && [consul.Namespace, consul.Cluster, consul.Partition].some(isOtherThanDefault);

/** Keyed by the name of the struct that has the field. */
export const FIELDS_WITHOUT_EFFECT = {
  Job: rows<Job>({
    ConsulNamespace: ["ConsulNamespace", ONE_CATALOG, (job) => isOtherThanDefault(job.ConsulNamespace)],
    VaultNamespace: ["VaultNamespace", "set namespace in the vault block"],
    Affinities: ["affinity", EVERY_NODE, onEveryNode],
    Spreads: ["spread", EVERY_NODE, onEveryNode],
  }),
  TaskGroup: rows<TaskGroup>({
    Consul: ["consul", ONE_CATALOG, namesOtherCatalog],
    MaxRunDuration: [
      "max_run_duration",
      "only batch and sysbatch jobs have a time limit",
      (_, { job }) => job.Type === JobType.service || job.Type === JobType.system,
    ],
    Count: ["count", EVERY_NODE, (group, location) => group.Count > 1 && onEveryNode(group, location)],
    Affinities: ["affinity", EVERY_NODE, onEveryNode],
    Spreads: ["spread", EVERY_NODE, onEveryNode],
    MaxClientDisconnect: ["max_client_disconnect", REPLACED, hasDisconnect],
    PreventRescheduleOnLost: ["prevent_reschedule_on_lost", REPLACED, hasDisconnect],
  }),
  UpdateStrategy: rows<UpdateStrategy>({
    Stagger: [
      "stagger",
      "max_parallel and min_healthy_time set the pace of an update",
      (update, { job }) => update.Stagger !== DEFAULT_UPDATE.Stagger && !usesStagger(job.Type, update),
    ],
  }),
  NetworkResource: rows<NetworkResource>({
    Device: ["network.device", NODE_CHOOSES],
    CIDR: ["network.cidr", NODE_CHOOSES],
    IP: ["network.ip", NODE_CHOOSES],
    Hostname: ["network.hostname", 'it needs mode = "bridge" or "cluster"', usesHostNetwork],
    DNS: ["network.dns", "tasks of this driver use the node's name servers", ignoresDns],
    CNI: ["network.cni", 'it needs mode = "bridge" or "cni/NAME"', usesHostNetwork],
  }),
  VolumeRequest: rows<VolumeRequest>({
    MountOptions: ["mount_options", "they are for CSI volumes", ({ Type }) => Type === "host"],
    Sticky: ["sticky", EVERY_NODE, onEveryNode],
    AttachmentMode: [
      "attachment_mode",
      "a host volume is mounted as a directory",
      ({ Type, AttachmentMode }) => Type === "host" && AttachmentMode !== "file-system",
    ],
  }),
  Service: rows<Service>({
    Cluster: ["service.cluster", ONE_CATALOG, ({ Cluster }) => isOtherThanDefault(Cluster)],
    Identity: ["service.identity", "the node registers services in its own name"],
    Kind: ["service.kind", "the connect block decides it"],
    Connect: [
      "connect",
      'it needs sidecar_service, gateway or native, in a group\'s service with provider "consul" and a fixed name',
      (service, { task }) =>
        !hasProxyTask(service) &&
        (!service.Connect?.Native || task !== undefined || service.Provider === "nomad" || service.Name.includes("${")),
    ],
  }),
  ServiceCheck: rows<ServiceCheck>({
    Expose: ["check.expose", "it needs sidecar_service", (_, { service }) => !service?.Connect?.SidecarService],
  }),
  SidecarTask: rows<SidecarTask>({
    Driver: ["sidecar_task.driver", NOT_ENVOY],
    Config: ["sidecar_task.config", NOT_ENVOY],
    Env: ["sidecar_task.env", NOT_ENVOY],
    VolumeMounts: ["sidecar_task.volume_mount", NOT_ENVOY],
    User: ["sidecar_task.user", "the proxy runs as nobody"],
  }),
  ConsulUpstream: rows<Upstream>({
    MeshGateway: [
      "mesh_gateway",
      "the mesh spans one region",
      (upstream) => !/^(none)?$/.test(upstream.MeshGateway?.Mode ?? ""),
    ],
    LocalBindSocketMode: ["local_bind_socket_mode", "an upstream listens on a port"],
  }),
  ConsulTransparentProxy: rows<TransparentProxy>({ UID: ["transparent_proxy.uid", "the proxy runs as nobody"] }),
  ConsulGatewayProxy: rows<NonNullable<Gateway["Proxy"]>>({
    EnvoyGatewayBindTaggedAddresses: ["envoy_gateway_bind_tagged_addresses", NOT_ENVOY],
    EnvoyDNSDiscoveryType: ["envoy_dns_discovery_type", NOT_ENVOY],
  }),
  ConsulIngressConfigEntry: rows<Ingress>({ TLS: ["ingress.tls", ONLY_TCP] }),
  ConsulIngressService: rows<IngressService>({
    Hosts: ["hosts", ONLY_TCP],
    TLS: ["service.tls", ONLY_TCP],
    RequestHeaders: ["request_headers", ONLY_TCP],
    ResponseHeaders: ["response_headers", ONLY_TCP],
    MaxConnections: ["max_connections", ONLY_TCP],
    MaxPendingRequests: ["max_pending_requests", ONLY_TCP],
    MaxConcurrentRequests: ["max_concurrent_requests", ONLY_TCP],
  }),
  Task: rows<Task>({
    Consul: ["consul", ONE_CATALOG, namesOtherCatalog],
    Kind: [
      "kind",
      "no service of the group has a connect block for it",
      ({ Kind }, { group }) => !group?.Services?.some((service) => connectKind(service) === Kind),
    ],
    DispatchPayload: ["dispatch_payload", "the job is not parameterized", (_, { job }) => !job.ParameterizedJob],
    Schedule: ["schedule", "the task runs at all times; use a periodic job"],
    ScalingPolicies: ["scaling", "only the count of a group is scaled"],
    Affinities: ["affinity", EVERY_NODE, onEveryNode],
    VolumeMounts: [
      "volume_mount",
      "raw_exec and qemu mount nothing",
      ({ Driver }) => Driver === "raw_exec" || Driver === "qemu",
    ],
  }),
  Resources: rows<Resources>({
    DiskMB: ["resources.disk", "use ephemeral_disk in the group"],
    IOPS: ["resources.iops", "disk operations are not limited"],
    NUMA: ["numa", "cores are not chosen by their memory", ({ NUMA }) => !["", "none"].includes(NUMA?.Affinity ?? "")],
  }),
  Template: rows<Template>({ VaultGrace: ["template.vault_grace", "secrets are renewed before they expire"] }),
  VolumeMount: rows<VolumeMount>({
    SELinuxLabel: [
      "selinux_label",
      "only docker and podman relabel volumes",
      (_, { task }) => !runsContainers(task?.Driver ?? ""),
    ],
  }),
  WorkloadIdentity: rows<WorkloadIdentity>({
    ExtraClaims: ["identity.extra_claims", "tokens have the standard claims only"],
    ServiceName: ["identity.service_name", "a token names its task"],
    Filepath: ["identity.filepath", "it needs file = true", ({ File }) => !File],
  }),
};

const isEmptyList = (value: unknown): boolean => Array.isArray(value) && value.length === 0;

/** A warning for each field of a canonical job that is set and has no effect. Each group is a step. */
export function* fieldWarnings(job: Job): Generator<void, string[]> {
  const warnings = new Set<string>();
  const check = <T>(table: Rows<T>, owners: readonly (T | null)[] | null, location: Location): void => {
    if (!owners) return;
    for (const owner of owners) {
      if (!owner) continue;
      for (const field in table) {
        const value = owner[field];
        const row = value && !isEmptyList(value) ? table[field] : undefined;
        if (row && (row[2]?.(owner, location) ?? true))
          warnings.add(`${row[0]} of ${nameOf(location)} has no effect: ${row[1]}`);
      }
    }
  };
  const checkServices = (services: readonly Service[] | null, location: Location): void => {
    if (!services) return;
    check(FIELDS_WITHOUT_EFFECT.Service, services, location);
    for (const service of services) {
      check(FIELDS_WITHOUT_EFFECT.ServiceCheck, service.Checks, { ...location, service });
      if (!service.Connect) continue;
      const { SidecarTask: task, Gateway: gateway } = service.Connect;
      const proxy = sidecarProxyOf(service);
      check(FIELDS_WITHOUT_EFFECT.SidecarTask, [task], location);
      check(FIELDS_WITHOUT_EFFECT.ConsulUpstream, proxy?.Upstreams ?? null, location);
      check(FIELDS_WITHOUT_EFFECT.ConsulTransparentProxy, [proxy?.TransparentProxy ?? null], location);
      check(FIELDS_WITHOUT_EFFECT.ConsulGatewayProxy, [gateway?.Proxy ?? null], location);
      check(FIELDS_WITHOUT_EFFECT.ConsulIngressConfigEntry, [gateway?.Ingress ?? null], location);
      for (const listener of gateway?.Ingress?.Listeners ?? [])
        check(FIELDS_WITHOUT_EFFECT.ConsulIngressService, listener.Services, location);
    }
  };
  check(FIELDS_WITHOUT_EFFECT.Job, [job], { job });
  for (const group of job.TaskGroups) {
    if (job.TaskGroups.length > 1) yield;
    const inGroup = { job, group };
    check(FIELDS_WITHOUT_EFFECT.TaskGroup, [group], inGroup);
    check(FIELDS_WITHOUT_EFFECT.UpdateStrategy, [group.Update], inGroup);
    check(FIELDS_WITHOUT_EFFECT.NetworkResource, group.Networks, inGroup);
    check(FIELDS_WITHOUT_EFFECT.VolumeRequest, group.Volumes && Object.values(group.Volumes), inGroup);
    checkServices(group.Services, inGroup);
    for (const task of group.Tasks) {
      const inTask = { job, group, task };
      check(FIELDS_WITHOUT_EFFECT.Task, [task], inTask);
      check(FIELDS_WITHOUT_EFFECT.Resources, [task.Resources], inTask);
      check(FIELDS_WITHOUT_EFFECT.NetworkResource, task.Resources.Networks, inTask);
      check(FIELDS_WITHOUT_EFFECT.Template, task.Templates, inTask);
      check(FIELDS_WITHOUT_EFFECT.VolumeMount, task.VolumeMounts, inTask);
      check(FIELDS_WITHOUT_EFFECT.WorkloadIdentity, [task.Identity, ...(task.Identities ?? [])], inTask);
      checkServices(task.Services, inTask);
    }
  }
  return [...warnings];
}

/** Warns about the job-level `reschedule` block, which is only a default for groups and is not in the canonical job. */
export function inputWarnings({ Type, Reschedule }: Pick<JobInput, "Type" | "Reschedule">): string[] {
  const isIgnored = Reschedule && (Type === JobType.system || Type === JobType.sysbatch);
  return isIgnored ? [`reschedule of the job has no effect: ${EVERY_NODE}`] : [];
}

/** Warns about fields of `config` that a built-in driver does not have. The node rejects such a task when it starts. */
export function driverFieldWarnings(job: Job): string[] {
  const drivers = new Map<string, object>(Object.entries(CONFIG_FIELD_RULES));
  return tasksOf(job).flatMap(({ Name, Driver, Config }) => {
    const known = drivers.get(Driver);
    const given = Object.entries(Config ?? {}).filter(([, value]) => value !== null);
    const unknown = known ? given.map(([name]) => name).filter((name) => !Object.hasOwn(known, name)) : [];
    if (unknown.length === 0) return [];
    return [`task "${Name}" will fail: the ${Driver} driver has no field ${unknown.join(", ")} in config`];
  });
}

function nameOf({ group, task }: Location): string {
  if (task) return `task "${task.Name}"`;
  return group ? `group "${group.Name}"` : "the job";
}
