import type { Identity, ParsedRequest, ReadResult } from "@steppe/pipeline";
import type { ServerContext } from "@steppe/server-context";
import { parseDuration } from "@steppe/shared";
import { caselessName, type ReadView } from "@steppe/state";
import { CheckStatus, type PreparedQuery, PreparedQuerySecrets, redacted } from "@steppe/structs";

import { filterByAcl } from "../../access/identity.js";
import { checkView, nodeView, serviceView } from "../../catalog-rows.js";
import { NO_PEERING } from "../../endpoints/unsupported.js";
import { errors } from "../../errors.js";
import type { Fields } from "../../fields.js";
import { byDistance } from "./coordinates.js";
import { type QueriedService, renderQuery, templatePattern } from "./query-templates.js";
import {
  canReadInstance,
  failSilentInstances,
  instancesOf,
  passSilentInstances,
  type ServiceInstance,
} from "./service-instances.js";

const PREFIX_TEMPLATE = "name_prefix_match";

/** Replaces a query's token in responses. An update that sends it back leaves the token unchanged. */
const HIDDEN = "<hidden>";

/** A prepared query as clients see it. Its token is shown only to callers that could read all secrets anyway. */
export function queryView(row: PreparedQuery, withToken: boolean): Record<string, unknown> {
  const { ID, Name, Session, Template, Service, DNS, CreateIndex, ModifyIndex } = row;
  return {
    ID,
    Name,
    Session,
    Token: (withToken ? row : redacted(PreparedQuerySecrets, row, HIDDEN)).Token,
    Template,
    Service: serviceAsWritten(Service as unknown as QueriedService),
    DNS,
    CreateIndex,
    ModifyIndex,
  };
}

/** The stored `Datacenters` end with those of `Targets`, because a failover in any version reads only that list. */
function serviceAsWritten(service: QueriedService): QueriedService {
  const { Datacenters, Targets = [] } = service.Failover;
  const own = Datacenters.slice(0, Datacenters.length - Targets.length);
  return { ...service, Failover: { ...service.Failover, Datacenters: own } };
}

/** @throws `invalidQuery`, `notSupported` */
function parseFailover(fields: Fields | undefined): QueriedService["Failover"] {
  const NearestN = fields?.number("NearestN") ?? 0;
  if (NearestN < 0) throw errors.invalidQuery({ reason: `Bad NearestN '${NearestN}', must be >= 0` });
  const Targets = (fields?.objects("Targets") ?? []).map((target) => {
    if (target.text("Peer") !== "") throw errors.notSupported({ what: "A failover to a Peer", reason: NO_PEERING });
    return { Peer: "", Datacenter: target.text("Datacenter") };
  });
  const Datacenters = [...(fields?.texts("Datacenters") ?? []), ...Targets.map(({ Datacenter }) => Datacenter)];
  return { NearestN, Datacenters, ...(Targets.length > 0 && { Targets }) };
}

/** Ignoring these criteria would return other instances than the client has asked for. @throws `notSupported` */
function refuseUnsupported(service: Fields): void {
  if (service.bool("Connect"))
    throw errors.notSupported({ what: "A query with Connect", reason: "use /v1/health/connect/SERVICE" });
  for (const name of ["Peer", "SamenessGroup"])
    if (service.text(name) !== "") throw errors.notSupported({ what: `A query with ${name}`, reason: NO_PEERING });
}

/** @throws `invalidQuery`, `notSupported` */
export function parseQuery(fields: Fields, id: string, existing?: PreparedQuery): PreparedQuery {
  const service = fields.object("Service");
  if (service === undefined || service.text("Service") === "")
    throw errors.invalidQuery({ reason: "Must provide a Service name to query" });
  const template = fields.object("Template");
  const type = template?.text("Type") ?? "";
  if (type !== "" && type !== PREFIX_TEMPLATE) throw errors.invalidQuery({ reason: `Bad Template.Type '${type}'` });
  templatePattern(template?.text("Regexp") ?? "");
  refuseUnsupported(service);
  const ttl = fields.object("DNS")?.text("TTL") ?? "";
  if (ttl !== "" && (parseDuration(ttl) ?? -1) < 0)
    throw errors.invalidQuery({ reason: `Bad DNS TTL '${ttl}': use a duration such as 10s` });
  const token = fields.text("Token");
  return {
    ID: id,
    Name: fields.text("Name"),
    Session: fields.text("Session"),
    Token: token === HIDDEN ? (existing?.Token ?? "") : token,
    Template: {
      Type: type,
      Regexp: template?.text("Regexp") ?? "",
      RemoveEmptyTags: template?.bool("RemoveEmptyTags") ?? false,
    },
    Service: {
      Service: service.text("Service"),
      SamenessGroup: "",
      Failover: parseFailover(service.object("Failover")),
      OnlyPassing: service.bool("OnlyPassing"),
      IgnoreCheckIDs: service.texts("IgnoreCheckIDs"),
      Near: service.text("Near"),
      Tags: service.texts("Tags"),
      NodeMeta: service.textMap("NodeMeta"),
      ServiceMeta: service.textMap("ServiceMeta"),
      Connect: false,
      Peer: "",
    },
    DNS: { TTL: ttl },
    CreateIndex: 0,
    ModifyIndex: 0,
  };
}

/**
 * Finds a query by ID, by name, or by the longest matching template prefix. Names are case-insensitive, as in DNS.
 * @throws `queryNotFound`
 */
export function resolveQuery(view: ReadView, idOrName: string): PreparedQuery {
  const wanted = caselessName(idOrName);
  const sameName = view.byIndex("preparedQueries", "byName", wanted);
  const found = view.get("preparedQueries", idOrName) ?? sameName.find(({ Name }) => Name === idOrName) ?? sameName[0];
  if (found !== undefined) return found;
  let best: PreparedQuery | undefined;
  for (const query of view.scan("preparedQueries")) {
    if (query.Template.Type !== PREFIX_TEMPLATE || !wanted.startsWith(caselessName(query.Name))) continue;
    if (best === undefined || query.Name.length > best.Name.length) best = query;
  }
  if (best === undefined) throw errors.queryNotFound();
  return best;
}

/** The token with which a query runs, or "" if it has none or this server does not know the query. */
export function queryToken(view: ReadView, idOrName: string): string {
  try {
    return resolveQuery(view, idOrName).Token;
  } catch {
    return "";
  }
}

/** The query with its template filled in, as it would run. */
export function explainQuery(query: PreparedQuery, name: string, nodeName: string, withToken: boolean): unknown {
  return { Query: { ...queryView(query, withToken), Service: serviceAsWritten(renderQuery(query, name, nodeName)) } };
}

/** A service instance as clients and other regions see it. */
export interface InstanceView {
  readonly Node: {
    readonly Node: string;
    readonly Datacenter?: string;
    readonly Address: string;
    readonly Meta: Readonly<Record<string, string>>;
  };
  readonly Service: {
    readonly ID?: string;
    readonly Service: string;
    readonly Address: string;
    readonly Port: number;
    readonly Tags: readonly string[];
    readonly Meta: Readonly<Record<string, string>>;
    readonly Weights: { readonly Passing: number; readonly Warning: number };
  };
  readonly Checks: readonly { readonly CheckID: string; readonly Status: string }[];
}

/**
 * The result of a query, with its criteria in `Wanted`. The receiving agent uses them to fail over to other regions.
 */
export interface ExecutedQuery {
  readonly Service: string;
  readonly Nodes: readonly InstanceView[];
  readonly DNS: { readonly TTL: string };
  readonly Datacenter: string;
  readonly Failovers: number;
  readonly Wanted: QueriedService;
}

/** Finds the query's healthy instances in this region, filtered by the query's token or else by the caller's. */
export function executeQuery(
  view: ReadView,
  request: ParsedRequest<"id">,
  { config }: ServerContext,
  identityOf: (secret: string) => Identity,
): ReadResult {
  const query = resolveQuery(view, request.params.id);
  const identity = query.Token === "" ? request.identity : identityOf(query.Token);
  const agent = request.query.get("agent") ?? "";
  const wanted = renderQuery(query, request.params.id, agent);
  const isWanted = ({ node, service, checks }: ServiceInstance): boolean =>
    matches({ nodeMeta: node.Meta, meta: service.ServiceMeta, tags: service.ServiceTags, checks }, wanted);
  const hasFailover = wanted.Failover.NearestN > 0 || wanted.Failover.Datacenters.length > 0;
  const registered = instancesOf(view, wanted.Service);
  const all = (hasFailover ? registered : passSilentInstances(registered)).filter(isWanted);
  const { rows, headers } = filterByAcl({ ...request, identity }, all, canReadInstance);
  const found = failSilentInstances(rows).filter(isWanted);
  const near = request.query.get("near") ?? (wanted.Near === "_agent" ? agent : wanted.Near);
  const sorted = byDistance(view, request, rotated(found, view.index), ({ node }) => node.Node, near);
  const limit = request.query.integer("limit") ?? 0;
  const Nodes = (limit > 0 ? sorted.slice(0, limit) : sorted).map(({ node, service: row, checks }) => ({
    Node: nodeView(node),
    Service: serviceView(row),
    Checks: checks.map(checkView),
  }));
  const data = {
    Service: wanted.Service,
    Nodes,
    DNS: query.DNS,
    Datacenter: config.region,
    Failovers: 0,
    Wanted: wanted,
  };
  return { data, index: view.tableIndex("preparedQueries"), headers };
}

/** Whether an instance from another region matches the query. */
export const matchesInstance = ({ Node, Service, Checks }: InstanceView, wanted: QueriedService): boolean =>
  matches({ nodeMeta: Node.Meta, meta: Service.Meta, tags: Service.Tags, checks: Checks }, wanted);

interface Candidate {
  readonly nodeMeta: Readonly<Record<string, string>>;
  readonly meta: Readonly<Record<string, string>>;
  readonly tags: readonly string[];
  readonly checks: readonly { readonly CheckID: string; readonly Status: string }[];
}

function matches({ nodeMeta, meta, tags, checks }: Candidate, wanted: QueriedService): boolean {
  const relevant = checks.filter((check) => !wanted.IgnoreCheckIDs.includes(check.CheckID));
  const unhealthy = relevant.some(({ Status }) =>
    wanted.OnlyPassing ? Status !== CheckStatus.passing : Status === CheckStatus.critical,
  );
  if (unhealthy) return false;
  const own = new Set(tags.map((tag) => tag.toLowerCase()));
  const tagged = wanted.Tags.every((tag) =>
    tag.startsWith("!") ? !own.has(tag.slice(1).toLowerCase()) : own.has(tag.toLowerCase()),
  );
  return tagged && includes(nodeMeta, wanted.NodeMeta) && includes(meta, wanted.ServiceMeta);
}

const includes = (meta: Readonly<Record<string, string>>, wanted: Readonly<Record<string, string>>): boolean =>
  Object.entries(wanted).every(([key, value]) => meta[key] === value);

/** Spreads load over the instances by rotating the list by the state's index. */
function rotated<T>(rows: readonly T[], seed: number): T[] {
  if (rows.length === 0) return [];
  const start = seed % rows.length;
  return [...rows.slice(start), ...rows.slice(0, start)];
}
