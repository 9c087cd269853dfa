// What servers and node agents both derive from the `connect` blocks of a group.
import type { SidecarProxy, Upstream } from "../objects/jobs/mesh.js";
import type { Service } from "../objects/jobs/service.js";
import type { TaskGroup } from "../objects/jobs/task-group.js";
import type { Task } from "../objects/jobs/task.js";
import type { Port } from "../objects/network.js";

/** The driver of the tasks that registration adds for sidecars and gateways. */
export const MESH_DRIVER = "mesh_proxy";

/** Whether the task is the proxy beside a service. A gateway is a main task. */
export const isMeshSidecar = ({ Driver, Lifecycle }: Task): boolean => Driver === MESH_DRIVER && Lifecycle !== null;

/** Whether the service has a task that runs a proxy. */
export const hasProxyTask = ({ Connect }: Service): boolean => Boolean(Connect?.SidecarService ?? Connect?.Gateway);

/** The `Kind` of the task that runs the service's proxy, or that is the service itself if it is native. */
export function connectKind({ Name, Connect }: Service): string | undefined {
  if (Connect?.SidecarService) return `connect-proxy:${Name}`;
  if (Connect?.Gateway) return `connect-ingress:${Name}`;
  return Connect?.Native ? `connect-native:${Name}` : undefined;
}

export function connectTaskOf({ Tasks }: TaskGroup, service: Service): Task | undefined {
  const kind = connectKind(service);
  return kind === undefined ? undefined : Tasks.find(({ Kind }) => Kind === kind);
}

/** Nomad's default images. A job that names one of them has no proxy of its own choice. */
export const isDefaultProxyImage = (image: unknown): boolean =>
  image === "${meta.connect.sidecar_image}" || image === "${meta.connect.gateway_image}";

/** The label of the port on which a sidecar accepts other services. */
export const sidecarPortLabel = ({ Name, Connect }: Service): string =>
  Connect?.SidecarService?.Port || `connect-proxy-${Name}`;

export const sidecarProxyOf = ({ Connect }: Service): SidecarProxy | undefined =>
  Connect?.SidecarService?.Proxy ?? undefined;

/** The upstreams that have a listener. */
export const listeningUpstreams = (service: Service): Upstream[] =>
  (sidecarProxyOf(service)?.Upstreams ?? []).filter(({ LocalBindPort }) => LocalBindPort > 0);

export const groupPorts = ({ Networks }: TaskGroup): Port[] =>
  (Networks ?? []).flatMap((network) => [...(network.ReservedPorts ?? []), ...(network.DynamicPorts ?? [])]);

/** The keys of free-form `config` blocks that have an effect. */
export const METRICS_ADDRESS_KEY = "envoy_prometheus_bind_addr";
export const CONNECT_TIMEOUT_KEY = "connect_timeout_ms";

/** Splits `IP:PORT`, where an IPv6 address is in brackets. Undefined for anything else. */
export function parseBindAddress(text: string): { host: string; port: number } | undefined {
  const [, bracketed, plain, digits] = /^(?:\[(.+)\]|([^:]*)):(\d{1,5})$/.exec(text) ?? [];
  const [host, port] = [bracketed ?? (plain || "0.0.0.0"), Number(digits)];
  return looksLikeIp(host) && isPortNumber(port) ? { host, port } : undefined;
}

/** Tells addresses from host names. The node checks them exactly. */
export const looksLikeIp = (text: string): boolean => /^(\d{1,3}(\.\d{1,3}){3}|[\da-f.]*:[\da-f:.]+)$/i.test(text);

export const isPortNumber = (port: number): boolean => port >= 1 && port <= 65535;
