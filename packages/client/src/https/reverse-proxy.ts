// The handlers of Caddy's configuration that take a request to an instance.
import { INGRESS_DIRECTORY, splitRoute } from "@steppe/structs";

import { FILES, routeName, routeSetName } from "./proxy-files.js";

/** It lies in the task's secrets directory itself, which the task cannot replace with a link. */
export const RESOLVER_SOCKET = "resolver.sock";
const resolver = { addresses: [`unix//secrets/${RESOLVER_SOCKET}`] };

export const respond = (status_code: number | string, body: string): object => ({
  handler: "static_response",
  status_code,
  headers: { "Content-Type": ["text/plain; charset=utf-8"] },
  body,
});

const PROXY = {
  handler: "reverse_proxy",
  dynamic_upstreams: { source: "srv", name: "{http.vars.route}.", refresh: "500ms", resolver },
  transport: {
    protocol: "http",
    resolver,
    // Otherwise Caddy requests gzip, and unpacks it for a caller that has not asked for it.
    compression: false,
    dial_timeout: "1500ms",
    // A POST fails if the instance closes its idle connection just then. Gunicorn does so after 2 s.
    keep_alive: { idle_timeout: "1500ms", max_idle_conns_per_host: 1024, probe_interval: "1s" },
  },
  // WebSockets outlive a reload.
  stream_close_delay: "168h",
};

/** Matches nothing. By default Caddy would send a GET that crashes its instance to all the others too. */
const ONLY_IF_NOT_SENT = { retry_match: [{ not: [{}] }] };

/** Tries each instance that has not failed lately. */
const FIRST_ATTEMPTS = {
  ...PROXY,
  load_balancing: { selection_policy: { policy: "least_conn" }, ...ONLY_IF_NOT_SENT, retries: 8 },
  health_checks: { passive: { fail_duration: "5s" } },
};

/**
 * Tries all instances, because a few malformed requests can make each of them fail. Each attempt looks them up again,
 * and the attempts last until the crash of the only instance has given the route another.
 */
const LAST_ATTEMPTS = {
  ...PROXY,
  // Caddy uses these while the resolver does not run.
  upstreams: [{ dial: "{first_instance}" }, { dial: "{last_instance}" }],
  load_balancing: {
    selection_policy: { policy: "round_robin" },
    ...ONLY_IF_NOT_SENT,
    try_duration: "4s",
    try_interval: "100ms",
  },
};

const AFTER_NOTHING_SENT = {
  match: [{ vars_regexp: { "{http.error.message}": { pattern: "^(dial |no upstreams available)" } } }],
  handle: [LAST_ATTEMPTS],
};
const GIVE_UP = {
  handle: [
    { handler: "error", status_code: 502, error: "{http.reverse_proxy.upstream.hostport}: {http.error.message}" },
  ],
};
const REPEAT_GET_ONCE = {
  match: [{ method: ["GET"] }],
  handle: [
    { handler: "subroute", routes: [{ handle: [FIRST_ATTEMPTS] }], errors: { routes: [AFTER_NOTHING_SENT, GIVE_UP] } },
  ],
};

/**
 * A subroute that runs `before`, and sends all other requests to their route's instances.
 * `before` must set the variable `route` to the request's domain.
 */
export function reverseProxy(
  routes: readonly string[],
  routeSets: readonly (readonly string[])[],
  before: readonly object[],
): object {
  return {
    handler: "subroute",
    routes: [
      ...before,
      ...pathRoutes(routes),
      { handle: routeSets.length === 0 ? [FIRST_ATTEMPTS] : attemptsBySet(routeSets) },
    ],
    errors: { routes: [{ handle: instancesFromFiles(routes) }, AFTER_NOTHING_SENT, REPEAT_GET_ONCE, GIVE_UP] },
  };
}

/**
 * Caddy caches the instances of 100 names, so with more routes in use nearly every request would wait for a lookup.
 * A set whose routes no longer have the same instances has none, and its requests look up their own route.
 */
function attemptsBySet(routeSets: readonly (readonly string[])[]): object[] {
  const mappings = routeSets.flatMap((set) => {
    const outputs = [routeSetName(set)];
    return set.map((route) => ({ input: routeName(route), outputs }));
  });
  const source = "{http.vars.route}";
  const bySet = { ...FIRST_ATTEMPTS, dynamic_upstreams: { ...PROXY.dynamic_upstreams, name: "{set}." } };
  const byRoute = { ...AFTER_NOTHING_SENT, handle: [FIRST_ATTEMPTS] };
  const passOn = { handle: [{ handler: "error", status_code: 502, error: "{http.error.message}" }] };
  return [
    { handler: "map", source, destinations: ["{set}"], mappings, defaults: [source] },
    { handler: "subroute", routes: [{ handle: [bySet] }], errors: { routes: [byRoute, passOn] } },
  ];
}

/** A prefix sorts before the longer ones, so the longest one that matches sets the variable last. */
function pathRoutes(routes: readonly string[]): object[] {
  const withPaths = routes
    .toSorted()
    .map(splitRoute)
    .filter(({ path }) => path !== "");
  return [...Map.groupBy(withPaths, ({ domain }) => domain)].map(([domain, ofDomain]) => {
    const byPath = ofDomain.map(({ path }) => ({
      match: [{ path: [path, `${path}/*`] }],
      handle: [{ handler: "vars", route: routeName(domain + path) }],
    }));
    return { match: [{ host: [domain] }], handle: [{ handler: "subroute", routes: byPath }] };
  });
}

/** Caddy evaluates a map only when its placeholder is used. `{file.*}` costs several times as much as a request. */
function instancesFromFiles(routes: readonly string[]): object[] {
  const files = routes.map((route) => ({
    input: routeName(route),
    outputs: [`{file.${INGRESS_DIRECTORY}/${FILES.route(route)}}`],
  }));
  const ends = [
    { input_regexp: "^\\S+", outputs: ["${0}", null] },
    { input_regexp: "\\S+$", outputs: [null, "${0}"] },
  ];
  return [
    { handler: "map", source: "{http.vars.route}", destinations: ["{instances}"], mappings: files },
    { handler: "map", source: "{instances}", destinations: ["{first_instance}", "{last_instance}"], mappings: ends },
  ];
}
