import { hostname } from "node:os";

import { withPort } from "@steppe/api";
import { type ControllerSettings, controllerSettings } from "@steppe/controller";
import { defineErrors } from "@steppe/shared";

import type { AuditSettings } from "@steppe/pipeline";
import type { IntroductionSettings } from "@steppe/server-context";
import type { CompactionLimits, TlsSettings } from "@steppe/peers";

import { renderAddresses } from "./address-templates.js";
import { type AddressLimits, advertisableAddresses } from "./default-address.js";
import { type LimitsConfiguration, resolveAudit, resolveLimits, resolveTls } from "./security.js";
import { canFindServers, clientSources, type Discovery, serverSources } from "./server-sources.js";
import { type ConfigurationFile, SETTINGS, type Settings } from "./settings.js";

const errors = defineErrors({
  noRole: {
    message:
      'The agent is neither server nor client: set "server": {"enabled": true} or "client": {"enabled": true}, or use -dev',
  },
  noDataDirectory: { message: 'Set "data_dir" to the directory where the agent keeps its state (or use -dev)' },
  noServers: {
    message:
      'A client needs servers to talk to: set "client": {"servers": ["HOST:4646"]}, or consul.address to find them there',
  },
  noAddress: {
    message:
      'The address to advertise is unknown: "bind_addr" is {host}, and this machine has no address besides those of loopback and container bridges, so set "advertise"',
  },
});

/** When a log file is rotated, and how many archives are kept. */
export interface LogRotation {
  /** Infinity for no limit. */
  readonly bytesMax: number;
  readonly ageMaxMs: number;
  /** 0 keeps all, a negative number none. */
  readonly archivesMax: number;
}

/**
 * The resolved configuration: the effective settings, and the values derived from several of them or from the machine.
 */
export interface Configuration {
  readonly devMode: boolean;
  readonly name: string;
  readonly region: string;
  readonly datacenter: string;
  readonly dataDir: string;
  readonly logLevel: string;
  readonly logJson: boolean;
  readonly logFile: string | undefined;
  readonly logRotation: LogRotation;
  readonly bind: Readonly<Record<Listener, { host: string; port: number }>>;
  readonly advertise: Readonly<Record<Listener, string>>;
  /** The listeners whose host in `advertise` is only a default. The agent chooses their hosts when it starts. */
  readonly automaticAddress: (AddressLimits & { readonly listeners: readonly Listener[] }) | undefined;
  readonly leaveOnInterrupt: boolean;
  readonly leaveOnTerminate: boolean;
  readonly enableDebug: boolean;
  readonly server: ServerConfiguration | undefined;
  readonly client: ClientConfiguration | undefined;
  /** The listener and settings of the Consul-compatible API. Undefined if it is disabled. */
  readonly consulApi: (ApiListener & ConsulSettings) | undefined;
  /** The listener and settings of the Controller API. Undefined if it is disabled. */
  readonly controllerApi: (ApiListener & { readonly settings: ControllerSettings }) | undefined;
  readonly limits: LimitsConfiguration;
  /** Undefined if TLS is off. */
  readonly tls: TlsSettings | undefined;
  /** Undefined if the audit log is off. */
  readonly audit: AuditSettings | undefined;
  readonly settings: Settings;
  /** The configuration as it was written, with address templates rendered, for `/v1/agent/self`. */
  readonly file: ConfigurationFile;
}

/** The listener of the Consul API, its DNS interface, or the Controller API. */
export interface ApiListener {
  readonly host: string;
  readonly port: number;
  /** True if the operator did not enable it explicitly. The agent then starts without it if the port is in use. */
  readonly optional: boolean;
}

/** The settings of the Consul-compatible API. */
export interface ConsulSettings {
  /** Checks that are registered over HTTP may run programs. */
  readonly scriptChecks: boolean;
  /** Whether to return WAN addresses for nodes and services of other regions. */
  readonly translateWanAddresses: boolean;
  /** The token for requests that have none, or "". */
  readonly defaultToken: string;
  /** How long to delay syncing a check whose output has changed but whose status has not. */
  readonly checkUpdateIntervalMs: number;
  readonly dns: DnsConfiguration | undefined;
}

/** The listener and settings of the DNS interface. */
export interface DnsConfiguration extends ApiListener {
  /** The token for lookups, or "" for the default token. */
  readonly token: string;
  readonly domain: string;
  readonly nodeTtlMs: number;
  readonly serviceTtlMs: Readonly<Record<string, number>>;
  readonly onlyPassing: boolean;
  /** `host:port` of the name servers for other domains. */
  readonly recursors: readonly string[];
  readonly recursorTimeoutMs: number;
}

export type Listener = "http" | "rpc" | "serf";

export interface ServerConfiguration {
  readonly bootstrapExpect: number;
  readonly retryJoin: readonly string[];
  readonly discovery: Discovery;
  readonly retryIntervalMs: number;
  /** When the Raft log is compacted, and how many entries are kept. */
  readonly compaction: Partial<CompactionLimits>;
  readonly introduction: IntroductionSettings;
}

export interface ClientConfiguration {
  /** The servers' `host:port`, with their HTTP or RPC port. May be empty if this process is also a server. */
  readonly servers: readonly string[];
  readonly discovery: Discovery;
  readonly nodeClass: string;
  readonly nodePool: string;
  /** The drivers' `plugin` blocks by name. */
  readonly plugin: Record<string, { config: Record<string, unknown> }>;
  readonly meta: Readonly<Record<string, string>>;
  readonly options: Readonly<Record<string, string>>;
  readonly file: NonNullable<ConfigurationFile["client"]>;
}

export const DEFAULT_HTTP_PORT = SETTINGS.settle({}).ports.http;

/** Applies the defaults. `mode.dataDir` is the data directory of a development agent. */
export function resolveConfiguration(
  written: ConfigurationFile,
  mode: { dev: boolean; dataDir?: string },
): Configuration {
  const file = renderAddresses(written);
  const settings = SETTINGS.settle(file);
  const isServer = mode.dev || settings.server.enabled === true;
  const isClient = settings.client.enabled ?? mode.dev;
  if (!isServer && !isClient) throw errors.noRole();
  const dataDir = settings.data_dir ?? mode.dataDir;
  if (dataDir === undefined) throw errors.noDataDirectory();
  if (isClient && !isServer && !canFindServers(clientSources(file))) throw errors.noServers();
  const bindHost = settings.bind_addr ?? (mode.dev ? "127.0.0.1" : "0.0.0.0");
  const bind = forEachListener((listener) => ({
    host: settings.addresses[listener] ?? bindHost,
    port: settings.ports[listener],
  }));
  return {
    devMode: mode.dev,
    name: settings.name ?? hostname(),
    region: settings.region,
    datacenter: settings.datacenter,
    dataDir,
    logLevel: settings.log_level.toUpperCase(),
    logJson: settings.log_json,
    // As in Nomad, a path that ends with a slash is a directory for `nomad.log`.
    logFile: settings.log_file?.replace(/\/$/, "/nomad.log"),
    logRotation: {
      bytesMax: settings.log_rotate_bytes || Infinity,
      ageMaxMs: settings.log_rotate_duration,
      archivesMax: settings.log_rotate_max_files,
    },
    bind,
    ...resolveAdvertise(settings, bind),
    leaveOnInterrupt: settings.leave_on_interrupt,
    leaveOnTerminate: settings.leave_on_terminate,
    enableDebug: settings.enable_debug ?? mode.dev,
    server: isServer ? resolveServer(settings, file, mode.dev) : undefined,
    client: isClient ? resolveClient(settings, file, mode.dev) : undefined,
    consulApi: resolveConsulApi(settings, mode.dev, bindHost),
    controllerApi: isServer ? resolveControllerApi(settings, file, mode.dev, bindHost) : undefined,
    limits: resolveLimits(settings),
    tls: resolveTls(settings, file),
    audit: resolveAudit(settings, dataDir),
    settings,
    file,
  };
}

/**
 * An optional API is off by default, and on in development mode. It listens on loopback unless it or the agent has a
 * specific address: binding the Nomad API to all interfaces should not expose the other APIs too.
 */
function resolveApi(
  api: { readonly enabled: boolean | undefined; readonly address: string | undefined; readonly port: number },
  dev: boolean,
  bindHost: string,
): ApiListener | undefined {
  if (!(api.enabled ?? dev)) return undefined;
  return {
    host: api.address ?? (dev || EVERY_ADDRESS.has(bindHost) ? "127.0.0.1" : bindHost),
    port: api.port,
    optional: api.enabled !== true,
  };
}

function resolveConsulApi({ consul_api: api }: Settings, dev: boolean, bindHost: string): Configuration["consulApi"] {
  const listener = resolveApi(api, dev, bindHost);
  if (listener === undefined) return undefined;
  // DNS is enabled together with the API and on its address, unless configured otherwise.
  const dnsListener = resolveApi(api.dns, true, bindHost);
  const { domain, node_ttl: nodeTtlMs, service_ttl: serviceTtlMs, only_passing: onlyPassing } = api.dns;
  return {
    ...listener,
    scriptChecks: api.enable_script_checks,
    translateWanAddresses: api.translate_wan_addrs,
    defaultToken: api.acl_token,
    checkUpdateIntervalMs: api.check_update_interval,
    dns: dnsListener && {
      ...dnsListener,
      host: api.dns.address ?? listener.host,
      token: api.dns.acl_token,
      domain,
      nodeTtlMs,
      serviceTtlMs,
      onlyPassing,
      recursors: api.dns.recursors.map((address) => withPort(address, 53)),
      recursorTimeoutMs: api.dns.recursor_timeout,
    },
  };
}

function resolveControllerApi(
  { controller_api: api }: Settings,
  file: ConfigurationFile,
  dev: boolean,
  bindHost: string,
): Configuration["controllerApi"] {
  const listener = resolveApi(api, dev, bindHost);
  return listener && { ...listener, settings: controllerSettings(file.controller_api) };
}

/** The wildcard addresses, which bind to all interfaces. */
export const EVERY_ADDRESS: ReadonlySet<string> = new Set(["0.0.0.0", "::", ""]);

function forEachListener<T>(make: (listener: Listener) => T): Record<Listener, T> {
  return { http: make("http"), rpc: make("rpc"), serf: make("serf") };
}

function resolveAdvertise(
  { advertise: given, client }: Settings,
  bind: Configuration["bind"],
): Pick<Configuration, "advertise" | "automaticAddress"> {
  const listeners = (Object.keys(bind) as Listener[]).filter(
    (listener) => given[listener] === undefined && EVERY_ADDRESS.has(bind[listener].host),
  );
  const allowsIPv6 = listeners.every((listener) => bind[listener].host === "::");
  const automaticAddress =
    listeners.length === 0 ? undefined : { listeners, allowsIPv6, ownBridge: client.bridge_network_name };
  const byDefault = automaticAddress && advertisableAddresses(automaticAddress)[0]?.address;
  const advertise = forEachListener((listener) => {
    const { host, port } = bind[listener];
    const address = listeners.includes(listener) ? byDefault : (given[listener] ?? host);
    if (address === undefined) throw errors.noAddress({ host });
    return withPort(address, port);
  });
  return { advertise, automaticAddress };
}

function resolveServer({ server, ports, acl }: Settings, file: ConfigurationFile, dev: boolean): ServerConfiguration {
  const { server_join: join, client_introduction: introduction, raft_trailing_logs: keepEntries } = server;
  const { addresses, ...discovery } = serverSources(file);
  const intervalMs = server.raft_snapshot_interval;
  return {
    bootstrapExpect: dev ? 1 : server.bootstrap_expect,
    retryJoin: addresses.map((address) => withPort(address, ports.serf)),
    discovery,
    retryIntervalMs: join.retry_interval ?? server.retry_interval ?? 30_000,
    compaction: {
      keepEntries,
      entries: keepEntries + server.raft_snapshot_threshold,
      ...(intervalMs === undefined ? {} : { intervalMs }),
    },
    introduction: {
      // With ACLs on, new nodes must authenticate too.
      enforcement: introduction.enforcement ?? (acl.enabled ? "certificate" : "none"),
      defaultTTLMs: introduction.default_identity_ttl,
      maxTTLMs: introduction.max_identity_ttl,
    },
  };
}

function resolveClient(settings: Settings, file: ConfigurationFile, dev: boolean): ClientConfiguration {
  const { node_class: nodeClass, node_pool: nodePool, meta, options } = settings.client;
  const { addresses, ...discovery } = clientSources(file);
  return {
    // Drop any scheme: `tls.http` decides whether HTTPS is used.
    servers: addresses.map((address) => withPort(address.replace(/^https?:\/\/|\/$/g, ""), DEFAULT_HTTP_PORT)),
    discovery,
    nodeClass,
    nodePool,
    meta,
    options: { ...(dev ? DEV_OPTIONS : {}), ...driverOptions(file.plugin), ...options },
    plugin: pluginBlocks(file.plugin),
    file: file.client ?? {},
  };
}

/** As in Nomad, a development agent enables all drivers. */
const DEV_OPTIONS = { "driver.raw_exec.enable": "true", "driver.mock_driver.enable": "true" };

/** Converts Nomad's `"plugin": [{"raw_exec": [{"config": [{"enabled": true}]}]}]` to client options. */
function driverOptions(plugin: unknown): Record<string, string> {
  const options: Record<string, string> = {};
  for (const entry of blocks(plugin)) {
    for (const [driver, body] of Object.entries(entry)) {
      for (const config of blocks(body).flatMap((part) => blocks(part["config"]))) {
        // As in Nomad, configuring raw_exec does not enable it, because its tasks run with the agent's privileges.
        if (driver === "raw_exec" && config["enabled"] === undefined) continue;
        options[`driver.${driver}.enable`] =
          config["enabled"] === false || config["enabled"] === "false" ? "false" : "true";
      }
    }
  }
  return options;
}

/** The drivers' settings by driver name, from either of HCL's JSON forms. */
export function pluginBlocks(plugin: unknown): Record<string, { config: Record<string, unknown> }> {
  const named = blocks(plugin).flatMap((entry) => Object.entries(entry));
  const settings: Record<string, { config: Record<string, unknown> }> = {};
  for (const [driver, body] of named) {
    const configs = blocks(body).flatMap((part) => blocks(part["config"]));
    settings[driver] = { config: Object.assign({}, settings[driver]?.config, ...configs) as Record<string, unknown> };
  }
  return settings;
}

/** Accepts one block or a list of blocks, the two forms in HCL's JSON. */
function blocks(value: unknown): Record<string, unknown>[] {
  const list: unknown[] = Array.isArray(value) ? value : [value];
  return list.filter((item): item is Record<string, unknown> => typeof item === "object" && item !== null);
}
