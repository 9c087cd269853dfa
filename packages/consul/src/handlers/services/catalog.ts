import { datacenterNames } from "@steppe/peers";
import type { HandlersOf, ServerContext } from "@steppe/server-context";
import type { ParsedRequest, ReadResult } from "@steppe/pipeline";
import { SteppeError } from "@steppe/shared";
import { caselessName, type CatalogRegistration, type Operation, type ReadView } from "@steppe/state";
import { type CatalogCheck, type CatalogNode, type CatalogService, makeRecord, ServiceKind } from "@steppe/structs";

import { requirePermission, filterByAcl } from "../../access/identity.js";
import {
  checkRow,
  checkView,
  limitChecks,
  nodeRow,
  nodeView,
  serviceNodeView,
  serviceRow,
  serviceView,
  statusOf,
} from "../../catalog-rows.js";
import type { catalogEndpoints } from "../../endpoints/services.js";
import { errors } from "../../errors.js";
import { Fields } from "../../fields.js";
import { listIngressRoutes } from "../../mesh/ingress.js";
import { otherRegions } from "../members.js";
import { applyQueryFilter, nodeFilter, tagFilter } from "../query-filters.js";
import { byDistance } from "./coordinates.js";
import {
  findNode,
  formerNode,
  type FoundInstances,
  failSilentInstances,
  ingressInstances,
  isOnSilentNode,
  isPassing,
  type ServiceInstance,
  meshInstances,
  plainInstances,
  nodeIndex,
  requireFreeName,
  canReadCheck,
  passSilentInstances,
  readableInstances,
  serviceIndex,
  canonicalNodeName,
} from "./service-instances.js";
import { requireDeregistration, requireRegistration } from "./write-permissions.js";

export const catalogHandlers: HandlersOf<typeof catalogEndpoints> = {
  registerEntity: async (context, request) => {
    const fields = new Fields(request.body);
    const given = nodeRow(fields, context.config.region);
    const node = { ...given, Node: canonicalNodeName(context.state, given.Node) };
    const keepsNode = fields.bool("SkipNodeUpdate") && context.state.get("catalogNodes", node.Node) !== undefined;
    if (node.Node === "" || (node.Address === "" && !keepsNode)) throw errors.missingRegistration();
    const service = fields.object("Service");
    const row = service && serviceRow(service, node.Node);
    const single = fields.object("Check");
    const checks = [...(single === undefined ? [] : [single]), ...fields.objects("Checks")].map((check) => ({
      ...checkRow(check, node.Node),
    }));
    limitChecks(context.state, row === undefined ? [] : [row], checks);
    requireRegistration(context.state, request, node, row, checks, keepsNode);
    if (!keepsNode) requireFreeName(context.state, node);
    const former = keepsNode ? undefined : formerNode(context.state, node);
    if (former !== undefined) {
      requirePermission(request, "node", "write", former.Node);
      await replaceNode(context, former, { node, service: row, checks });
      return { data: true };
    }
    const registration = { node, skipNodeUpdate: fields.bool("SkipNodeUpdate"), checks, ...(row && { service: row }) };
    await register(context, registration);
    return { data: true };
  },

  deregisterEntity: async (context, request) => {
    const fields = new Fields(request.body);
    const name = fields.text("Node");
    if (name === "") throw errors.missingNode();
    const node = canonicalNodeName(context.state, name);
    const [serviceID, checkID] = [fields.text("ServiceID"), fields.text("CheckID")];
    requireDeregistration(context.state, request, { node, serviceID, checkID });
    const what = serviceID === "" ? (checkID === "" ? {} : { checkID }) : { serviceID };
    await context.propose("catalogDeregister", { deregistrations: [{ node, ...what }], nowMs: context.clock.nowMs() });
    return { data: true };
  },

  listDatacenters: (context, { query }) => {
    // Aliases are not listed by default: a client that visits every datacenter would count a region twice.
    const more = query.has("all-names") ? datacenterNames(context).keys() : [];
    return { data: [...new Set([context.config.region, ...otherRegions(context), ...more])] };
  },

  listCatalogNodes: (view, request) => {
    const all = [...view.scan("catalogNodes")].filter(nodeFilter(request.query, (row) => row));
    const { rows, headers } = filterByAcl(request, all, (permissions, row) =>
      permissions.allows("node", "read", row.Node),
    );
    const sorted = byDistance(view, request, rows, (row) => row.Node);
    return {
      data: applyQueryFilter(request.query, sorted.map(nodeView)),
      index: view.tableIndex("catalogNodes"),
      headers,
    };
  },

  listCatalogServices: (view, request) => {
    const { query } = request;
    const onNodes = query.has("node-meta") ? nodesWithMeta(view, request.query) : undefined;
    const { rows: allowed, headers } = filterByAcl(request, [...view.scan("catalogServices")], (permissions, row) =>
      permissions.allows("service", "read", row.ServiceName),
    );
    const placed = allowed.filter((row) => onNodes?.has(row.Node) ?? true);
    const rows = applyQueryFilter(query, placed, (row) => {
      const node = view.get("catalogNodes", row.Node);
      return node === undefined ? row : serviceNodeView(node, row);
    });
    const services = makeRecord<Set<string>>();
    for (const row of rows) {
      const tags = (services[row.ServiceName] ??= new Set());
      for (const tag of row.ServiceTags) tags.add(tag);
    }
    const data = Object.fromEntries(Object.entries(services).map(([name, tags]) => [name, [...tags]]));
    return { data, index: view.tableIndex("catalogServices"), headers };
  },

  listServiceNodes: (view, request) => listNodes(view, request, plainInstances(view, request.params.name)),
  listConnectNodes: (view, request) => listNodes(view, request, meshInstances(view, request.params.name)),

  listGatewayServices: (view, request) => {
    const routes = listIngressRoutes(view).filter(({ gateway }) => gateway === request.params.name);
    const { rows, headers } = filterByAcl(request, routes, (permissions, { service }) =>
      permissions.allows("service", "read", service),
    );
    const data = rows.map(({ gateway, service, port }) => ({
      Gateway: { Name: gateway },
      Service: { Name: service },
      GatewayKind: ServiceKind.ingress,
      Port: port,
      Protocol: "tcp",
    }));
    return { data, index: view.tableIndex("configEntries"), headers };
  },

  listVirtualAddresses: (view, request) => {
    const name = request.query.get("service");
    const all = name
      ? [view.get("virtualAddresses", caselessName(name)) ?? []].flat()
      : [...view.scan("virtualAddresses")];
    const { rows, headers } = filterByAcl(request, all, (permissions, { Service }) =>
      permissions.allows("service", "read", Service),
    );
    return { rows, index: view.tableIndex("virtualAddresses"), headers };
  },

  readCatalogNode: (view, request) =>
    nodeWithServices(view, request, (node, services) => ({
      Node: nodeView(node),
      Services: Object.fromEntries(services.map((service) => [service.ServiceID, serviceView(service)])),
    })),

  readNodeServices: (view, request) =>
    nodeWithServices(view, request, (node, services) => ({
      Node: nodeView(node),
      Services: services.map(serviceView),
    })),

  listNodeChecks: (view, request) => {
    const { query, params } = request;
    const node = canonicalNodeName(view, params.node);
    const { rows, headers } = filterByAcl(request, view.byIndex("catalogChecks", "byNode", node), canReadCheck);
    return { data: applyQueryFilter(query, rows.map(checkView)), index: nodeIndex(view, params.node), headers };
  },

  listServiceChecks: (view, request) => {
    const { query, params } = request;
    const checks = view.byIndex("catalogChecks", "byService", caselessName(params.name));
    const { rows, headers } = filterByAcl(request, checks, canReadCheck);
    const matching = rows.filter(nodeFilter(query, (check) => view.get("catalogNodes", check.Node)));
    const sorted = byDistance(view, request, matching, (check) => check.Node);
    return { data: applyQueryFilter(query, sorted.map(checkView)), index: serviceIndex(view, params.name), headers };
  },

  readServiceHealth: (view, request) => {
    const { query, params } = request;
    const find =
      query.get("connect") === "true"
        ? meshInstances
        : query.get("ingress") === "true"
          ? ingressInstances
          : plainInstances;
    return listHealth(view, request, find(view, params.name));
  },
  readConnectHealth: (view, request) => listHealth(view, request, meshInstances(view, request.params.name)),
  readIngressHealth: (view, request) => listHealth(view, request, ingressInstances(view, request.params.name)),

  listChecksInState: (view, request) => {
    const { query, params } = request;
    const any = params.state === "any";
    const checks = any
      ? [...view.scan("catalogChecks")]
      : view.byIndex("catalogChecks", "byStatus", statusOf(params.state, ""));
    const { rows, headers } = filterByAcl(request, checks, canReadCheck);
    const matching = rows.filter(nodeFilter(query, (check) => view.get("catalogNodes", check.Node)));
    const sorted = byDistance(view, request, matching, (check) => check.Node);
    const index = any
      ? view.tableIndex("catalogChecks")
      : view.valueIndex("catalogChecks", "byStatus", params.state.toLowerCase());
    return { data: applyQueryFilter(query, sorted.map(checkView)), index, headers };
  },
};

function listNodes(view: ReadView, request: ParsedRequest, found: FoundInstances): ReadResult {
  const { query } = request;
  const { rows, headers } = readableInstances(request, found);
  const instances = rows
    .filter(({ service }) => tagFilter(query)(service.ServiceTags))
    .filter(nodeFilter(query, ({ node }) => node));
  const sorted = byDistance(view, request, instances, ({ node }) => node.Node);
  const data = applyQueryFilter(
    query,
    sorted.map(({ node, service }) => serviceNodeView(node, service)),
  );
  return { data, index: found.index, headers };
}

function listHealth(view: ReadView, request: ParsedRequest, found: FoundInstances): ReadResult {
  const { query } = request;
  const passing = query.has("passing") && query.get("passing") !== "false";
  const { rows, headers } = readableInstances(request, found);
  const selected = (found.hasFailover ? rows : passSilentInstances(rows))
    .filter(({ service }) => tagFilter(query)(service.ServiceTags))
    .filter(nodeFilter(query, ({ node }) => node));
  const judged = selected.some(isOnSilentNode)
    ? failSilentInstances(applyQueryFilter(query, selected, healthView))
    : selected;
  const sorted = byDistance(view, request, passing ? judged.filter(isPassing) : judged, ({ node }) => node.Node);
  return { data: applyQueryFilter(query, sorted.map(healthView)), index: found.index, headers };
}

const healthView = ({ node, service, checks }: ServiceInstance): object => ({
  Node: nodeView(node),
  Service: serviceView(service),
  Checks: checks.map(checkView),
});

/**
 * Until all servers know the mesh, a service is registered without its part in it, as earlier versions did. Its agent's
 * next full sync adds that.
 */
async function register({ propose, clock }: ServerContext, registration: CatalogRegistration): Promise<void> {
  try {
    await propose("catalogRegister", { registrations: [registration], nowMs: clock.nowMs() });
  } catch (error) {
    if (!(error instanceof SteppeError && error.code === "olderServer") || !registration.service) throw error;
    const { ServiceProxy: _proxy, ServiceNative: _native, ...service } = registration.service;
    await propose("catalogRegister", { registrations: [{ ...registration, service }], nowMs: clock.nowMs() });
  }
}

/** Renames a node in one transaction, so that readers never see both nodes or neither. */
async function replaceNode(
  context: ServerContext,
  former: CatalogNode,
  {
    node,
    service,
    checks,
  }: { node: CatalogNode; service: CatalogService | undefined; checks: readonly CatalogCheck[] },
): Promise<void> {
  const set = { verb: "set", index: 0 } as const;
  const operations: Operation[] = [
    { type: "Node", verb: "delete", row: former, index: 0 },
    { type: "Node", ...set, row: node },
    ...(service === undefined ? [] : [{ type: "Service", ...set, row: service } as const]),
    ...checks.map((row) => ({ type: "Check", ...set, row }) as const),
  ];
  await context.propose("transaction", { operations, nowMs: context.clock.nowMs() });
}

/**
 * Reads a node with the services that the caller may read. A node that the caller may not read appears not to exist.
 */
function nodeWithServices(
  view: ReadView,
  request: ParsedRequest<"node">,
  render: (node: CatalogNode, services: CatalogService[]) => unknown,
): ReadResult {
  const { node, index } = findNode(view, request.params.node);
  const allowed = filterByAcl(request, node === undefined ? [] : [node], (permissions, row) =>
    permissions.allows("node", "read", row.Node),
  );
  const [found] = allowed.rows;
  if (found === undefined) return { data: null, index, headers: allowed.headers };
  const services = filterByAcl(request, view.byIndex("catalogServices", "byNode", found.Node), (permissions, row) =>
    permissions.allows("service", "read", row.ServiceName),
  );
  return { data: render(found, services.rows), index, headers: services.headers };
}

function nodesWithMeta(view: ReadView, query: Parameters<typeof nodeFilter>[0]): Set<string> {
  const matches = nodeFilter(query, (row: CatalogNode) => row);
  return new Set([...view.scan("catalogNodes")].filter(matches).map((row) => row.Node));
}
