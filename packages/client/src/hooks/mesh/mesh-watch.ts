import { CONSUL_AGENT_PREFIX } from "@steppe/api";
import type { Address, SidecarUpdate, Split } from "@steppe/sidecar";
import {
  type CatalogInstance,
  CheckStatus,
  type IntentionDecisions,
  type MeshLeaf,
  type MeshRoots,
  reachesCatalogInstance,
  routingWarning,
  type VirtualAddress,
} from "@steppe/structs";

import { type Dependency, WatchedQueries } from "../../servers/watched-queries.js";
import { innerPort } from "../../tasks/mesh.js";
import type { AllocationContext } from "../hook.js";
import type { NodeContext } from "../node-context.js";
import { allInstancesOf, type Route, routesOf, type Subset } from "./routing.js";

/** What one proxy needs to know. */
export interface Subscriber {
  readonly service: string;
  readonly namespace: string;
  readonly needsIntentions: boolean;
  readonly needsVirtualAddresses: boolean;
  readonly upstreams: ReadonlySet<string>;
  /** Called when any response on this node has changed. */
  onChange(): void;
}

/** The responses that a proxy has got, by path or by upstream. `MeshWatch.news` keeps it. */
export type Delivered = Map<string, unknown>;

interface HealthEntry {
  readonly Node: CatalogInstance["Node"];
  readonly Service: { readonly ID: string; readonly Address: string; readonly Port: number };
  readonly Checks: readonly { readonly Status: string }[];
}

/** Stale reads let proxies start, and follow changes, while the servers have no leader. */
const query = (label: string, path: string, parameters = "stale"): Dependency => ({
  label,
  path: `${CONSUL_AGENT_PREFIX}/v1/${path}?${parameters}`,
});
const ROOTS = query("the mesh's roots", "agent/connect/ca/roots");
const VIRTUAL_ADDRESSES = query("the virtual addresses", "connect/virtual-addresses");
const leafOf = ({ service, namespace }: Subscriber): Dependency =>
  query(
    `the certificate of ${service}`,
    `agent/connect/ca/leaf/${encodeURIComponent(service)}`,
    `job-namespace=${namespace}&stale`,
  );
const intentionsOf = (service: string): Dependency =>
  query(`the intentions of ${service}`, `connect/intentions/decisions/${encodeURIComponent(service)}`);
const instancesOf = ({ service, filter }: Subset): Dependency =>
  query(
    `the instances of ${service}`,
    `health/connect/${encodeURIComponent(service)}`,
    filter === "" ? "stale" : `filter=${encodeURIComponent(filter)}&stale`,
  );
const entryOf = (kind: string, service: string): Dependency =>
  query(`the ${kind} of ${service}`, `config/${kind}/${encodeURIComponent(service)}`);

/** What decides where the connections to one service go. */
interface Upstream {
  readonly routes: readonly Route[];
  readonly dependencies: readonly Dependency[];
  /** A resolver or a splitter exists for it. */
  readonly isDirected: boolean;
  /** About the parts of those entries that are not followed. */
  readonly warnings: readonly string[];
}

/** Follows the mesh for all proxies of a node. Proxies that need the same data share one blocking query. */
export class MeshWatch {
  /** This node's allocations in the mesh. */
  readonly allocations = new Set<AllocationContext>();
  readonly #subscribers = new Set<Subscriber>();
  readonly #queries: WatchedQueries;
  readonly #node: NodeContext["node"];
  /** A cache by service, valid until the next response. */
  readonly #upstreams = new Map<string, Upstream>();

  constructor({ pool, consulToken, clock, random, logger, node }: NodeContext) {
    this.#node = node;
    const onChange = (): void => {
      this.#upstreams.clear();
      for (const subscriber of this.#subscribers) subscriber.onChange();
      this.#retainNeeded();
    };
    this.#queries = new WatchedQueries({ pool, token: () => consulToken, onChange, clock, random, logger });
  }

  /** Call it again after the subscriber's upstreams have grown. */
  subscribe(subscriber: Subscriber): void {
    this.#subscribers.add(subscriber);
    for (const dependency of this.#dependenciesOf(subscriber)) this.#queries.read(dependency);
  }

  unsubscribe(subscriber: Subscriber): void {
    if (this.#subscribers.delete(subscriber)) this.#retainNeeded();
  }

  /** The first thing that the servers have not delivered, with the reason. Undefined if there is none. */
  missing(subscriber: Subscriber): string | undefined {
    const dependency = this.#dependenciesOf(subscriber).find((one) => !this.#queries.read(one).known);
    return dependency && `${dependency.label} (${this.#queries.failureOf(dependency) || "no answer yet"})`;
  }

  /**
   * What a proxy has not got yet. What the servers have not answered is left out, so that a proxy keeps what an earlier
   * agent has told it.
   */
  news(subscriber: Subscriber, delivered: Delivered): SidecarUpdate {
    const { service, needsIntentions, needsVirtualAddresses, upstreams } = subscriber;
    const current = <T>(dependency: Dependency): T | null => this.#queries.read(dependency).value as T | null;
    const changed = <T>(dependency: Dependency): T | undefined => {
      const value = current<T>(dependency);
      if (value === null || delivered.get(dependency.path) === value) return undefined;
      delivered.set(dependency.path, value);
      return value;
    };
    const isNewIdentity = [changed(ROOTS), changed(leafOf(subscriber))].some(Boolean);
    const [roots, leaf] = [current<MeshRoots>(ROOTS), current<MeshLeaf>(leafOf(subscriber))];
    const decisions = needsIntentions ? changed<IntentionDecisions>(intentionsOf(service)) : undefined;
    const addresses = needsVirtualAddresses ? changed<VirtualAddress[]>(VIRTUAL_ADDRESSES) : undefined;
    const moved = [...upstreams].filter((upstream) => this.#hasMoved(upstream, delivered));
    const instances = moved.map((upstream) => [upstream, this.#addressesOf(allInstancesOf(upstream))] as const);
    const splits = moved.flatMap((upstream) => {
      const { routes, isDirected } = this.#upstreamOf(upstream);
      return isDirected ? [[upstream, routes.map((route) => this.#splitOf(upstream, route))] as const] : [];
    });
    return {
      ...(isNewIdentity && roots && leaf && { identity: identityOf(roots, leaf) }),
      ...(decisions && {
        intentions: [
          ...decisions.Sources.map(({ Name, Allowed }) => ({ source: Name, allow: Allowed })),
          { source: "*", allow: decisions.Default },
        ],
      }),
      ...(addresses && { virtualAddresses: addresses.map(({ Service, Address }) => [Service, Address] as const) }),
      ...(instances.length > 0 && { instances }),
      ...(splits.length > 0 && { splits }),
    };
  }

  /** Why calls of a proxy do not go where the stored resolvers and splitters say. */
  warnings({ upstreams }: Subscriber): string[] {
    const all = [...upstreams].map((upstream) => this.#upstreamOf(upstream));
    // The servers can find a misspelt field only when they apply the filter to an instance.
    const filters = all
      .flatMap(({ routes }) => routes.flatMap(({ subsets }) => subsets))
      .map((subset) => ({ subset, failure: subset.filter && this.#queries.failureOf(instancesOf(subset)) }))
      .filter(({ failure }) => failure !== "")
      .map(
        ({ subset, failure }) =>
          `the subset of "${subset.service}" with the Filter "${subset.filter}" cannot be read: ${failure}`,
      );
    return [...new Set([...all.flatMap(({ warnings }) => warnings), ...filters])];
  }

  #dependenciesOf(subscriber: Subscriber): Dependency[] {
    const { service, needsIntentions, needsVirtualAddresses, upstreams } = subscriber;
    return [
      ROOTS,
      leafOf(subscriber),
      ...(needsIntentions ? [intentionsOf(service)] : []),
      ...(needsVirtualAddresses ? [VIRTUAL_ADDRESSES] : []),
      ...[...upstreams].flatMap((upstream) => this.#upstreamOf(upstream).dependencies),
    ];
  }

  #retainNeeded(): void {
    const needed = [...this.#subscribers].flatMap((subscriber) => this.#dependenciesOf(subscriber));
    this.#queries.retain(new Set(needed.map(({ path }) => path)));
  }

  /** Sidecars of earlier releases follow no routes, so the service's own instances are always watched. */
  #upstreamOf(service: string): Upstream {
    const known = this.#upstreams.get(service);
    if (known) return known;
    const entries: Dependency[] = [];
    const stored: { Kind: string; Name: string; Entry: object }[] = [];
    const routes = routesOf(service, (Kind, Name) => {
      entries.push(entryOf(Kind, Name));
      const Entry = this.#queries.read(entryOf(Kind, Name)).value as object | null;
      if (Entry) stored.push({ Kind, Name, Entry });
      return Entry;
    });
    const subsets = [allInstancesOf(service), ...routes.flatMap((route) => route.subsets)];
    const upstream = {
      routes,
      dependencies: [...entries, ...subsets.map(instancesOf)],
      isDirected: stored.length > 0,
      warnings: stored.flatMap((entry) => routingWarning(entry) ?? []),
    };
    this.#upstreams.set(service, upstream);
    return upstream;
  }

  /** Whether all about an upstream is known, and differs from what the proxy has got. Marks it as delivered. */
  #hasMoved(service: string, delivered: Delivered): boolean {
    const responses = this.#upstreamOf(service).dependencies.map((one) => this.#queries.read(one));
    if (responses.some(({ known }) => !known)) return false;
    const [values, last] = [responses.map(({ value }) => value), delivered.get(service) as unknown[] | undefined];
    delivered.set(service, values);
    return last?.length !== values.length || values.some((value, at) => value !== last[at]);
  }

  #splitOf(upstream: string, { weight, subsets }: Route): Split {
    const candidates = subsets.map((subset) => ({
      weight,
      service: subset.service,
      addresses: this.#addressesOf(subset),
    }));
    return candidates.find(({ addresses }) => addresses.length > 0) ?? { weight, service: upstream, addresses: [] };
  }

  /**
   * Instances on this node's bridge get their own addresses. Through the node's port they are unreachable from the
   * bridge if the node's address is a loopback one, or if the kernel does not filter bridged packets.
   */
  #addressesOf(subset: Subset): Address[] {
    const serves = ({ Status }: HealthEntry["Checks"][number]): boolean =>
      Status === CheckStatus.passing || (Status === CheckStatus.warning && !subset.onlyPassing);
    const node = this.#node();
    const all = (this.#queries.read(instancesOf(subset)).value ?? []) as readonly HealthEntry[];
    const entries = all.filter((entry) => entry.Checks.every(serves) && reachesCatalogInstance(node, entry));
    const onBridge = new Map<string, Address>();
    for (const { allocation, group, networkStatus } of this.allocations) {
      if (group.Networks?.[0]?.Mode !== "bridge" || networkStatus.Address === "") continue;
      for (const { Label, HostIP, Value } of allocation.AllocatedResources.Shared.Ports ?? [])
        onBridge.set(`${HostIP} ${Value}`, { host: networkStatus.Address, port: innerPort(allocation, Label) });
    }
    return entries.map(({ Node, Service }) => {
      const host = Service.Address || Node.Address;
      return onBridge.get(`${host} ${Service.Port}`) ?? { host, port: Service.Port };
    });
  }
}

function identityOf({ TrustDomain, Roots }: MeshRoots, leaf: MeshLeaf): NonNullable<SidecarUpdate["identity"]> {
  const roots = Roots.map(({ RootCert }) => RootCert);
  return { trustDomain: TrustDomain, roots, certificate: leaf.CertPEM, key: leaf.PrivateKeyPEM };
}
