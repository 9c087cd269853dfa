import { SERVER_SETTINGS } from "@steppe/server-context";
import { CLIENT, CONSUL, VAULT_SETTINGS } from "@steppe/client";
import { CONTROLLER_API } from "@steppe/controller";
import {
  anything,
  block,
  choice,
  decimal,
  duration,
  integer,
  named,
  port,
  text,
  texts,
  textMap,
  toggle,
  unused,
} from "@steppe/structs/setting";

import { CONSUL_API } from "./consul-settings.js";

const NAME = { maxLength: 128, pattern: "^[a-zA-Z0-9_.-]+$" };
const JOURNAL = "a systemd unit's standard output is in the journal, and log_file writes a file";
const METRICS = "/v1/metrics has all metrics, with format=prometheus for scrapers, which may filter and relabel them";
const NO_CACHE = "every request's token is looked up";
const NO_PHONE_HOME = "an agent tells its makers nothing, and asks them nothing";
const ON_DEMAND = "metrics are made when somebody asks for them";

const addresses = (what: string, otherwise: string) => {
  const address = (listener: string) => text(undefined, `${what} ${listener}`, { addresses: true, otherwise });
  return block({
    http: address("the HTTP API"),
    rpc: address("requests between servers"),
    serf: address("gossip between servers"),
  });
};

const AUDIT = block({
  enabled: toggle(false, "Log all requests"),
  sink: named(
    block({
      type: choice(["file"], "file", "Where the log goes"),
      format: choice(["json"], "json", "The log's format"),
      delivery_guarantee: choice(
        ["enforced", "best-effort"],
        "enforced",
        "`enforced` refuses requests that cannot be logged, `best-effort` does not",
      ),
      path: text(undefined, "The file", { otherwise: "`audit/audit.log` in `data_dir`" }),
      rotate_bytes: integer(0, "Start a new file above this size; 0 is any size", { minimum: 0 }),
      rotate_duration: duration("24h", "Start a new file after this time"),
      rotate_max_files: integer(0, "Old files to keep; 0 is all", { minimum: 0 }),
      mode: text("0600", "File permissions", { pattern: "^[0-7]{3,4}$" }),
    }),
    "Where the log goes",
    { byDefault: { audit: {} } },
  ),
  filter: named(
    block({
      type: choice(["HTTPEvent"], "HTTPEvent", "The kind of event"),
      endpoints: texts(["*"], "Paths, with `*` as a wildcard"),
      stages: texts(["*"], "`OperationReceived`, `OperationComplete`"),
      operations: texts(["*"], "HTTP methods"),
    }),
    "Requests to leave out",
  ),
});

const TLS = block({
  managed: toggle(false, "The cluster issues and renews the certificates. `steppe cluster init` and `join` set this"),
  certificate_ttl: duration("24h", "With `managed`: the lifetime of the certificates that this server issues"),
  dns_name: text("", "With `managed`: a DNS name of all servers, for invitations, contexts and the certificate"),
  additional_names: texts([], "With `managed`: more host names and IP addresses for this server's certificate"),
  http: toggle(false, "Use HTTPS for the HTTP API"),
  rpc: toggle(false, "Use TLS between servers"),
  ca_file: text("", "The CA certificate", { reloads: true }),
  cert_file: text("", "The agent's certificate", { reloads: true }),
  key_file: text("", "The certificate's key", { reloads: true, secret: true }),
  verify_server_hostname: toggle(false, "Servers must have a certificate for `server.REGION.nomad`", {
    reloads: true,
  }),
  verify_https_client: toggle(false, "HTTP clients need a certificate"),
  rpc_upgrade_mode: toggle(false, "Also accept servers without TLS, during a migration"),
  tls_cipher_suites: text("", "TLS 1.2 ciphers, separated by commas", { reloads: true }),
  tls_min_version: choice(
    ["tls10", "tls11", "tls12", "tls13"],
    "tls12",
    "The oldest TLS version; older ones than `tls12` mean `tls12`",
    {
      reloads: true,
    },
  ),
  tls_prefer_server_cipher_suites: unused("toggle", "the server's order always counts", { always: true }),
});

/**
 * The table of all agent settings, under Nomad's names. The schema of the files, the effective values, the warnings at
 * start and reload, `agent self` and docs/reference/configuration.md are all derived from it.
 */
export const SETTINGS = block({
  name: text(undefined, "The agent's name", { ...NAME, otherwise: "the machine's" }),
  region: text("global", "The region", NAME),
  datacenter: text("dc1", "The datacenter", NAME),
  data_dir: text(undefined, "The directory for the agent's state", {
    otherwise: "required, except with `-dev`",
  }),
  plugin_dir: unused("text", "drivers are built in, and no others are loaded"),
  bind_addr: text(undefined, "The address to listen on", {
    addresses: true,
    otherwise: "all; `127.0.0.1` with `-dev`",
  }),
  log_level: text("INFO", "`TRACE`, `DEBUG`, `INFO`, `WARN`, `ERROR` or `OFF`", { format: "log-level", reloads: true }),
  log_json: toggle(false, "Write log lines as JSON"),
  log_file: text(undefined, "Also write the log to this file"),
  log_include_location: unused("toggle", "lines tell what happened, not where in the program"),
  log_rotate_bytes: integer(0, "Start a new log file above this size; 0 is any size"),
  log_rotate_duration: duration("24h", "Start a new file after this time"),
  log_rotate_max_files: integer(0, "Old log files to keep; 0 is all, -1 none"),
  enable_syslog: unused("toggle", JOURNAL),
  syslog_facility: unused("text", JOURNAL),
  enable_debug: toggle(undefined, "Enable `/v1/agent/pprof`", { otherwise: "`true` with `-dev`" }),
  ports: block({
    http: port(4646, "The HTTP API and the web interface"),
    rpc: port(4647, "Requests and Raft between servers. Node agents may use it too"),
    serf: port(4648, "Gossip between servers"),
  }),
  addresses: addresses("Where to listen for", "`bind_addr`"),
  advertise: addresses(
    "The address that others use for",
    "[chosen by the routes](../operating/cluster.md#which-address-an-agent-advertises)",
  ),
  acl: block({
    enabled: toggle(false, "Require tokens"),
    deny_anonymous: toggle(false, "Without a token or a certificate, serve only health, logins and public keys"),
    token_ttl: unused("duration", NO_CACHE),
    policy_ttl: unused("duration", NO_CACHE),
    role_ttl: unused("duration", NO_CACHE),
    replication_token: text("", "A management token of the authoritative region, for replication", {
      secret: true,
    }),
    token_min_expiration_ttl: duration("1m", "The shortest lifetime of a token"),
    token_max_expiration_ttl: duration("24h", "The longest lifetime of a token"),
  }),
  limits: block({
    http_max_conns_per_client: integer(0, "HTTP connections from one address; 0 is any number", {
      minimum: 0,
    }),
    https_handshake_timeout: duration("5s", "Time limit for a client's TLS handshake"),
    rpc_max_conns_per_client: integer(0, "Server connections from one address; 0 is any number", {
      minimum: 0,
    }),
    rpc_handshake_timeout: duration("5s", "Time limit for a server's TLS handshake"),
    http_max_requests_per_client: decimal(0, "Requests a second from one address; 0 is any number", { minimum: 0 }),
    http_max_requests_per_token: decimal(0, "Requests a second with one token; 0 is any number", { minimum: 0 }),
    http_max_body_bytes: integer(16_777_216, "The largest body of a request", {
      minimum: 1024,
      maximum: 1_073_741_824,
    }),
  }),
  telemetry: block({
    collection_interval: unused("duration", ON_DEMAND),
    disable_hostname: unused("toggle", METRICS),
    use_node_name: unused("toggle", METRICS),
    prometheus_metrics: unused("toggle", "/v1/metrics always speaks Prometheus' format, too", { always: true }),
    publish_allocation_metrics: toggle(true, "Publish metrics of tasks"),
    publish_node_metrics: toggle(true, "Publish metrics of the machine"),
    statsd_address: unused("text", METRICS),
    statsite_address: unused("text", METRICS),
    datadog_address: unused("text", METRICS),
    datadog_tags: unused("texts", METRICS),
    filter_default: unused("toggle", METRICS, { always: true }),
    prefix_filter: unused("texts", METRICS),
    in_memory_collection_interval: unused("duration", ON_DEMAND),
    in_memory_retention_period: unused("duration", ON_DEMAND),
    include_alloc_metadata_in_metrics: unused("toggle", METRICS),
    disable_dispatched_job_summary_metrics: toggle(false, "Leave out dispatched jobs"),
    disable_allocation_hook_metrics: unused("toggle", METRICS),
  }),
  tls: TLS,
  server: SERVER_SETTINGS,
  client: CLIENT,
  leave_on_interrupt: toggle(false, "Leave the cluster on SIGINT"),
  leave_on_terminate: toggle(false, "Leave the cluster on SIGTERM"),
  disable_update_check: unused("toggle", NO_PHONE_HOME, { always: true }),
  disable_anonymous_signature: unused("toggle", NO_PHONE_HOME, { always: true }),
  http_api_response_headers: textMap("Headers for every HTTP response"),
  autopilot: block(
    {
      cleanup_dead_servers: toggle(undefined, "Remove dead servers", { otherwise: "`true`" }),
      last_contact_threshold: duration(undefined, "The longest silence of the leader for a healthy server", {
        otherwise: "`200ms`",
      }),
      max_trailing_logs: integer(undefined, "The most log entries that a healthy server may lag behind", {
        minimum: 0,
        otherwise: "`250`",
      }),
      min_quorum: integer(undefined, "Never remove servers below this number", { minimum: 0 }),
      server_stabilization_time: duration(
        undefined,
        "How long a new server must be healthy before it votes. A third voter does not wait",
        {
          otherwise: "`10s`",
        },
      ),
      enable_redundancy_zones: unused("toggle", "every server votes once it is healthy"),
      disable_upgrade_migration: unused("toggle", "every server votes once it is healthy"),
      enable_custom_upgrades: unused("toggle", "every server votes once it is healthy"),
    },
    "For a new cluster. Later use `steppe operator autopilot set-config`",
  ),
  consul: CONSUL,
  consul_api: CONSUL_API,
  audit: AUDIT,
  controller_api: CONTROLLER_API,
  plugin: anything('Settings of [drivers](drivers.md), such as `plugin "docker"`'),
  ui: unused("anything", "the web interface is always there", { always: { enabled: true } }),
  vault: VAULT_SETTINGS,
  sentinel: unused("anything", "there is no Sentinel"),
  rpc: unused("anything", "the connections of servers need no settings"),
  reporting: unused("anything", NO_PHONE_HOME),
  keyring: unused("anything", "root keys are sealed for each server's own key, keystore/server.key"),
});

/** The agent's configuration as it is written in files. */
export type ConfigurationFile = (typeof SETTINGS)["static"];
/** The effective settings under the same names, with all defaults applied and durations in milliseconds. */
export type Settings = ReturnType<typeof SETTINGS.settle>;
