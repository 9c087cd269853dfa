import { createHash } from "node:crypto";
import { isIP } from "node:net";

import {
  type IngressCertificates,
  type IngressInstance,
  type IngressRoutes,
  routeProblem,
  splitRoute,
} from "@steppe/structs";

const hashOf = (text: string): string => createHash("sha256").update(text).digest("hex").slice(0, 32);

/** A route's name in DNS. No domain has an underscore. */
export const routeName = (route: string): string => (route.includes("/") ? `_${hashOf(route)}.path` : route);

/** Paths in the directory of the ingress. */
export const FILES = {
  thumbprint: "thumbprint",
  loopbackKey: "loopback.key",
  /** The status of the load balancer's health check. */
  health: "health",
  route: (route: string) => `routes/${routeName(route)}`,
  certificate: (domain: string) => `certificates/${domain}`,
} as const;

/**
 * Caddy caches no empty answer, and retries instead. So a route without an instance leads to one of these addresses,
 * on which Caddy's own port 80 gives the response.
 */
export const STATUS_ADDRESSES = { unavailable: "127.0.5.3", notFound: "127.0.4.4" } as const;

export const addressesOf = (instances: readonly IngressInstance[]): string[] =>
  instances
    .filter(({ Address, Port }) => isIP(Address) !== 0 && !Address.includes("%") && Port > 0 && Port < 65536)
    .map(({ Address, Port }) => (isIP(Address) === 6 ? `[${Address}]:${Port}` : `${Address}:${Port}`));

/** The addresses of each route. A route becomes a path and a part of placeholders, so the node checks it again. */
export function addressesByRoute({ Routes }: IngressRoutes): Map<string, string[]> {
  const entries = Routes.flatMap(({ Domain, Instances, Paths = [], HasOnlyPaths }): [string, string[]][] => [
    [Domain, HasOnlyPaths ? [`${STATUS_ADDRESSES.notFound}:80`] : addressesOf(Instances)],
    ...Paths.map((path): [string, string[]] => [Domain + path.Path, addressesOf(path.Instances)]),
  ]);
  return new Map(entries.filter(([route]) => routeProblem(route) === undefined));
}

/** The routes for Caddy's configuration. Every change is a reload, so the former ones stay while they suffice. */
export function configuredRoutes(routes: IngressRoutes, before: readonly string[]): readonly string[] {
  const [needed, known] = [[...addressesByRoute(routes).keys()], new Set(before)];
  return needed.every((route) => known.has(route)) ? before : needed.sort();
}

/** The domains that have a certificate, and a text that changes when one of those is replaced. */
export function certifiedDomains(
  routes: IngressRoutes,
  certificates: IngressCertificates["Certificates"],
): { certified: string[]; certificatesHash: string } {
  const named = addressesByRoute(routes);
  const served = certificates.filter(({ Domain }) => named.has(Domain));
  const hashes = served.map(({ Chain }) => hashOf(Chain));
  return { certified: served.map(({ Domain }) => Domain).sort(), certificatesHash: hashOf(hashes.sort().join()) };
}

/** A few routes cost too few lookups to matter. */
const SET_ROUTES_MIN = 8;
/** Nothing can listen on port 0, so Caddy goes on to the route's own instances. */
const NO_COMMON_INSTANCES = `${STATUS_ADDRESSES.unavailable}:0`;

/** The routes that have the same instances now, and so probably belong to one service. They share one lookup. */
export function routeSetsOf(routes: IngressRoutes): string[][] {
  const byAddresses = Map.groupBy([...addressesByRoute(routes)], ([, addresses]) => addresses.toSorted().join());
  const sets = [...byAddresses.values()].map((entries) => entries.map(([route]) => route).sort());
  return sets.filter(({ length }) => length >= SET_ROUTES_MIN);
}

/** A set's name in DNS. It follows from the members, so that it has one meaning on both sides of a reload. */
export const routeSetName = (set: readonly string[]): string => `_${hashOf(set.join(" "))}.set`;

/** The files that follow from the routes alone, by path. `dead` are the addresses that get no requests. */
export function routeFiles(
  routes: IngressRoutes,
  configured: readonly string[],
  dead: ReadonlySet<string>,
  routeSets: readonly (readonly string[])[],
): Map<string, string> {
  const files = new Map<string, string>([[FILES.health, routes.IsDrained ? "503" : "200"]]);
  const named = addressesByRoute(routes);
  // The requests of a path that no job names any more go to the next shorter one.
  const addressesFor = (route: string): string[] =>
    named.get(route) ?? (route.includes("/") ? addressesFor(route.slice(0, route.lastIndexOf("/"))) : []);
  for (const route of configured) {
    const living = addressesFor(route).filter((address) => !dead.has(address));
    files.set(FILES.route(route), living.join(" ") || `${STATUS_ADDRESSES.unavailable}:80`);
  }
  for (const set of routeSets) {
    const [first = "", ...others] = new Set(set.map((route) => files.get(FILES.route(route))));
    files.set(FILES.route(routeSetName(set)), others.length === 0 ? first : NO_COMMON_INSTANCES);
  }
  return files;
}

/** All files that are read while the proxy serves, by path. */
export function servedFiles(
  routes: IngressRoutes,
  { Thumbprint, Certificates, LoopbackCertificate, LoopbackKey }: IngressCertificates,
  configured: readonly string[],
  dead: ReadonlySet<string>,
  routeSets: readonly (readonly string[])[] = [],
): Map<string, string> {
  const files = new Map([[FILES.thumbprint, Thumbprint], ...routeFiles(routes, configured, dead, routeSets)]);
  const named = addressesByRoute(routes);
  // A challenge that a CDN redirects to HTTPS needs a handshake before the first certificate.
  for (const route of named.keys())
    files.set(FILES.certificate(splitRoute(route).domain), `${LoopbackCertificate}${LoopbackKey}`);
  for (const { Domain, Chain, PrivateKeyPEM } of Certificates)
    if (named.has(Domain)) files.set(FILES.certificate(Domain), `${Chain}${PrivateKeyPEM}`);
  return files;
}
