import { hostname, networkInterfaces } from "node:os";

import { withPort } from "@steppe/api";
import { type ControllerSettings, controllerSettings } from "@steppe/controller";
import { defineErrors } from "@steppe/shared";

import type { AuditSettings } from "@steppe/pipeline";
import type { IntroductionSettings } from "@steppe/server-context";
import type { CompactionLimits, TlsSettings } from "@steppe/peers";

import { renderAddresses } from "./address-templates.js";
import { type LimitsConfiguration, resolveAudit, resolveLimits, resolveTls } from "./security.js";
import { type ConfigurationFile, SETTINGS, type Settings } from "./settings.js";

const errors = defineErrors({
  noRole: {
    message:
      'The agent is neither server nor client: set "server": {"enabled": true} or "client": {"enabled": true}, or use -dev',
  },
  noDataDirectory: { message: 'Set "data_dir" to the directory where the agent keeps its state (or use -dev)' },
  noServers: { message: 'A client needs servers to talk to: set "client": {"servers": ["HOST:4646"]}' },
  noAddress: { message: 'The address to advertise is unknown: "bind_addr" is {host}, so set "advertise"' },
});

/** When a log file makes room for the next one, and how many such archives stay. */
export interface LogRotation {
  /** Infinity where it may grow for ever. */
  readonly bytesMax: number;
  readonly ageMaxMs: number;
  /** 0 keeps all, a negative number none. */
  readonly archivesMax: number;
}

/** What the rest of the agent reads: the settings in force, and what follows from several of them, or from the machine. */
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
  readonly leaveOnInterrupt: boolean;
  readonly leaveOnTerminate: boolean;
  readonly enableDebug: boolean;
  readonly server: ServerConfiguration | undefined;
  readonly client: ClientConfiguration | undefined;
  /** Where the Consul-compatible API listens; undefined where it does not. */
  readonly consulApi: (ApiListener & ConsulSettings) | undefined;
  /** The same of the Controller API, with its timing rules. */
  readonly controllerApi: (ApiListener & { readonly settings: ControllerSettings }) | undefined;
  readonly limits: LimitsConfiguration;
  /** Undefined where nothing is encrypted. */
  readonly tls: TlsSettings | undefined;
  /** Undefined where nothing is written down. */
  readonly audit: AuditSettings | undefined;
  readonly settings: Settings;
  /** The file as it was read, with addresses in the place of templates, for `/v1/agent/self`. */
  readonly file: ConfigurationFile;
}

/** The listener of another API than the main one. */
export interface ApiListener {
  readonly host: string;
  readonly port: number;
  /** Nobody asked for it: where its port is taken, the agent does without. */
  readonly optional: boolean;
}

/** How the Consul-compatible API works. */
export interface ConsulSettings {
  /** Checks that are registered over HTTP may run programs. */
  readonly scriptChecks: boolean;
  /** Nodes of other regions are shown with the addresses that they have for others. */
  readonly translateWanAddresses: boolean;
  /** What requests without a token may do is what this one may; "" for none. */
  readonly defaultToken: string;
  /** How long a check's output may be new before the catalog is told of it alone. */
  readonly checkUpdateIntervalMs: number;
  readonly dns: DnsConfiguration | undefined;
}

/** Where names of the catalog are resolved, and how. */
export interface DnsConfiguration extends ApiListener {
  readonly domain: string;
  readonly nodeTtlMs: number;
  readonly serviceTtlMs: Readonly<Record<string, number>>;
  readonly onlyPassing: boolean;
}

export type Listener = "http" | "rpc" | "serf";

export interface ServerConfiguration {
  readonly bootstrapExpect: number;
  readonly retryJoin: readonly string[];
  readonly retryIntervalMs: number;
  /** When the Raft log is cut, and what stays of it. */
  readonly compaction: Partial<CompactionLimits>;
  readonly introduction: IntroductionSettings;
}

export interface ClientConfiguration {
  /** `host:port` of servers; HTTP and RPC ports are both understood. Empty where the same process is a server. */
  readonly servers: readonly string[];
  readonly nodeClass: string;
  readonly nodePool: string;
  /** The drivers' `plugin` blocks by name. */
  readonly plugin: Record<string, { config: Record<string, unknown> }>;
  readonly meta: Readonly<Record<string, string>>;
  readonly options: Readonly<Record<string, string>>;
  readonly file: NonNullable<ConfigurationFile["client"]>;
}

const DEFAULTS = SETTINGS.settle({});

/** Fills in the defaults; `dataDir` is where a development agent keeps its state. */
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
  if (isClient && !isServer && clientServers(settings).length === 0) throw errors.noServers();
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
    // A directory alone is enough, as in Nomad.
    logFile: settings.log_file?.replace(/\/$/, "/nomad.log"),
    logRotation: {
      bytesMax: settings.log_rotate_bytes || Infinity,
      ageMaxMs: settings.log_rotate_duration,
      archivesMax: settings.log_rotate_max_files,
    },
    bind,
    advertise: forEachListener((listener) => advertised(settings, listener, bind[listener])),
    leaveOnInterrupt: settings.leave_on_interrupt,
    leaveOnTerminate: settings.leave_on_terminate,
    enableDebug: settings.enable_debug ?? mode.dev,
    server: isServer ? resolveServer(settings, mode.dev) : undefined,
    client: isClient ? resolveClient(settings, file, mode.dev) : undefined,
    consulApi: resolveConsulApi(settings, mode.dev, bindHost),
    controllerApi: isServer ? resolveControllerApi(settings, file, mode.dev, bindHost) : undefined,
    limits: resolveLimits(settings),
    tls: resolveTls(settings),
    audit: resolveAudit(settings, dataDir),
    settings,
    file,
  };
}

/**
 * Off unless switched on; a development agent has it unless it is switched off. It listens for this machine only, unless it is told an address or
 * the whole agent has one: who opens the main API to all networks has not asked for the others there.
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
  // Names are served wherever the API is, unless somebody says otherwise.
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
      domain,
      nodeTtlMs,
      serviceTtlMs,
      onlyPassing,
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

/** Addresses that stand for all of the machine's. */
export const EVERY_ADDRESS: ReadonlySet<string> = new Set(["0.0.0.0", "::", ""]);

function forEachListener<T>(make: (listener: Listener) => T): Record<Listener, T> {
  return { http: make("http"), rpc: make("rpc"), serf: make("serf") };
}

function advertised(settings: Settings, listener: Listener, bind: { host: string; port: number }): string {
  const given = settings.advertise[listener];
  if (given !== undefined) return withPort(given, bind.port);
  const host = EVERY_ADDRESS.has(bind.host) ? firstAddress() : bind.host;
  if (host === undefined) throw errors.noAddress({ host: bind.host });
  return withPort(host, bind.port);
}

/** The first address of this machine that others can reach; names of interfaces in order, so that restarts agree. */
function firstAddress(): string | undefined {
  const interfaces = networkInterfaces();
  for (const name of Object.keys(interfaces).sort()) {
    const found = interfaces[name]?.find((address) => address.family === "IPv4" && !address.internal);
    if (found) return found.address;
  }
  return undefined;
}

function resolveServer({ server, ports, acl }: Settings, dev: boolean): ServerConfiguration {
  const { server_join: join, client_introduction: introduction, raft_trailing_logs: keepEntries } = server;
  const retryJoin = [join.retry_join, join.start_join, server.retry_join, server.start_join].flat();
  const intervalMs = server.raft_snapshot_interval;
  return {
    bootstrapExpect: dev ? 1 : server.bootstrap_expect,
    retryJoin: retryJoin.map((address) => withPort(address, ports.serf)),
    retryIntervalMs: join.retry_interval ?? server.retry_interval ?? 30_000,
    compaction: {
      keepEntries,
      entries: keepEntries + server.raft_snapshot_threshold,
      ...(intervalMs === undefined ? {} : { intervalMs }),
    },
    introduction: {
      // Where people need tokens, machines prove who they are.
      enforcement: introduction.enforcement ?? (acl.enabled ? "certificate" : "none"),
      defaultTTLMs: introduction.default_identity_ttl,
      maxTTLMs: introduction.max_identity_ttl,
    },
  };
}

function clientServers({ client }: Settings): string[] {
  const servers = [client.servers, client.server_join.retry_join, client.server_join.start_join].flat();
  // Whether they speak HTTPS, `tls.http` says.
  return servers.map((address) => withPort(address.replace(/^https?:\/\/|\/$/g, ""), DEFAULTS.ports.http));
}

function resolveClient(settings: Settings, file: ConfigurationFile, dev: boolean): ClientConfiguration {
  const { node_class: nodeClass, node_pool: nodePool, meta, options } = settings.client;
  return {
    servers: clientServers(settings),
    nodeClass,
    nodePool,
    meta,
    options: { ...(dev ? DEV_OPTIONS : {}), ...driverOptions(file.plugin), ...options },
    plugin: pluginBlocks(file.plugin),
    file: file.client ?? {},
  };
}

/** A development agent runs anything, as Nomad's does. */
const DEV_OPTIONS = { "driver.raw_exec.enable": "true", "driver.mock_driver.enable": "true" };

/** `"plugin": [{"raw_exec": [{"config": [{"enabled": true}]}]}]`, Nomad's way to switch drivers on, as client options. */
function driverOptions(plugin: unknown): Record<string, string> {
  const options: Record<string, string> = {};
  for (const entry of blocks(plugin)) {
    for (const [driver, body] of Object.entries(entry)) {
      for (const config of blocks(body).flatMap((part) => blocks(part["config"]))) {
        // As in Nomad, configuring raw_exec does not switch it on: its tasks have the agent's rights.
        if (driver === "raw_exec" && config["enabled"] === undefined) continue;
        options[`driver.${driver}.enable`] =
          config["enabled"] === false || config["enabled"] === "false" ? "false" : "true";
      }
    }
  }
  return options;
}

/** The drivers' settings by the drivers' names, whichever way they were written. */
export function pluginBlocks(plugin: unknown): Record<string, { config: Record<string, unknown> }> {
  const named = blocks(plugin).flatMap((entry) => Object.entries(entry));
  const settings: Record<string, { config: Record<string, unknown> }> = {};
  for (const [driver, body] of named) {
    const configs = blocks(body).flatMap((part) => blocks(part["config"]));
    settings[driver] = { config: Object.assign({}, settings[driver]?.config, ...configs) as Record<string, unknown> };
  }
  return settings;
}

/** A block, or a list of blocks, as HCL's two ways of writing JSON have it. */
function blocks(value: unknown): Record<string, unknown>[] {
  const list: unknown[] = Array.isArray(value) ? value : [value];
  return list.filter((item): item is Record<string, unknown> => typeof item === "object" && item !== null);
}
