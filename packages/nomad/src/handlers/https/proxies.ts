// What the node agents read for the proxies of the ingress.
import { httpsSecretOf, ingressKeysOf } from "@steppe/access";
import { instancesOf, namedDomains, usableCertificate } from "@steppe/leader";
import type { ParsedRequest } from "@steppe/pipeline";
import { jobKey, type ReadView } from "@steppe/state";
import {
  clientTerminal,
  INGRESS_JOB,
  INGRESS_KEY,
  type IngressRoutes,
  type Node,
  reachesInstance,
  type ServiceRegistration,
} from "@steppe/structs";

import { errors } from "../../errors.js";
import { authenticatedNode } from "../authorization.js";
import type { Handlers } from "../nomad-context.js";

type Route = readonly [domain: string, instances: readonly ServiceRegistration[]];

/** For each server, because all nodes ask for the routes at once. */
const latestRoutes = new WeakMap<object, { readonly routes: readonly Route[]; readonly index: number }>();

export const proxyHandlers = {
  getNodeIngressRoutes: (view, request, { state }) => {
    const node = requireProxy(view, request);
    // Not the index of all allocations, which changes more often than these.
    let index = view.tableIndex("jobs", "serviceRegistrations", "nodes");
    for (const { AllocID } of view.scanIndex("serviceRegistrations", "byDomain"))
      index = Math.max(index, view.get("allocations", AllocID)?.ModifyIndex ?? 0);
    let latest = latestRoutes.get(state);
    if (latest?.index !== index) latestRoutes.set(state, (latest = { routes: routesOf(view), index }));
    return { data: routesFor(node, latest.routes), index };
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

const routesOf = (view: ReadView): Route[] =>
  [...namedDomains(view)].map(([domain, namespace]) => [domain, instancesOf(view, domain, namespace)]);

/** An address that is local to another node would lead this node's proxy to whatever has that address here. */
const routesFor = (node: Node, routes: readonly Route[]): IngressRoutes => ({
  Routes: routes.map(([Domain, instances]) => ({
    Domain,
    Instances: instances.filter((row) => reachesInstance(node, row)).map(({ Address, Port }) => ({ Address, Port })),
  })),
});
