// What the node agents read for the proxies of the ingress.
import { httpsSecretOf, ingressKeysOf } from "@steppe/access";
import {
  instancesOf,
  lostInstancesOf,
  namedRoutes,
  rankIndex,
  type RouteInstance,
  usableCertificate,
} from "@steppe/leader";
import type { ParsedRequest } from "@steppe/pipeline";
import { jobKey, type ReadView } from "@steppe/state";
import {
  clientTerminal,
  INGRESS_JOB,
  INGRESS_KEY,
  type IngressInstance,
  type IngressRoutes,
  isUnresponsiveNode,
  JobType,
  type Node,
  reachesInstance,
  splitRoute,
  terminalStatus,
} from "@steppe/structs";

import { errors } from "../../errors.js";
import { authenticatedNode } from "../authorization.js";
import type { Handlers } from "../nomad-context.js";

interface Route {
  readonly domain: string;
  readonly path: string;
  readonly namespace: string;
  readonly instances: readonly RouteInstance[];
  /** The instances are those of a node that is down, for want of any other. */
  readonly areLost: boolean;
}

/** For each server, because all nodes ask for the routes at once. */
const latestRoutes = new WeakMap<object, { readonly routes: readonly Route[]; readonly index: number }>();

export const proxyHandlers = {
  getNodeIngressRoutes: (view, request, { state }) => {
    const node = requireProxy(view, request);
    // Not the index of all allocations, which changes more often than these.
    let index = view.tableIndex("jobs", "serviceRegistrations", "nodes", "ingress", "hostVolumes", "csiClaims");
    const registered = [...new Set(view.scanIndex("serviceRegistrations", "byDomain"))];
    let latest = latestRoutes.get(state);
    for (const { AllocID } of [...registered, ...lostOf(latest?.routes ?? [])])
      index = Math.max(index, rankIndex(view, AllocID));
    if (latest?.index !== index) latestRoutes.set(state, (latest = { routes: routesOf(view), index }));
    const silent = registered.filter(({ NodeID }) => isUnresponsiveNode(view.get("nodes", NodeID) ?? node));
    const data: IngressRoutes = {
      Routes: routesFor(node, latest.routes),
      Silent: reachedFrom(node, [...silent, ...lostOf(latest.routes)]),
      IsDrained: isDrained(view, node),
      Proxy: view.get("ingress", INGRESS_KEY)?.Proxy ?? { TrustedProxies: null, AccessLog: false },
    };
    return { data, index };
  },

  getNodeIngressCertificates: (view, request, { keyring }) => {
    requireProxy(view, request);
    const index = view.tableIndex("ingress", "certificates");
    const ingress = view.get("ingress", INGRESS_KEY);
    if (!ingress) return { missing: "no ingress is set up", index };
    const { Thumbprint, LoopbackCertificate, LoopbackKey } = ingressKeysOf(keyring, ingress);
    const Certificates = [...view.scan("certificates")]
      .filter(({ Domain }) => usableCertificate(view, Domain))
      .map((row) => ({
        Domain: row.Domain,
        Chain: row.Chain,
        PrivateKeyPEM: httpsSecretOf(keyring, { table: "certificates", row }),
      }));
    return { data: { Thumbprint, LoopbackCertificate, LoopbackKey, Certificates }, index };
  },
} satisfies Partial<Handlers>;

/** @throws 403 unless the caller is a node to which the servers have assigned a proxy */
function requireProxy(view: ReadView, request: ParsedRequest<"id">): Node {
  const node = authenticatedNode(view, request);
  const proxies = view.byIndex("allocations", "byJob", jobKey(INGRESS_JOB.Namespace, INGRESS_JOB.ID));
  if (!proxies.some((alloc) => alloc.NodeID === node.ID && !clientTerminal(alloc))) throw errors.permissionDenied();
  return node;
}

const lostOf = (routes: readonly Route[]): RouteInstance[] =>
  routes.flatMap(({ instances, areLost }) => (areLost ? instances : []));

const routesOf = (view: ReadView): Route[] =>
  [...namedRoutes(view)].map(([route, namespace]) => {
    const serving = instancesOf(view, route, namespace);
    const areLost = serving.length === 0;
    const instances = areLost ? lostInstancesOf(view, route, namespace) : serving;
    return { ...splitRoute(route), namespace, instances, areLost };
  });

function routesFor(node: Node, routes: readonly Route[]): IngressRoutes["Routes"] {
  return [...Map.groupBy(routes, ({ domain }) => domain)].map(([Domain, ofDomain]) => {
    const whole = ofDomain.find(({ path }) => path === "");
    const Paths = ofDomain
      .filter((route) => route !== whole)
      .map(({ path, instances }) => ({ Path: path, Instances: reachedFrom(node, instances) }));
    return {
      Domain,
      Namespace: ofDomain[0]?.namespace,
      Instances: reachedFrom(node, whole?.instances ?? []),
      ...(Paths.length > 0 && { Paths, HasOnlyPaths: whole === undefined }),
    };
  });
}

/** An address that is local to another node would lead this node's proxy to whatever has that address here. */
const reachedFrom = (node: Node, rows: readonly RouteInstance[]): IngressInstance[] =>
  rows.filter((row) => reachesInstance(node, row)).map(({ Address, Port }) => ({ Address, Port }));

/** A node that is only ineligible stays in the load balancer. So does one that has got services since its drain. */
function isDrained(view: ReadView, { ID, DrainStrategy, SchedulingEligibility, LastDrain }: Node): boolean {
  if (DrainStrategy) return true;
  if (SchedulingEligibility === "eligible" || LastDrain?.Status !== "complete") return false;
  return view
    .byIndex("allocations", "byNode", ID)
    .every((alloc) => terminalStatus(alloc) || alloc.Job.Type !== JobType.service);
}
