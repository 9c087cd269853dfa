// Caddy's configuration. It names the routes and the certificates. Caddy looks up a route's instances by SRV, so a
// release needs no reload.
import { isIPv6 } from "node:net";

import {
  ACME_CHALLENGE_PATH,
  domainsOfRoutes,
  INGRESS_DIRECTORY,
  INGRESS_HEALTH_PATH,
  INGRESS_LOOPBACK_FILE,
  type IngressRoutes,
} from "@steppe/structs";

import { FILES, STATUS_ADDRESSES } from "./proxy-files.js";
import { respond, reverseProxy } from "./reverse-proxy.js";

/** Raise it when the same layout gives another configuration. A running proxy then gets a reload that loses no call. */
export const CONFIGURATION_REVISION = 1;

/** What the configuration is made from. It changes rarely. */
export interface Layout {
  /** The `CONFIGURATION_REVISION` of the process that has chosen the layout. */
  readonly revision?: number;
  /** They must have passed `routeProblem`: Caddy expands the placeholders in nearly every value. */
  readonly routes: readonly string[];
  /** From `routeSetsOf`, when the layout last changed. */
  readonly routeSets?: readonly (readonly string[])[];
  readonly settings?: IngressRoutes["Proxy"];
  /** The domains whose certificates Caddy keeps in its memory. It fetches the others in each handshake. */
  readonly certified?: readonly string[];
  /** On these, no other configuration listens. See `PortSwitch`. */
  readonly addresses?: readonly string[];
  /** For the route that serves the certificates and the metrics. */
  readonly password: string;
}

/** How long a configuration keeps serving after a reload or the kill signal. */
export const DRAIN_MS = 3000;
export const OWN_URL = "https://127.0.0.1/";
export const authorizationOf = (password: string): string =>
  `Basic ${Buffer.from(`steppe:${password}`).toString("base64")}`;

const inTask = (file: string): string => `${INGRESS_DIRECTORY}/${file}`;

const UNKNOWN_HOST = { handle: [respond(404, "No service has this domain.\n")] };
const NO_RESPONSE = { handle: [respond(502, "The service has not responded.\n")] };
/** Both ports have them, because a CDN can redirect the authority to HTTPS. */
const WELL_KNOWN_ROUTES = [
  {
    match: [{ path_regexp: { name: "token", pattern: `^${ACME_CHALLENGE_PATH.replace(".", "\\.")}([\\w-]+)$` } }],
    handle: [respond(200, `{http.regexp.token.1}.{file.${inTask(FILES.thumbprint)}}`)],
  },
  { match: [{ path: [INGRESS_HEALTH_PATH] }], handle: [respond(`{file.${inTask(FILES.health)}}`, "")] },
];
/** Other requests pass only this one matcher. */
const WELL_KNOWN = {
  match: [{ path: ["/.well-known/*"] }],
  handle: [{ handler: "subroute", routes: WELL_KNOWN_ROUTES }],
};
/** `example.com.` is the same name as `example.com`, but not to Caddy's matchers. */
const REMOVE_FINAL_DOT = {
  handle: [
    { handler: "headers", request: { replace: { Host: [{ search_regexp: "\\.(:\\d+)?$", replace: "$1" }] } } },
    // In an error route, the placeholders keep the request as it has arrived.
    {
      handler: "map",
      source: "{http.request.host}",
      destinations: ["{bare_host}"],
      mappings: [{ input_regexp: "^.*[^.]", outputs: ["${0}"] }],
    },
  ],
};
/** The caller opens a new connection for its next request. In HTTP/2, Go sends GOAWAY in place of this header. */
const CLOSE_WHILE_DRAINING = {
  match: [{ vars: { "{http.shutting_down}": ["true"] }, header: { Upgrade: null } }],
  handle: [{ handler: "headers", response: { set: { Connection: ["close"] }, deferred: true } }],
};
const listenOn = (port: number, { addresses = [] }: Layout): string[] =>
  ["", ...addresses].map((address) => (isIPv6(address) ? `[${address}]:${port}` : `${address}:${port}`));
const SERVER = { automatic_https: { disable: true }, read_header_timeout: "30s" };

/** Headers and queries can hold secrets. */
const ACCESS_LOG = {
  include: ["http.log.access"],
  writer: { output: "stdout" },
  encoder: {
    format: "filter",
    wrap: { format: "json", time_format: "rfc3339_nano" },
    fields: {
      "request>uri": { filter: "regexp", regexp: "\\?.*", value: "" },
      "request>headers": { filter: "delete" },
      "request>tls": { filter: "delete" },
      resp_headers: { filter: "delete" },
    },
  },
};
/**
 * A fault can repeat with every request, so only a sample of equal messages is written. The logger of `reverse_proxy`
 * would encode each request with its headers in advance, which takes 7% of the time.
 */
const ERROR_LOG = {
  level: "WARN",
  exclude: ["http.log", "http.handlers.reverse_proxy"],
  sampling: { first: 5, thereafter: 1000 },
};
/** Why a request has got 502. Caddy gives an error that a route has handled the lowest level. */
const FAILURE_LOG = {
  level: "DEBUG",
  include: ["http.log.error"],
  encoder: ACCESS_LOG.encoder,
  sampling: ERROR_LOG.sampling,
};

export function caddyConfiguration(layout: Layout): object {
  const domains = domainsOfRoutes(layout.routes);
  const servers = { plain: plainServer(domains, layout), secure: secureServer(domains, layout) };
  return {
    // Any task in the host's network could call an admin port.
    admin: { disabled: true, config: { persist: false } },
    logging: { logs: { default: ERROR_LOG, failures: FAILURE_LOG, access: ACCESS_LOG } },
    apps: { tls: tlsApp(layout), http: { servers, shutdown_delay: `${DRAIN_MS}ms`, metrics: { per_host: true } } },
  };
}

function fetchedDomains({ routes, certified }: Layout): string[] {
  const inMemory = new Set(certified);
  return domainsOfRoutes(routes).filter((domain) => !inMemory.has(domain));
}

/**
 * If Caddy cannot fetch a certificate, it would order one itself, by default from Let's Encrypt. So it must ask for
 * permission at a URL that is always 404, and has no other authority than that URL.
 */
function tlsApp(layout: Layout): object {
  const { password, certified = [] } = layout;
  const loopback = { certificate: inTask(INGRESS_LOOPBACK_FILE), key: inTask(FILES.loopbackKey) };
  const files = certified.map((domain) => inTask(FILES.certificate(domain)));
  const challenges = { http: { disabled: true }, "tls-alpn": { disabled: true } };
  // The default issuer would log a warning for each challenge, so all other names have this one too.
  const issuers = [{ module: "acme", ca: OWN_URL, challenges }];
  const policy = {
    subjects: fetchedDomains(layout),
    get_certificate: [{ via: "http", url: `https://steppe:${password}@127.0.0.1/` }],
    issuers,
  };
  return {
    certificates: { load_files: [loopback, ...files.map((file) => ({ certificate: file, key: file }))] },
    // By default Caddy drops certificates at random from 10,000 on.
    cache: { capacity: 1_000_000 },
    automation: {
      policies: [...(policy.subjects.length > 0 ? [policy] : []), { issuers }],
      on_demand: { permission: { module: "http", endpoint: OWN_URL } },
    },
    disable_ocsp_stapling: true,
    disable_storage_clean: true,
  };
}

function plainServer(domains: readonly string[], layout: Layout): object {
  const on = (address: string): object[] => [{ vars: { "{http.request.local.host}": [address] } }];
  const location = "https://{http.request.host}{http.request.uri}";
  const redirect = { handler: "static_response", status_code: 308, headers: { Location: [location] } };
  const routes = [
    CLOSE_WHILE_DRAINING,
    { match: on(STATUS_ADDRESSES.unavailable), handle: [respond(503, "No healthy instance serves this domain.\n")] },
    { match: on(STATUS_ADDRESSES.notFound), handle: [respond(404, "No service has this path.\n")] },
    WELL_KNOWN,
    REMOVE_FINAL_DOT,
    { match: [{ host: domains }], handle: [redirect] },
    UNKNOWN_HOST,
  ];
  return { ...SERVER, listen: listenOn(80, layout), protocols: ["h1"], routes };
}

/**
 * Caddy keeps metrics for each text of the Host header that reaches a route, so callers could fill its memory. So
 * the last matcher turns an unknown host, a final dot or a port into error 421. Error routes have no metrics.
 */
function secureServer(domains: readonly string[], layout: Layout): object {
  const { routes, routeSets = [], settings } = layout;
  const site = (domain: string): object =>
    reverseProxy(routes, routeSets, [
      CLOSE_WHILE_DRAINING,
      WELL_KNOWN,
      { handle: [{ handler: "vars", route: domain }] },
    ]);
  const ranges = settings?.TrustedProxies ?? [];
  return {
    ...SERVER,
    listen: listenOn(443, layout),
    // HTTP/3 would need another port in every firewall.
    protocols: ["h1", "h2"],
    // Caddy's call to itself has no server name, and during a switch it arrives on another address.
    tls_connection_policies: [{ default_sni: "127.0.0.1" }],
    ...(ranges.length > 0 && { trusted_proxies: { source: "static", ranges }, trusted_proxies_strict: 1 }),
    ...(settings?.AccessLog && { logs: { skip_hosts: ["127.0.0.1"] } }),
    routes: [
      { match: [{ host: domains, vars: { "{http.request.port}": [""] } }], handle: [site("{http.request.host}")] },
      ...ownRoutes(fetchedDomains(layout), layout.password),
      // Caddy requests this for each handshake without a certificate, which is no error to log.
      { match: [{ vars: { "{http.request.hostport}": ["127.0.0.1"] } }], ...UNKNOWN_HOST },
      { match: [{ file: { try_files: ["=421"] } }] },
    ],
    errors: {
      routes: [
        { match: [{ not: [{ vars: { "{http.error.status_code}": ["421"] } }] }], ...NO_RESPONSE },
        REMOVE_FINAL_DOT,
        {
          match: [{ host: domains }],
          handle: [
            { handler: "subroute", routes: [{ handle: [site("{bare_host}")] }], errors: { routes: [NO_RESPONSE] } },
          ],
        },
        CLOSE_WHILE_DRAINING,
        WELL_KNOWN,
        UNKNOWN_HOST,
      ],
    },
  };
}

/**
 * Caddy fetches a certificate that is not in its memory from itself, out of a tmpfs. So a domain's first one is served
 * at once, and not only after the reload. Other tasks can share Caddy's network: the password keeps them from calling
 * these routes, and TLS from learning the password.
 */
function ownRoutes(domains: readonly string[], password: string): object[] {
  const inAnyCase = domains.map((domain) => ({
    input_regexp: `(?i)^${domain.replaceAll(".", "\\.")}$`,
    outputs: [domain],
  }));
  const mappings = [{ input_regexp: "^[a-z0-9.-]+$", outputs: ["${0}"] }, ...inAnyCase];
  const source = "{http.request.uri.query.server_name}";
  const certificate = [
    { handler: "map", source, destinations: ["{domain}"], mappings, defaults: ["unknown"] },
    { handler: "rewrite", uri: "/{domain}?" },
    // Otherwise Caddy reads the file twice, to guess its type.
    { handler: "headers", response: { set: { "Content-Type": ["text/plain"] } } },
    { handler: "file_server", root: inTask(FILES.certificate("")), pass_thru: true },
    // With this status the handshake fails without a line in the log, which scanners would fill.
    { handler: "static_response", status_code: 204 },
  ];
  const isOwn = { remote_ip: { ranges: ["127.0.0.1"] }, header: { Authorization: [authorizationOf(password)] } };
  return [
    { match: [{ ...isOwn, path: ["/"] }], handle: certificate },
    { match: [isOwn], handle: [{ handler: "metrics" }] },
  ];
}
