import { isIP } from "node:net";

import type { ParsedRequest } from "@steppe/pipeline";
import type { Logger } from "@steppe/shared";
import { type CatalogService, isJobService, ServiceKind } from "@steppe/structs";

import { tokenOf } from "../../access/agent-tokens.js";
import { type ConsulIdentity, permissionDenied, permissionsOf, requirePermission } from "../../access/identity.js";
import type { Access } from "../../access/rules.js";
import { type CheckDefinition, parseCheck } from "../../agent/check-definition.js";
import type { LocalAgent } from "../../agent/local-agent.js";
import { sidecarDefinition } from "../../agent/mesh.js";
import {
  CONSUL_SERVICE,
  JOB_CHECK_PREFIX,
  NODE_MAINTENANCE,
  SERF_HEALTH,
  SERVICE_MAINTENANCE_PREFIX,
} from "../../catalog-names.js";
import { serviceRow } from "../../catalog-rows.js";
import type { ConsulDependencies } from "../../dependencies.js";
import { errors } from "../../errors.js";
import { Fields } from "../../fields.js";
import { requireCheckWrite, requireDestination } from "./write-permissions.js";

// An agent syncs its registrations with its own token, which may write everything on its node. So the caller's
// permission on whatever a registration replaces in the catalog must be checked here.

export type AgentDependencies = Pick<
  ConsulDependencies,
  "agent" | "nodeName" | "scriptChecks" | "readServers" | "isUnconfirmed"
>;

/**
 * Makes a caller's change of registrations. In an outage it is recorded, so that it can be undone. So is any later one
 * until that is decided, because undoing an earlier write must not overwrite it.
 */
export function changeRegistrations(request: ParsedRequest, deps: AgentDependencies, change: () => void): void {
  const { unconfirmed } = deps.agent;
  if (deps.isUnconfirmed(request) || !unconfirmed.isEmpty) unconfirmed.record(tokenOf(request.source), change);
  else change();
}

/** Parses, authorizes and registers a service with its checks and its sidecar. */
export function registerService(request: ParsedRequest, deps: AgentDependencies, logger: Logger): void {
  const { agent } = deps;
  const fields = new Fields(request.body);
  const main = admitService(fields, request, deps);
  const sidecarFields = sidecarDefinition(fields, main.service, agent.services);
  const sidecar = sidecarFields && admitService(sidecarFields, request, deps);
  const replaceChecks = request.query.has("replace-existing-checks");
  agent.registerService(main.service, main.checks, replaceChecks);
  if (sidecar) agent.registerService({ ...sidecar.service, IsSidecar: true }, sidecar.checks, replaceChecks);
  // Earlier versions accepted such services, and the response has no field for a warning.
  const problem = meshProblemOf(main.service);
  if (problem) logger.warn(`consul: service ${JSON.stringify(main.service.ServiceID)} is not in the mesh: ${problem}`);
}

function admitService(
  fields: Fields,
  request: ParsedRequest,
  deps: AgentDependencies,
): { service: CatalogService; checks: CheckDefinition[] } {
  const { agent, nodeName } = deps;
  const service = withAddressTags(serviceRow(fields, nodeName));
  const { ServiceID: id, ServiceName: name } = service;
  requireService(agent, request, "write", id);
  requirePermission(request, "service", "write", name);
  requireDestination(request, service);
  if (id === CONSUL_SERVICE) requirePermission(request, "service", "write", CONSUL_SERVICE);
  if (isJobService(id)) requireAllServices(request);
  if (fields.object("Weights")?.number("Passing") === 0) throw errors.missingWeight();
  const checks = serviceChecks(fields, service, deps);
  for (const check of checks) requireCheckID(agent, request, check.id);
  return { service, checks };
}

/** Parses, authorizes and registers a check. */
export function registerCheck(request: ParsedRequest, deps: AgentDependencies): void {
  const { agent } = deps;
  const fields = new Fields(request.body);
  const definition = allowedCheck(parseCheck(fields, fields.text("ServiceID"), "", ""), deps);
  requireCheckID(agent, request, definition.id);
  if (definition.serviceID === "") requirePermission(request, "node", "write", agent.node.Node);
  else requireService(agent, request, "write", definition.serviceID);
  agent.registerCheck(definition);
}

/** Checks the caller's permission on a local service. An unknown ID needs none. */
export function requireService(agent: LocalAgent, request: ParsedRequest, access: Access, id: string): void {
  const service = agent.services.get(id);
  if (service !== undefined) requirePermission(request, "service", access, service.ServiceName);
}

/** Checks the caller's permission to change a local check. @throws `unknownCheck`, `permissionDenied` */
export function requireCheck(agent: LocalAgent, request: ParsedRequest, id: string): void {
  const { row } = agent.check(id);
  requireCheckWrite(request, {
    ...row,
    ServiceName: agent.services.get(row.ServiceID)?.ServiceName ?? row.ServiceName,
  });
}

/** Checks the caller's permission on the check that has this ID, or for which the ID is reserved. */
function requireCheckID(agent: LocalAgent, request: ParsedRequest, id: string): void {
  if (agent.checks.has(id)) requireCheck(agent, request, id);
  if (id === SERF_HEALTH || id === NODE_MAINTENANCE) requirePermission(request, "node", "write", agent.node.Node);
  else if (id.startsWith(JOB_CHECK_PREFIX)) requireAllServices(request);
  else if (id.startsWith(SERVICE_MAINTENANCE_PREFIX))
    requireService(agent, request, "write", id.slice(SERVICE_MAINTENANCE_PREFIX.length));
}

/** The leader registers the services of jobs, so the agent does not know to which service such an ID belongs. */
function requireAllServices(request: ParsedRequest): void {
  if (!permissionsOf(request).allowsPrefix("service", "write", ""))
    throw permissionDenied(request.identity as ConsulIdentity, "service", "write", "");
}

function meshProblemOf({ ServiceKind: kind, ServiceProxy, ServicePort }: CatalogService): string | undefined {
  if (kind === "" || kind === ServiceKind.ingress) return undefined;
  if (kind !== ServiceKind.proxy) return `the Kind ${JSON.stringify(kind)} is not supported`;
  if (ServiceProxy?.DestinationServiceName === undefined) return "a proxy needs Proxy.DestinationServiceName";
  return ServicePort === 0 ? "a proxy needs a Port" : undefined;
}

/** Consul's agents tag a service's IP address with its family. */
function withAddressTags(service: CatalogService): CatalogService {
  const { ServiceAddress: Address, ServicePort: Port, ServiceTaggedAddresses: given } = service;
  const family = isIP(Address);
  if (family === 0) return service;
  const tags = { [`lan_ipv${family}`]: { Address, Port }, [`wan_ipv${family}`]: { Address, Port } };
  return { ...service, ServiceTaggedAddresses: { ...tags, ...given } };
}

/** Parses `Check` and `Checks` of a service registration. Unnamed checks are named after the service. */
function serviceChecks(fields: Fields, service: CatalogService, deps: AgentDependencies): CheckDefinition[] {
  const single = fields.object("Check");
  // Some clients send an empty `Check` for a service that has none.
  const all = [...(single === undefined || single.isEmpty() ? [] : [single]), ...fields.objects("Checks")];
  const id = service.ServiceID;
  return all.map((check, position) => {
    const fallbackId = all.length === 1 ? `service:${id}` : `service:${id}:${position + 1}`;
    return allowedCheck(parseCheck(check, id, fallbackId, `Service '${service.ServiceName}' check`), deps);
  });
}

/** @throws `scriptsDisabled` */
function allowedCheck(definition: CheckDefinition, { scriptChecks }: AgentDependencies): CheckDefinition {
  const runs = definition.type === "script" || definition.type === "docker";
  if (runs && !scriptChecks) throw errors.scriptsDisabled();
  return definition;
}
