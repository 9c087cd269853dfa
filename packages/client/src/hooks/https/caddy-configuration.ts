// Caddy's configuration. A reload of Caddy drops the HTTP/1.1 connections that are between their handshake and their
// first request. So the configuration names only the domains, and Caddy reads all that changes from files: a domain's
// instances for each request, and its certificate for each handshake.
import { ACME_CHALLENGE_PATH, INGRESS_DIRECTORY, INGRESS_LOOPBACK_FILE } from "@steppe/structs";

/** Paths in the directory of the ingress. */
export const FILES = {
  thumbprint: "thumbprint",
  loopbackKey: "loopback.key",
  instances: (domain: string) => `instances/${domain}`,
  certificate: (domain: string) => `certificates/${domain}`,
} as const;

/** What the configuration is made from. It changes rarely. */
export interface Layout {
  /** The number of upstreams of each domain. Its file has an address for each, so instances repeat in it. */
  readonly slots: Readonly<Record<string, number>>;
  /** For the route that serves the certificates. */
  readonly password: string;
}

const inTask = (file: string): string => `${INGRESS_DIRECTORY}/${file}`;
const times = <T>(count: number, make: (index: number) => T): T[] => Array.from({ length: count }, (_, at) => make(at));
const respond = (status_code: number, body: string) => ({
  handler: "static_response",
  status_code,
  headers: { "Content-Type": ["text/plain; charset=utf-8"] },
  body,
});

const NO_INSTANCE = respond(503, "No healthy instance serves this domain.\n");
const UNKNOWN_HOST = { handle: [respond(404, "No service has this domain.\n")] };
const HAS_NO_INSTANCE = { vars: { "{instances}": [""] } };
const SERVER = {
  automatic_https: { disable: true },
  // HTTP/3 would need another port in every firewall.
  protocols: ["h1", "h2"],
  read_header_timeout: "30s",
};

/**
 * For a name without a certificate Caddy would order one itself, by default from Let's Encrypt, and any caller can send
 * any name. So it must ask for permission at a URL that is always 404, and has no other authority than that URL.
 */
const REFUSING_URL = "https://127.0.0.1/";
const NO_ISSUER = {
  module: "acme",
  ca: REFUSING_URL,
  challenges: { http: { disabled: true }, "tls-alpn": { disabled: true } },
};

/** The domains must have passed `domainProblem`: Caddy expands the placeholders in nearly every value. */
export function caddyConfiguration({ slots, password }: Layout): object {
  const domains = Object.keys(slots).sort();
  const slotsMax = Math.max(1, ...Object.values(slots));
  const secure = {
    ...SERVER,
    listen: [":443"],
    tls_connection_policies: [{}],
    routes: [
      certificateRoute(domains, password),
      ...(domains.length === 0 ? [] : [{ handle: [slotMap(slotsMax)] }]),
      ...domains.map((domain) => domainRoute(domain, slots[domain] ?? 0)),
      UNKNOWN_HOST,
    ],
    errors: { routes: errorRoutes(Math.min(slotsMax, ...Object.values(slots))) },
  };
  const plain = { ...SERVER, listen: [":80"], protocols: ["h1"], routes: plainRoutes(domains) };
  const tls = {
    certificates: { load_files: [{ certificate: inTask(INGRESS_LOOPBACK_FILE), key: inTask(FILES.loopbackKey) }] },
    automation: {
      policies: [
        { get_certificate: [{ via: "http", url: `https://steppe:${password}@127.0.0.1/` }], issuers: [NO_ISSUER] },
      ],
      on_demand: { permission: { module: "http", endpoint: REFUSING_URL } },
    },
    disable_ocsp_stapling: true,
    disable_storage_clean: true,
  };
  return {
    // Any task in the host's network could call an admin port.
    admin: { disabled: true, config: { persist: false } },
    logging: { logs: { default: { level: "WARN" } } },
    apps: { tls, http: { servers: { plain, secure } } },
  };
}

function plainRoutes(domains: readonly string[]): object[] {
  const pattern = `^${ACME_CHALLENGE_PATH.replace(".", "\\.")}([\\w-]+)$`;
  const location = "https://{http.request.host}{http.request.uri}";
  const redirect = { handler: "static_response", status_code: 308, headers: { Location: [location] } };
  return [
    {
      match: [{ path_regexp: { name: "token", pattern } }],
      handle: [respond(200, `{http.regexp.token.1}.{file.${inTask(FILES.thumbprint)}}`)],
    },
    ...(domains.length === 0 ? [] : [{ match: [{ host: domains }], handle: [redirect] }]),
    UNKNOWN_HOST,
  ];
}

/**
 * Caddy can fetch a certificate at each handshake only by HTTP, so it calls itself. Other tasks can share its network:
 * the password keeps them from calling this route, and TLS from learning the password.
 */
function certificateRoute(domains: readonly string[], password: string): object {
  const authorization = `Basic ${Buffer.from(`steppe:${password}`).toString("base64")}`;
  const mappings = domains.map((domain) => ({
    input_regexp: `(?i)^${domain.replaceAll(".", "\\.")}$`,
    outputs: [`/${FILES.certificate(domain)}`],
  }));
  const source = "{http.request.uri.query.server_name}";
  return {
    match: [{ remote_ip: { ranges: ["127.0.0.1"] }, header: { Authorization: [authorization] } }],
    handle: [
      { handler: "map", source, destinations: ["{certificate}"], mappings, defaults: ["/unknown"] },
      { handler: "rewrite", uri: "{certificate}" },
      { handler: "file_server", root: INGRESS_DIRECTORY, pass_thru: true },
      // With this status the handshake fails without a line in the log, which scanners would fill.
      { handler: "static_response", status_code: 204 },
    ],
    terminal: true,
  };
}

/** Defines `{slot.N}` as the Nth address of `{instances}`. Caddy evaluates both anew for each attempt. */
const slotMap = (count: number): object => ({
  handler: "map",
  source: "{instances}",
  destinations: times(count, (slot) => `{slot.${slot}}`),
  mappings: times(count, (slot) => ({
    input_regexp: `^(?:\\S+ ){${slot}}(\\S+)`,
    outputs: times(count, (other) => (other === slot ? "${1}" : null)),
  })),
});

function domainRoute(domain: string, slots: number): object {
  const instances = `{file.${inTask(FILES.instances(domain))}}`;
  // Caddy counts failures by the text of `dial`. The unknown placeholder is empty, and keeps the domains apart.
  const upstreams = times(slots, (slot) => ({ dial: `{slot.${slot}}{of.${domain}}` }));
  const proxy = { ...PROXY, upstreams, health_checks: { passive: { fail_duration: "5s" } } };
  return {
    match: [{ host: [domain] }],
    handle: [
      { handler: "map", source: "", destinations: ["{instances}"], defaults: [instances] },
      { handler: "subroute", routes: [{ match: [HAS_NO_INSTANCE], handle: [NO_INSTANCE] }, { handle: [proxy] }] },
    ],
    terminal: true,
  };
}

const PROXY = {
  handler: "reverse_proxy",
  // A request is repeated if it has not been sent, or if it is a GET.
  load_balancing: {
    selection_policy: { policy: "round_robin" },
    retries: 8,
    try_duration: "30s",
    try_interval: "100ms",
  },
  // On a reused connection to a machine that has lost power, a request would wait for minutes. A new connection fails
  // within the timeout, before anything is sent. The probes end the requests that were open at that moment.
  transport: { protocol: "http", dial_timeout: "1500ms", keep_alive: { enabled: false, probe_interval: "1s" } },
  // WebSockets outlive a reload.
  stream_close_delay: "168h",
};

/** Status 503 means that every slot has failed lately, which a few malformed requests can cause. Nothing was sent. */
function errorRoutes(slots: number): object[] {
  const upstreams = times(slots, (slot) => ({ dial: `{slot.${slot}}` }));
  return [
    { match: [HAS_NO_INSTANCE], handle: [NO_INSTANCE] },
    { match: [{ vars: { "{http.error.status_code}": ["503"] } }], handle: [{ ...PROXY, upstreams }] },
    { handle: [respond(502, "The service has not responded.\n")] },
  ];
}
