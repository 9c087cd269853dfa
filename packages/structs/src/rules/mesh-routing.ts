// The entries that direct calls in the mesh. Source: Consul's documentation, "Configuration entry reference".

export const RESOLVER_KIND = "service-resolver";
export const SPLITTER_KIND = "service-splitter";
export const ROUTER_KIND = "service-router";
export const ROUTING_KINDS: readonly string[] = [RESOLVER_KIND, SPLITTER_KIND, ROUTER_KIND];
/** For the splits of one service, and for the failover targets of one subset. Each costs a caller's node a watch. */
export const ROUTING_TARGETS_MAX = 16;

export interface RoutingTarget {
  readonly Service?: string;
  readonly ServiceSubset?: string;
  readonly Namespace?: string;
  readonly Partition?: string;
  readonly Datacenter?: string;
  readonly Datacenters?: readonly string[];
  readonly Peer?: string;
  readonly SamenessGroup?: string;
}

export interface ResolverEntry {
  readonly DefaultSubset?: string;
  readonly Subsets?: Readonly<Record<string, { readonly Filter?: string; readonly OnlyPassing?: boolean } | null>>;
  readonly Redirect?: RoutingTarget;
  /** By subset, or `*`. */
  readonly Failover?: Readonly<
    Record<string, (RoutingTarget & { readonly Targets?: readonly RoutingTarget[] }) | null>
  >;
  readonly LoadBalancer?: { readonly Policy?: string };
}

export interface SplitterEntry {
  readonly Splits?: readonly (RoutingTarget & { readonly Weight?: number })[];
}

/** The mesh has one region, one namespace and one partition. */
export function isLocalTarget(target: RoutingTarget): boolean {
  const { Namespace, Partition, Datacenter, Datacenters, Peer, SamenessGroup } = target;
  const isElsewhere = Datacenter || Datacenters?.length || Peer || SamenessGroup;
  return !isElsewhere && [Namespace, Partition].every((name) => !name || name === "default");
}

/** The parts of a resolver or a splitter that would change where calls go, and that sidecars do not follow. */
export function unfollowedRouting(entry: ResolverEntry & SplitterEntry): string[] {
  // Early releases stored entries as they were sent, so a list can be anything.
  const listOf = <T>(items: readonly T[] | undefined): readonly T[] => (Array.isArray(items) ? (items as T[]) : []);
  const failovers = Object.values(entry.Failover ?? {});
  const targets: [string, readonly (RoutingTarget | null | undefined)[]][] = [
    ["Redirect", [entry.Redirect]],
    ["Failover", failovers.flatMap((one) => [one, ...listOf(one?.Targets)])],
    ["Splits", listOf(entry.Splits)],
  ];
  const policy = entry.LoadBalancer?.Policy ?? "";
  const lists = [entry.Splits, ...failovers.map((one) => one?.Targets)];
  return [
    ...targets
      .filter(([, all]) => all.some((target) => target && !isLocalTarget(target)))
      .map(([field]) => `${field} with a datacenter, peer, namespace or partition`),
    ...(["ring_hash", "maglev"].includes(policy) ? [`the LoadBalancer policy ${policy}`] : []),
    ...(lists.some((list) => listOf(list).length > ROUTING_TARGETS_MAX)
      ? [`more than ${ROUTING_TARGETS_MAX} targets`]
      : []),
  ];
}

/** A warning about a stored entry that does not direct calls as it says. Undefined for all other entries. */
export function routingWarning({
  Kind,
  Name,
  Entry,
}: {
  Kind: string;
  Name: string;
  Entry: object;
}): string | undefined {
  if (Kind === ROUTER_KIND)
    return `the ${Kind} entry is stored, but has no effect on calls to "${Name}": the mesh forwards TCP, and reads no HTTP`;
  const parts = ROUTING_KINDS.includes(Kind) ? unfollowedRouting(Entry) : [];
  if (parts.length === 0) return undefined;
  return `the ${Kind} entry "${Name}" is stored, but the mesh does not follow ${parts.join(", or ")}`;
}
