import type { TaskDirectories } from "@steppe/drivers";
import {
  type Allocation,
  type AllocNetworkStatus,
  type NetworkResource,
  type Node,
  type Task,
  type TaskGroup,
  gpuIdsOf,
} from "@steppe/structs";

import { ANY_HOST, LOOPBACK_HOST, upstreamListeners } from "./mesh.js";

/** Variables of the agent's own environment that tasks never see: they hold credentials of the agent. */
const DENIED_HOST_VARIABLES = new Set([
  "CONSUL_TOKEN",
  "CONSUL_HTTP_TOKEN",
  "NOMAD_TOKEN",
  "STEPPE_TOKEN",
  "VAULT_TOKEN",
  "NOMAD_LICENSE",
  "AWS_ACCESS_KEY_ID",
  "AWS_SECRET_ACCESS_KEY",
  "AWS_SESSION_TOKEN",
  "GOOGLE_APPLICATION_CREDENTIALS",
  "GITHUB_TOKEN",
]);

const KEEPS_ITS_LABEL = /^NOMAD_(UPSTREAM|HOST_(IP|ADDR)|ALLOC_(INTERFACE|IP|PORT|ADDR))_/;

/** A task's environment variables, and the values for `${...}` in its job. */
export class TaskEnvironment {
  readonly #build: () => Readonly<Record<string, string>>;
  readonly #attributes: ReadonlyMap<string, string>;
  #variables: Readonly<Record<string, string>> | undefined;

  /** `build` creates the variables on first use, which never happens with drivers that start no process. */
  constructor(build: () => Readonly<Record<string, string>>, attributes: ReadonlyMap<string, string>) {
    this.#build = build;
    this.#attributes = attributes;
  }

  /** The task's environment variables, including the host's if the driver passes them on. */
  get variables(): Readonly<Record<string, string>> {
    return (this.#variables ??= this.#build());
  }

  /** The variables together with the other values for `${...}`: `node.unique.name`, `attr.kernel.name`, `meta.rack`. */
  get interpolationValues(): Readonly<Record<string, string>> {
    return { ...Object.fromEntries(this.#attributes), ...this.variables };
  }

  /** Replaces every `${name}` that is known, and leaves the others as they are. */
  interpolate(text: string): string {
    if (!text.includes("${")) return text;
    return text.replace(/\$\{\s*([^{}]+?)\s*\}/g, (whole, name: string) => this.#lookUp(name) ?? whole);
  }

  /** Interpolates every string in a JSON value, including object keys, as Nomad's drivers do. */
  interpolateValue(value: unknown): unknown {
    if (typeof value === "string") return this.interpolate(value);
    if (Array.isArray(value)) return value.map((item) => this.interpolateValue(item));
    if (value === null || typeof value !== "object") return value;
    return Object.fromEntries(
      Object.entries(value).map(([key, item]) => [this.interpolate(key), this.interpolateValue(item)]),
    );
  }

  #lookUp(name: string): string | undefined {
    const quoted = /^env\["(.+)"\]$/.exec(name)?.[1];
    return this.variables[quoted ?? name] ?? this.#attributes.get(name);
  }
}

export interface EnvironmentOptions {
  allocation: Allocation;
  group: TaskGroup;
  task: Task;
  node: NodeValues;
  region: string;
  /** The allocation's address in its group's network namespace. Undefined or empty if it uses the host's network. */
  network: AllocNetworkStatus | undefined;
  directories: TaskDirectories;
  /** The task has its own file system, in which its directories have fixed paths. */
  isolated: boolean;
  /** The agent's own environment, or empty. */
  hostVariables: Readonly<Record<string, string | undefined>>;
  /** Variables that hooks add. They override all others. */
  added: Readonly<Record<string, string>>;
  /** Further values for `${...}` that hooks provide, such as `secret.NAME.KEY`. */
  attributes?: Readonly<Record<string, string>> | undefined;
}

/** What a task's environment takes from its node. */
export type NodeValues = Pick<Node, "ID" | "Name" | "Datacenter" | "NodeClass" | "NodePool" | "Attributes" | "Meta">;

/** Builds a task's environment. */
export function taskEnvironment(options: EnvironmentOptions): TaskEnvironment {
  const ofNode = nodeAttributes(options.node, options.region);
  const attributes = options.attributes ? new Map([...ofNode, ...Object.entries(options.attributes)]) : ofNode;
  return new TaskEnvironment(() => taskVariables(options, attributes), attributes);
}

function taskVariables(options: EnvironmentOptions, attributes: ReadonlyMap<string, string>): Record<string, string> {
  const { allocation, group, task, node, region, directories, hostVariables } = options;
  const meta = { ...allocation.Job.Meta, ...group.Meta, ...task.Meta };
  const own: Record<string, string> = {
    ...identityVariables(allocation, task, node, region),
    ...directoryVariables(options.isolated ? ISOLATED_DIRECTORIES : directories),
    ...resourceVariables(allocation, task),
    ...portVariables(allocation, task),
    ...(options.network && innerPortVariables(allocation, options.network)),
  };
  const plain = new TaskEnvironment(() => own, attributes);
  for (const [key, value] of Object.entries(meta)) {
    const text = plain.interpolate(value);
    own[`NOMAD_META_${key}`] = text;
    own[`NOMAD_META_${key.toUpperCase()}`] = text;
  }
  const upstreams = upstreamVariables(group, plain);
  Object.assign(own, upstreams, cleanNames(upstreams));
  const variables: Record<string, string> = {};
  for (const [key, value] of Object.entries(hostVariables)) {
    if (value !== undefined && !DENIED_HOST_VARIABLES.has(key)) variables[key] = value;
  }
  Object.assign(variables, own);
  // References in the `env` block are resolved against the environment without that block.
  const inherited = { ...variables };
  const resolver = new TaskEnvironment(() => inherited, attributes);
  const ofJob: Record<string, string> = {};
  for (const [key, value] of Object.entries(task.Env ?? {}))
    ofJob[resolver.interpolate(key)] = resolver.interpolate(value);
  Object.assign(ofJob, options.added);
  // These also exist under their names as written, because Nomad does not change them.
  const asWritten = [...Object.entries(own).filter(([name]) => KEEPS_ITS_LABEL.test(name)), ...Object.entries(ofJob)];
  return {
    ...Object.fromEntries(asWritten.filter(([name]) => /^[^=\0]+$/.test(name))),
    ...cleanNames({ ...variables, ...ofJob }),
    ...gpuVariables(allocation, task),
  };
}

/**
 * These select the task's cards, so neither the job nor a template can change them. NVIDIA's container runtime reads
 * the first. Outside a container, CUDA's library reads the second.
 */
function gpuVariables({ AllocatedResources }: Allocation, { Name, Driver }: Task): Record<string, string> {
  const ids = gpuIdsOf(AllocatedResources.Tasks?.[Name]).join(",");
  if (ids === "") return {};
  const isContainer = Driver === "docker" || Driver === "podman";
  return { NVIDIA_VISIBLE_DEVICES: ids, ...(!isContainer && { CUDA_VISIBLE_DEVICES: ids }) };
}

/** NOMAD_UPSTREAM_{ADDR,IP,PORT}_name: where the group's sidecars listen for calls to other services. */
function upstreamVariables({ Services }: TaskGroup, environment: TaskEnvironment): Record<string, string> {
  const variables: Record<string, string> = {};
  for (const own of Services ?? [])
    for (const { service, listen } of upstreamListeners(own, (text) => environment.interpolate(text))) {
      const [name, host] = [service.replace(/[^\w.-]/g, "_"), listen.host === ANY_HOST ? LOOPBACK_HOST : listen.host];
      variables[`NOMAD_UPSTREAM_ADDR_${name}`] = joinHostPort(host, listen.port);
      variables[`NOMAD_UPSTREAM_IP_${name}`] = host;
      variables[`NOMAD_UPSTREAM_PORT_${name}`] = String(listen.port);
    }
  return variables;
}

/**
 * Replaces characters other than letters, digits, underscores and dots with underscores. Dots are kept because some
 * programs read variables such as `discovery.type`.
 */
function cleanNames(variables: Record<string, string>): Record<string, string> {
  const clean: Record<string, string> = {};
  for (const [name, value] of Object.entries(variables)) {
    clean[name.replace(/[^A-Za-z0-9_.]/g, "_").replace(/^(?=[0-9])/, "_")] = value;
  }
  return clean;
}

/** A cache by row. Rows are immutable and an agent has one region, so an entry never becomes stale. */
const attributesOfNodes = new WeakMap<NodeValues, ReadonlyMap<string, string>>();

/** `${node.*}`, `${attr.*}` and `${meta.*}`. */
function nodeAttributes(node: NodeValues, region: string): ReadonlyMap<string, string> {
  const known = attributesOfNodes.get(node);
  if (known) return known;
  const values = new Map<string, string>([
    ["node.unique.id", node.ID],
    ["node.unique.name", node.Name],
    ["node.datacenter", node.Datacenter],
    ["node.region", region],
    ["node.class", node.NodeClass],
    ["node.pool", node.NodePool],
  ]);
  for (const [key, value] of Object.entries(node.Attributes)) values.set(`attr.${key}`, value);
  for (const [key, value] of Object.entries(node.Meta)) values.set(`meta.${key}`, value);
  attributesOfNodes.set(node, values);
  return values;
}

function identityVariables(
  allocation: Allocation,
  task: Task,
  node: NodeValues,
  region: string,
): Record<string, string> {
  const { Job: job } = allocation;
  return {
    NOMAD_ALLOC_ID: allocation.ID,
    NOMAD_SHORT_ALLOC_ID: allocation.ID.slice(0, 8),
    NOMAD_ALLOC_NAME: allocation.Name,
    NOMAD_ALLOC_INDEX: /\[(\d+)\]$/.exec(allocation.Name)?.[1] ?? "0",
    NOMAD_GROUP_NAME: allocation.TaskGroup,
    NOMAD_TASK_NAME: task.Name,
    NOMAD_JOB_ID: allocation.JobID,
    NOMAD_JOB_NAME: job.Name,
    ...(job.ParentID !== "" && { NOMAD_JOB_PARENT_ID: job.ParentID }),
    NOMAD_NAMESPACE: allocation.Namespace,
    NOMAD_DC: node.Datacenter,
    NOMAD_REGION: region,
  };
}

/** The paths of the directories inside an isolated task. */
const ISOLATED_DIRECTORIES = { shared: "/alloc", local: "/local", secrets: "/secrets" };

function directoryVariables(directories: Omit<TaskDirectories, "task" | "tmp">): Record<string, string> {
  return {
    NOMAD_ALLOC_DIR: directories.shared,
    NOMAD_TASK_DIR: directories.local,
    NOMAD_SECRETS_DIR: directories.secrets,
  };
}

function resourceVariables(allocation: Allocation, task: Task): Record<string, string> {
  const resources = allocation.AllocatedResources.Tasks?.[task.Name];
  if (!resources) return {};
  const { MemoryMB: memoryMB, MemoryMaxMB: memoryMaxMB } = resources.Memory;
  const cores = resources.Cpu.ReservedCores ?? [];
  return {
    NOMAD_CPU_LIMIT: String(resources.Cpu.CpuShares),
    ...(cores.length > 0 && { NOMAD_CPU_CORES: cores.join(",") }),
    NOMAD_MEMORY_LIMIT: String(memoryMB),
    ...(memoryMaxMB > 0 && { NOMAD_MEMORY_MAX_LIMIT: String(memoryMaxMB) }),
    ...gpuVariables(allocation, task),
    ...Object.fromEntries(
      Object.entries(resources.CustomIDs ?? {}).map(([name, ids]) => [
        `NOMAD_RESOURCE_${name.replace(/\W/g, "_")}`,
        (ids ?? []).join(","),
      ]),
    ),
  };
}

/** NOMAD_ALLOC_{INTERFACE,IP,ADDR}_label: the group's ports inside its network namespace. */
function innerPortVariables(
  allocation: Allocation,
  { InterfaceName: name, Address: ip }: AllocNetworkStatus,
): Record<string, string> {
  const variables: Record<string, string> = {};
  if (ip === "") return variables;
  for (const { Label: label, Value: hostPort, To: to = 0 } of allocation.AllocatedResources.Shared.Ports ?? []) {
    const port = to > 0 ? to : hostPort;
    variables[`NOMAD_ALLOC_INTERFACE_${label}`] = name;
    variables[`NOMAD_ALLOC_IP_${label}`] = ip;
    variables[`NOMAD_ALLOC_ADDR_${label}`] = joinHostPort(ip, port);
  }
  return variables;
}

/** NOMAD_{IP,PORT,ADDR}_label for the group's ports, and with the task's name before the label for ports of tasks. */
function portVariables(allocation: Allocation, task: Task): Record<string, string> {
  const variables: Record<string, string> = {};
  const add = (label: string, ip: string, hostPort: number, to: number | undefined): void => {
    variables[`NOMAD_IP_${label}`] = ip;
    // NOMAD_PORT is the port to listen on. The other variables give the host's address, for clients outside.
    variables[`NOMAD_PORT_${label}`] = String(to !== undefined && to > 0 ? to : hostPort);
    variables[`NOMAD_ADDR_${label}`] = joinHostPort(ip, hostPort);
    variables[`NOMAD_HOST_IP_${label}`] = ip;
    variables[`NOMAD_HOST_PORT_${label}`] = String(hostPort);
    variables[`NOMAD_HOST_ADDR_${label}`] = joinHostPort(ip, hostPort);
  };
  const { Tasks: tasks, Shared: shared } = allocation.AllocatedResources;
  for (const [name, resources] of Object.entries(tasks ?? {})) {
    for (const network of resources.Networks ?? []) {
      for (const port of networkPorts(network)) {
        add(`${name}_${port.Label}`, network.IP ?? "", port.Value ?? 0, port.To);
        if (name !== task.Name) continue;
        add(port.Label, network.IP ?? "", port.Value ?? 0, port.To);
        if (network.IP) variables[`NOMAD_${network.IP.includes(":") ? "IPv6" : "IPv4"}_${port.Label}`] = network.IP;
      }
    }
  }
  for (const port of shared.Ports ?? []) add(port.Label, port.HostIP, port.Value, port.To);
  for (const { Label, Count, Value, To = 0 } of shared.Ports ?? []) {
    variables[`NOMAD_ALLOC_PORT_${Label}`] = String(To > 0 ? To : Value);
    if (Count) variables[`NOMAD_PORT_COUNT_${Label}`] = String(Count);
  }
  return variables;
}

function joinHostPort(host: string, port: number): string {
  return host.includes(":") ? `[${host}]:${port}` : `${host}:${port}`;
}

export function networkPorts(network: NetworkResource): NonNullable<NetworkResource["DynamicPorts"]> {
  return [...(network.ReservedPorts ?? []), ...(network.DynamicPorts ?? [])];
}
