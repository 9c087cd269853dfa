import { block, duration, integer, port, text, textMap, toggle } from "@steppe/structs/setting";

/** The `controller_api` block of the agent's configuration. */
export const CONTROLLER_API = block({
  enabled: toggle(undefined, "Enable this API", { otherwise: "`true` with `-dev`" }),
  address: text(undefined, "The address to listen on", {
    addresses: true,
    otherwise: "`bind_addr`, or `127.0.0.1` if that is all",
  }),
  port: port(9000, "The port to listen on"),
  heartbeat_interval: duration("5s", "Time between a host's reports"),
  missed_heartbeats: integer(3, "Missed reports until a host has failed", { minimum: 1, maximum: 1000 }),
  silence_timeout: duration("3m", "Silence until a host is removed"),
  missing_reports: integer(2, "Reports without a container until it counts as finished", {
    minimum: 1,
    maximum: 10,
  }),
  launch_timeout: duration("5m", "Time limit for a launch to appear in its host's report"),
  host_lifetime: duration("12h", "The longest lifetime of a host that expires"),
  drain_before: duration("1h", "When to drain such a host, before its end"),
  check_in_interval: duration("1m", "Time between an instance's check-ins"),
  missed_check_ins: integer(3, "Missed check-ins until an instance has failed", { minimum: 1, maximum: 1000 }),
  instance_runtime: duration("1h", "How long an instance runs"),
  instance_grace: duration("15m", "Extra time after that"),
  work_lease: duration("3m", "How long a work item stays leased without a report"),
  work_attempts: integer(4, "Attempts for a work item that does not say otherwise", { minimum: 1, maximum: 1000 }),
  retention: duration("1h", "How long to keep removed hosts and finished work"),
  body_timeout: duration("30s", "Time limit for a request's body"),
  max_requests: integer(4096, "Requests at a time; others get 429", { minimum: 1 }),
  registration_token: text("", "The token that new hosts must present", {
    secret: true,
    otherwise: "none: any host can register",
  }),
  node_pool: text("default", "The pool for hosts"),
  namespace: text("default", "The namespace for engines"),
  config_properties: textMap("Properties that hosts receive when they register"),
});

export type ControllerSettings = ReturnType<typeof controllerSettings>;

/** Resolves the configured settings, with defaults that existing host agents expect. */
export function controllerSettings(written?: (typeof CONTROLLER_API)["static"]) {
  const settings = CONTROLLER_API.settle(written);
  return {
    heartbeatMs: settings.heartbeat_interval,
    missedHeartbeats: settings.missed_heartbeats,
    silenceMs: settings.silence_timeout,
    missingReports: settings.missing_reports,
    launchTimeoutMs: settings.launch_timeout,
    hostLifetimeMs: settings.host_lifetime,
    drainBeforeMs: settings.drain_before,
    checkInMs: settings.check_in_interval,
    missedCheckIns: settings.missed_check_ins,
    instanceRuntimeMs: settings.instance_runtime,
    instanceGraceMs: settings.instance_grace,
    leaseMs: settings.work_lease,
    workAttempts: settings.work_attempts,
    retentionMs: settings.retention,
    bodyTimeoutMs: settings.body_timeout,
    requestsMax: settings.max_requests,
    registrationToken: settings.registration_token,
    nodePool: settings.node_pool,
    namespace: settings.namespace,
    configProperties: settings.config_properties,
  } as const;
}

export const DEFAULT_SETTINGS: ControllerSettings = controllerSettings();
