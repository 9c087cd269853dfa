import { createHash } from "node:crypto";
import os from "node:os";

import { type HandlersOf, type ServerContext, serverStatistics } from "@steppe/server-context";
import { type HandlersWith, type LocalResult, type Metrics, type ParsedRequest, renderMetrics } from "@steppe/pipeline";
import { type Clock, formatDuration, type Logger, nowNs, NS_PER_MS, parseDuration } from "@steppe/shared";
import { type CatalogCheck, type CatalogService, CheckStatus } from "@steppe/structs";

import { requirePermission, filterByAcl } from "../../access/identity.js";
import type { LocalAgent } from "../../agent/local-agent.js";
import { CONSUL_API_VERSION } from "../../catalog-names.js";
import { checkView, serviceView, statusOf } from "../../catalog-rows.js";
import type { ConsulDependencies } from "../../dependencies.js";
import type { agentEndpoints } from "../../endpoints/cluster/agent.js";
import { errors } from "../../errors.js";
import { Fields } from "../../fields.js";
import { TTL_MIN_NS } from "../keys/sessions.js";
import { countMembers, listMembers, memberView, otherRegions } from "../members.js";
import { authorizeConnection } from "../mesh/intentions.js";
import { applyQueryFilter } from "../query-filters.js";
import {
  type AgentDependencies,
  changeRegistrations,
  registerCheck,
  registerService,
  requireCheck,
  requireService,
} from "../services/agent-registrations.js";

const HASH_WAIT_MAX_MS = 600_000;
/** How soon a waiting proxy learns of changed defaults. */
const DEFAULTS_POLL_MS = 10_000;

/** The context of the handlers that both servers and node agents have. */
export interface AgentContext {
  readonly config: Pick<ServerContext["config"], "version">;
  readonly agent: Pick<ServerContext["agent"], "reload" | "leave">;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly metrics: Metrics;
}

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
    const wan = request.query.bool("wan") === true;
    const { rows, headers } = filterByAcl(request, listMembers(context, wan), (permissions, { node }) =>
      permissions.allows("node", "read", node),
    );
    return { data: rows.map(({ view }) => view), headers };
  },
});

const done: LocalResult = {};

type AgentInfoNames = ("readAgentHost" | "readAgentVersion" | "reloadAgent") | ("readAgentMetrics" | "maintainAgent");

function agentInfoHandlers(deps: AgentDependencies): Part<AgentInfoNames> {
  const { agent } = deps;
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
      changeRegistrations(request, deps, () =>
        agent.setMaintenance(undefined, enableOf(request), request.query.get("reason") ?? ""),
      );
      return done;
    },
  };
}

type ServiceNames =
  | ("listAgentServices" | "readAgentService" | "registerAgentService" | "deregisterAgentService")
  | ("maintainAgentService" | "readAgentServiceHealthById" | "readAgentServiceHealthByName" | "authorizeConnection");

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
    authorizeConnection: (_, request) => authorizeConnection(request, deps),
    registerAgentService: ({ logger }, request) => {
      changeRegistrations(request, deps, () => registerService(request, deps, logger));
      return done;
    },
    deregisterAgentService: (_, request) => {
      requireService(agent, request, "write", request.params.id);
      changeRegistrations(request, deps, () => agent.deregisterService(request.params.id));
      return done;
    },
    maintainAgentService: (_, request) => {
      requireService(agent, request, "write", request.params.id);
      changeRegistrations(request, deps, () =>
        agent.setMaintenance(request.params.id, enableOf(request), request.query.get("reason") ?? ""),
      );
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
    changeRegistrations(request, deps, () =>
      agent.reportTtl(request.params.id, status, request.query.get("note") ?? ""),
    );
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
      changeRegistrations(request, deps, () => registerCheck(request, deps));
      return done;
    },
    deregisterAgentCheck: (_, request) => {
      requireCheck(agent, request, request.params.id);
      changeRegistrations(request, deps, () => agent.deregisterCheck(request.params.id));
      return done;
    },
    passAgentCheck: ttl(CheckStatus.passing),
    warnAgentCheck: ttl(CheckStatus.warning),
    failAgentCheck: ttl(CheckStatus.critical),
    updateAgentCheck: (_, request) => {
      const fields = new Fields(request.body);
      requireCheck(agent, request, request.params.id);
      const status = statusOf(fields.text("Status"), "");
      changeRegistrations(request, deps, () => agent.reportTtl(request.params.id, status, fields.text("Output")));
      return done;
    },
  };
}

function enableOf({ query }: ParsedRequest): boolean {
  const enable = query.bool("enable");
  if (enable === undefined) throw errors.missingEnable();
  return enable;
}

function agentServiceView(service: CatalogService, deps: AgentDependencies): Record<string, unknown> {
  const { CreateIndex: _, ModifyIndex: __, Connect, Proxy, ...view } = serviceView(service);
  const mesh = { ...(service.ServiceProxy && { Proxy }), ...(service.ServiceNative && { Connect }) };
  return { ...view, ...mesh, Datacenter: deps.agent.node.Datacenter };
}

/** Adds `proxy-defaults`, and the protocol of `service-defaults`, to a proxy's configuration. */
async function withDefaults(service: CatalogService, { readServers }: AgentDependencies): Promise<CatalogService> {
  const { ServiceProxy: proxy } = service;
  if (proxy?.DestinationServiceName === undefined) return service;
  const read = async (entry: string): Promise<{ Config?: object; Protocol?: string }> => {
    const { status, data } = await readServers(`/v1/config/${entry}?`);
    return status === 200 ? (data as object) : {};
  };
  const { Config: common } = await read("proxy-defaults/global");
  const { Protocol: protocol } = await read(`service-defaults/${encodeURIComponent(proxy.DestinationServiceName)}`);
  const Config = { ...common, ...(protocol && { protocol }), ...proxy.Config };
  return Object.keys(Config).length === 0 ? service : { ...service, ServiceProxy: { ...proxy, Config } };
}

/** Reads a local service. With `?hash=`, blocks until the hash of its content differs from the client's. */
async function hashedService(
  context: AgentContext,
  request: ParsedRequest<"id">,
  deps: AgentDependencies,
): Promise<LocalResult> {
  const known = request.query.get("hash") ?? "";
  const waitNs = parseDuration(request.query.get("wait") ?? "") ?? 300e9;
  const deadlineMs = context.clock.monotonicMs() + Math.min(waitNs / NS_PER_MS, HASH_WAIT_MAX_MS);
  for (;;) {
    const service = deps.agent.services.get(request.params.id);
    if (service === undefined) return { status: 404, text: `unknown service ID: ${request.params.id}` };
    requirePermission(request, "service", "read", service.ServiceName);
    const view = agentServiceView(await withDefaults(service, deps), deps);
    if (deps.agent.services.get(request.params.id) !== service) continue;
    const hash = createHash("sha256").update(JSON.stringify(view)).digest("hex").slice(0, 16);
    const remainingMs = deadlineMs - context.clock.monotonicMs();
    if (hash !== known || remainingMs <= 0 || request.source.signal?.aborted === true)
      return { data: { ...view, ContentHash: hash }, headers: { "X-Consul-Contenthash": hash } };
    await deps.agent.nextChange(
      Math.min(remainingMs, service.ServiceProxy ? DEFAULTS_POLL_MS : Infinity),
      request.source.signal,
    );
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
    // `consul debug` reads `EnableDebug`, to skip Go's profiles.
    DebugConfig: {
      EnableDebug: false,
      SessionTTLMin: formatDuration(TTL_MIN_NS),
      TranslateWANAddrs: translateWanAddresses,
    },
  };
}

/** The sections of `consul info` that servers and node agents both have. */
export function agentStatistics(agent: LocalAgent, version: string): Record<string, Record<string, string>> {
  const checks = [...agent.checks.values()];
  const count = (type: string): string => String(checks.filter(({ definition }) => definition.type === type).length);
  return {
    agent: {
      check_monitors: count("script"),
      check_ttls: count("ttl"),
      checks: String(checks.length),
      services: String(agent.services.size),
    },
    build: { prerelease: "", revision: "", version: CONSUL_API_VERSION },
    steppe: { version },
  };
}

function self(context: ServerContext, deps: ConsulDependencies): unknown {
  const { config, members, raft, acl } = context;
  const { serf, ...statistics } = serverStatistics(context);
  const member = members.members().find((other) => other.id === config.id);
  const { nodeName, translateWanAddresses: translateWanAddresses } = deps;
  return {
    ...selfConfig({ region: config.region, nodeName, nodeID: config.id, server: true, translateWanAddresses }),
    Coord: null,
    Member: member === undefined ? null : memberView(member),
    Meta: deps.agent.node.Meta,
    Stats: {
      ...agentStatistics(deps.agent, config.version),
      ...statistics,
      consul: {
        acl: acl.enabled ? "enabled" : "disabled",
        bootstrap: String(members.self().expect === 1),
        known_datacenters: String(otherRegions(context).length + 1),
        leader: String(raft.isLeader()),
        leader_addr: raft.leader()?.address ?? "",
        server: "true",
      },
      serf_lan: { ...serf, ...countMembers(listMembers(context, false)) },
      serf_wan: serf,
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
