import { compileFilter } from "@steppe/api";
import {
  isLocalTarget,
  RESOLVER_KIND,
  type ResolverEntry,
  ROUTING_TARGETS_MAX,
  type RoutingTarget,
  SPLITTER_KIND,
  type SplitterEntry,
} from "@steppe/structs";

/** Some of a service's instances. */
export interface Subset {
  readonly service: string;
  readonly filter: string;
  readonly onlyPassing: boolean;
}

/** A share of an upstream's connections. The first subset that has instances takes it. */
export interface Route {
  readonly weight: number;
  readonly subsets: readonly Subset[];
}

/** Returns a configuration entry, or null if there is none. */
export type ReadEntry = (kind: string, name: string) => object | null;

/** Bounds chains of splitters and of redirects. */
const DEPTH_MAX = 4;

export const allInstancesOf = (service: string): Subset => ({ service, filter: "", onlyPassing: false });

/** Where the connections to a service go, by the splitters and resolvers that lead on from it. */
export function routesOf(service: string, read: ReadEntry, visited: readonly string[] = []): Route[] {
  const isSplittable = !visited.includes(service) && visited.length < DEPTH_MAX;
  const splits = ((isSplittable ? read(SPLITTER_KIND, service) : null) as SplitterEntry | null)?.Splits;
  const followed = localTargets(splits).filter(({ Weight = 0 }) => Weight > 0);
  if (followed.length === 0) return [{ weight: 1, subsets: subsetsOf(service, "", read) }];
  const total = followed.reduce((sum, { Weight = 0 }) => sum + Weight, 0);
  const routes: Route[] = [];
  for (const { Service, ServiceSubset, Weight = 0 } of followed) {
    if (routes.length >= ROUTING_TARGETS_MAX * DEPTH_MAX) break;
    const next = ServiceSubset
      ? [{ weight: 1, subsets: subsetsOf(Service || service, ServiceSubset, read) }]
      : routesOf(Service || service, read, [...visited, service]);
    routes.push(...next.map(({ weight, subsets }) => ({ weight: (weight * Weight) / total, subsets })));
  }
  return routes;
}

/** The subset that a name leads to, followed by those of its failover. */
function subsetsOf(service: string, subset: string, read: ReadEntry): Subset[] {
  const own = resolve(service, subset, read);
  const failover = own.resolver.Failover?.[own.name] ?? own.resolver.Failover?.["*"];
  const targets = localTargets(failover?.Targets?.length ? failover.Targets : failover ? [failover] : []);
  const others = targets.map(({ Service, ServiceSubset = "" }) => resolve(Service || own.service, ServiceSubset, read));
  return [own, ...others].flatMap(({ service, name, resolver: { Subsets } }) => {
    if (name === "") return [allInstancesOf(service)];
    // A subset that is not defined has no instances, because all of them would include those that it is to keep out.
    if (!Subsets || !Object.hasOwn(Subsets, name)) return [];
    const filter = Subsets[name]?.Filter ?? "";
    return isValidFilter(filter) ? [{ service, filter, onlyPassing: Subsets[name]?.OnlyPassing === true }] : [];
  });
}

/** Earlier releases stored any filter. The servers refuse an invalid one, and the proxy would never start. */
function isValidFilter(text: string): boolean {
  try {
    if (text !== "") compileFilter(text);
    return true;
  } catch {
    return false;
  }
}

/** Follows redirects, and returns the service that they end at, with its resolver and the name of its subset. */
function resolve(
  service: string,
  subset: string,
  read: ReadEntry,
  depth = 0,
): { service: string; name: string; resolver: ResolverEntry } {
  const resolver: ResolverEntry = read(RESOLVER_KIND, service) ?? {};
  const [{ Service = "", ServiceSubset = "" } = {}] = localTargets(resolver.Redirect && [resolver.Redirect]);
  if (Service !== "" && Service !== service && depth < DEPTH_MAX)
    return resolve(Service, ServiceSubset, read, depth + 1);
  return { service, name: ServiceSubset || subset || resolver.DefaultSubset || "", resolver };
}

const localTargets = <T extends RoutingTarget>(targets: readonly T[] | undefined): T[] =>
  (Array.isArray(targets) ? (targets as T[]) : [])
    .filter((one) => one && isLocalTarget(one))
    .slice(0, ROUTING_TARGETS_MAX);
