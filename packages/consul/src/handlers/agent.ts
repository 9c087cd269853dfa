import { createHash } from "node:crypto";
import os from "node:os";

import type { HandlersOf, ServerContext } from "@steppe/server-context";
import { type HandlersWith, type LocalResult, type Metrics, type ParsedRequest, renderMetrics } from "@steppe/pipeline";
import { type Clock, formatDuration, nowNs, parseDuration } from "@steppe/shared";
import { type CatalogCheck, type CatalogService, CheckStatus } from "@steppe/structs";

import { requirePermission, filterByAcl } from "../acl/identity.js";
import type { Access } from "../acl/rules.js";
import { CONSUL_API_VERSION } from "../catalog-names.js";
import { type CheckDefinition, parseCheck } from "../agent/check-definition.js";
import type { LocalAgent } from "../agent/local-agent.js";
import type { agentEndpoints } from "../endpoints/agent.js";
import { errors } from "../errors.js";
import { Fields } from "../fields.js";
import type { ConsulDependencies } from "../dependencies.js";
import { checkView, serviceRow, serviceView, statusOf } from "../catalog-rows.js";
import { memberView, nodeNameOf } from "./members.js";
import { applyQueryFilter } from "./query-filters.js";
import { TTL_MIN_NS } from "./sessions.js";

const HASH_WAIT_MAX_MS = 600_000;

/** The context of the handlers that both servers and node agents have. */
export interface AgentContext {
  readonly config: Pick<ServerContext["config"], "version">;
  readonly agent: Pick<ServerContext["agent"], "reload" | "leave">;
  readonly clock: Clock;
  readonly metrics: Metrics;
}

export type AgentDependencies = Pick<ConsulDependencies, "agent" | "nodeName" | "scriptChecks">;

type AgentHandlers = HandlersWith<typeof agentEndpoints, AgentContext>;
type Part<Names extends keyof AgentHandlers> = Pick<AgentHandlers, Names>;

export function agentHandlers(deps: ConsulDependencies): HandlersOf<typeof agentEndpoints> {
  return { ...localAgentHandlers(deps), ...serverHandlers(deps) };
}

/** The handlers about the agent itself and its local registrations. */
export function localAgentHandlers(deps: AgentDependencies): Omit<AgentHandlers, ServerNames> {
  return { ...agentInfoHandlers(deps), ...serviceHandlers(deps), ...checkHandlers(deps) };
}

type ServerNames = "readAgentSelf" | "listAgentMembers";

const serverHandlers = (deps: ConsulDependencies): Pick<HandlersOf<typeof agentEndpoints>, ServerNames> => ({
  readAgentSelf: (context) => ({ data: self(context, deps) }),
  listAgentMembers: (context, request) => {
    const { rows, headers } = filterByAcl(request, [...context.members.members()], (permissions, member) =>
      permissions.allows("node", "read", nodeNameOf(member)),
    );
    return { data: rows.map(memberView), headers };
  },
});

const done: LocalResult = {};

type AgentInfoNames = ("readAgentHost" | "readAgentVersion" | "reloadAgent") | ("readAgentMetrics" | "maintainAgent");

function agentInfoHandlers({ agent }: AgentDependencies): Part<AgentInfoNames> {
  return {
    readAgentHost: ({ clock }) => ({ data: host(clock) }),
    readAgentVersion: ({ config }) => ({
      data: {
        SHA: "",
        BuildDate: "1970-01-01T00:00:00Z",
        HumanVersion: CONSUL_API_VERSION,
        FIPS: "",
        Steppe: config.version,
      },
    }),
    reloadAgent: async (context) => {
      await context.agent.reload();
      return done;
    },
    readAgentMetrics: ({ metrics }, { source }) => renderMetrics(metrics, source),
    maintainAgent: (_, request) => {
      agent.setMaintenance(undefined, enableOf(request), request.query.get("reason") ?? "");
      return done;
    },
  };
}

type ServiceNames =
  | ("listAgentServices" | "readAgentService" | "registerAgentService" | "deregisterAgentService")
  | ("maintainAgentService" | "readAgentServiceHealthById" | "readAgentServiceHealthByName");

function serviceHandlers(deps: AgentDependencies): Part<ServiceNames> {
  const { agent } = deps;
  return {
    listAgentServices: (_, request) => {
      const { rows, headers } = filterByAcl(request, [...agent.services.values()], (permissions, row) =>
        permissions.allows("service", "read", row.ServiceName),
      );
      const views = rows.map((service) => agentServiceView(service, deps));
      return {
        data: Object.fromEntries(applyQueryFilter(request.query, views).map((view) => [view["ID"], view])),
        headers,
      };
    },
    readAgentService: (context, request) => hashedService(context, request, deps),
    registerAgentService: (_, request) => {
      const fields = new Fields(request.body);
      const service = { ...serviceRow(fields, deps.nodeName) };
      requireService(agent, request, "write", service.ServiceID);
      requirePermission(request, "service", "write", service.ServiceName);
      agent.registerService(
        service,
        serviceChecks(fields, service, deps),
        request.query.has("replace-existing-checks"),
      );
      return done;
    },
    deregisterAgentService: (_, request) => {
      requireService(agent, request, "write", request.params.id);
      agent.deregisterService(request.params.id);
      return done;
    },
    maintainAgentService: (_, request) => {
      requireService(agent, request, "write", request.params.id);
      agent.setMaintenance(request.params.id, enableOf(request), request.query.get("reason") ?? "");
      return done;
    },
    readAgentServiceHealthById: (_, request) => {
      const { params, query } = request;
      requireService(agent, request, "read", params.id);
      const service = agent.services.get(params.id);
      if (service === undefined) return { status: 404, text: `ServiceId ${params.id} not found` };
      return healthResponse([service], deps, query.get("format") === "text", true);
    },
    readAgentServiceHealthByName: (_, { params, query }) => {
      const services = [...agent.services.values()].filter((service) => service.ServiceName === params.name);
      if (services.length === 0) return { status: 404, text: `ServiceName ${params.name} Not Found` };
      return healthResponse(services, deps, query.get("format") === "text", false);
    },
  };
}

type CheckNames =
  | ("listAgentChecks" | "registerAgentCheck" | "deregisterAgentCheck" | "updateAgentCheck")
  | ("passAgentCheck" | "warnAgentCheck" | "failAgentCheck");

function checkHandlers(deps: AgentDependencies): Part<CheckNames> {
  const { agent } = deps;
  const ttl = (status: string) => (_: AgentContext, request: ParsedRequest<"id">) => {
    requireCheck(agent, request, request.params.id);
    agent.reportTtl(request.params.id, status, request.query.get("note") ?? "");
    return done;
  };
  return {
    listAgentChecks: (_, request) => {
      const all = [...agent.checks.values()].map(({ row }) => row);
      const { rows, headers } = filterByAcl(request, all, (permissions, { Node, ServiceID, ServiceName }) =>
        ServiceID === ""
          ? permissions.allows("node", "read", Node)
          : permissions.allows("service", "read", ServiceName),
      );
      const views = applyQueryFilter(request.query, rows.map(checkView));
      return { data: Object.fromEntries(views.map((view) => [view["CheckID"], view])), headers };
    },
    registerAgentCheck: (_, request) => {
      const fields = new Fields(request.body);
      const definition = allowedCheck(parseCheck(fields, fields.text("ServiceID"), "", ""), deps);
      if (agent.checks.has(definition.id)) requireCheck(agent, request, definition.id);
      if (definition.serviceID === "") requirePermission(request, "node", "write", agent.node.Node);
      else requireService(agent, request, "write", definition.serviceID);
      agent.registerCheck(definition);
      return done;
    },
    deregisterAgentCheck: (_, request) => {
      requireCheck(agent, request, request.params.id);
      agent.deregisterCheck(request.params.id);
      return done;
    },
    passAgentCheck: ttl(CheckStatus.passing),
    warnAgentCheck: ttl(CheckStatus.warning),
    failAgentCheck: ttl(CheckStatus.critical),
    updateAgentCheck: (_, request) => {
      const fields = new Fields(request.body);
      requireCheck(agent, request, request.params.id);
      agent.reportTtl(request.params.id, statusOf(fields.text("Status"), ""), fields.text("Output"));
      return done;
    },
  };
}

/** Checks the caller's permission on a local service. An unknown ID needs none. */
function requireService(agent: LocalAgent, request: ParsedRequest, access: Access, id: string): void {
  const service = agent.services.get(id);
  if (service !== undefined) requirePermission(request, "service", access, service.ServiceName);
}

/** Changing a check needs write permission on its service, or on the node for a node check. */
function requireCheck(agent: LocalAgent, request: ParsedRequest, id: string): void {
  const { ServiceID, ServiceName, Node } = agent.check(id).row;
  if (ServiceID === "") requirePermission(request, "node", "write", Node);
  else requirePermission(request, "service", "write", ServiceName);
}

function enableOf({ query }: ParsedRequest): boolean {
  const enable = query.bool("enable");
  if (enable === undefined) throw errors.missingEnable();
  return enable;
}

/** Parses `Check` and `Checks` of a service registration. Unnamed checks are named after the service. */
function serviceChecks(fields: Fields, service: CatalogService, deps: AgentDependencies): CheckDefinition[] {
  const single = fields.object("Check");
  const all = [...(single === undefined ? [] : [single]), ...fields.objects("Checks")];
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

function agentServiceView(service: CatalogService, deps: AgentDependencies): Record<string, unknown> {
  const { CreateIndex: _, ModifyIndex: __, Connect: ___, Proxy: ____, ...view } = serviceView(service);
  return { ...view, Datacenter: deps.agent.node.Datacenter };
}

/** Reads a local service. With `?hash=`, blocks until the hash of its content differs from the client's. */
async function hashedService(
  context: AgentContext,
  request: ParsedRequest<"id">,
  deps: AgentDependencies,
): Promise<LocalResult> {
  const known = request.query.get("hash") ?? "";
  const waitNs = parseDuration(request.query.get("wait") ?? "") ?? 300e9;
  const deadlineMs = context.clock.monotonicMs() + Math.min(waitNs / 1e6, HASH_WAIT_MAX_MS);
  for (;;) {
    const service = deps.agent.services.get(request.params.id);
    if (service === undefined) return { status: 404, text: `unknown service ID: ${request.params.id}` };
    requirePermission(request, "service", "read", service.ServiceName);
    const view = agentServiceView(service, deps);
    const hash = createHash("sha256").update(JSON.stringify(view)).digest("hex").slice(0, 16);
    const remainingMs = deadlineMs - context.clock.monotonicMs();
    if (hash !== known || remainingMs <= 0)
      return { data: { ...view, ContentHash: hash }, headers: { "X-Consul-Contenthash": hash } };
    await deps.agent.nextChange(remainingMs, request.source.signal);
  }
}

const RANK: Readonly<Record<string, number>> = { passing: 0, warning: 1, critical: 2, maintenance: 3 };
const STATUS_CODE: Readonly<Record<string, number>> = { passing: 200, warning: 429, critical: 503, maintenance: 503 };

/** Responds with the worst status of the services. Maintenance is worse than critical. */
function healthResponse(
  services: readonly CatalogService[],
  deps: AgentDependencies,
  text: boolean,
  single: boolean,
): LocalResult {
  const all = services.map((service) => {
    const nodeChecks = deps.agent.checksOf("");
    const checks = [...nodeChecks, ...deps.agent.checksOf(service.ServiceID)];
    return {
      AggregatedStatus: aggregated(checks),
      Service: agentServiceView(service, deps),
      Checks: checks.map(checkView),
    };
  });
  const worst = all.reduce((status, one) => worse(status, one.AggregatedStatus), "passing");
  const status = STATUS_CODE[worst] ?? 503;
  if (text) return { status, text: worst };
  return { status, data: single ? all[0] : all };
}

const worse = (a: string, b: string): string => ((RANK[a] ?? 0) >= (RANK[b] ?? 0) ? a : b);

function aggregated(checks: readonly CatalogCheck[]): string {
  const status = (check: CatalogCheck): string => (check.Type === "maintenance" ? "maintenance" : check.Status);
  return checks.reduce((worst, check) => worse(worst, status(check)), "passing");
}

/** The configuration in `/v1/agent/self`. Patroni reads the minimum session TTL from `Config`, in nanoseconds. */
export function selfConfig(agent: {
  readonly region: string;
  readonly nodeName: string;
  readonly nodeID: string;
  readonly server: boolean;
  readonly translateWanAddresses?: boolean;
}) {
  const { region, nodeName, nodeID, server, translateWanAddresses = false } = agent;
  return {
    Config: {
      Datacenter: region,
      PrimaryDatacenter: region,
      NodeName: nodeName,
      NodeID: nodeID,
      Revision: "",
      Server: server,
      Version: CONSUL_API_VERSION,
      BuildDate: "1970-01-01T00:00:00Z",
      SessionTTLMin: TTL_MIN_NS,
    },
    DebugConfig: { SessionTTLMin: formatDuration(TTL_MIN_NS), TranslateWANAddrs: translateWanAddresses },
  };
}

function self({ config, members, raft }: ServerContext, deps: ConsulDependencies): unknown {
  const member = members.members().find((other) => other.id === config.id);
  const { nodeName, translateWanAddresses: translateWanAddresses } = deps;
  return {
    ...selfConfig({ region: config.region, nodeName, nodeID: config.id, server: true, translateWanAddresses }),
    Coord: null,
    Member: member === undefined ? null : memberView(member),
    Meta: deps.agent.node.Meta,
    Stats: {
      consul: { server: "true", leader: String(raft.isLeader()), leader_addr: raft.leader()?.address ?? "" },
      raft: { term: String(raft.term()), state: raft.isLeader() ? "Leader" : "Follower" },
      steppe: { version: config.version },
    },
  };
}

function host(clock: Clock): unknown {
  return {
    Memory: { total: os.totalmem(), available: os.freemem() },
    CPU: os.cpus().map(({ model, speed }, cpu) => ({ cpu, modelName: model, mhz: speed })),
    Host: { hostname: os.hostname(), os: os.platform(), kernelVersion: os.release(), uptime: Math.floor(os.uptime()) },
    CollectionTime: nowNs(clock),
    Errors: null,
  };
}
