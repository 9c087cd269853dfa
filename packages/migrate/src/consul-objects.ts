import { type AclToken, type Intention, MIRROR_CATALOG_NODE } from "@steppe/structs";
import { StatusError } from "@steppe/shared";

import { type ClusterApi, ignoring, mapConcurrently } from "./clusters.js";
import { errors } from "./errors.js";
import { isOwnSecret, SAME_SECRET } from "./nomad-objects.js";
import {
  hasExpired,
  hashRevision,
  type Indexed,
  listed,
  type ObjectKind,
  omit,
  type Original,
  readFrom,
} from "./originals.js";

/** The check of every node that runs an agent. Other nodes are external. */
export const AGENT_CHECK = "serfHealth";

const GLOBAL_MANAGEMENT = "00000000-0000-0000-0000-000000000001";
const BUILT_IN_POLICIES = [GLOBAL_MANAGEMENT, "00000000-0000-0000-0000-000000000002"];
const INTENTIONS = "service-intentions";
/** Consul has no list of all config entries. Steppe refuses the kinds that it lacks, so that the report names them. */
const CONFIG_KINDS = [
  "service-defaults",
  "proxy-defaults",
  "service-resolver",
  "service-router",
  "service-splitter",
  INTENTIONS,
  "mesh",
  "exported-services",
  "jwt-provider",
  "control-plane-request-limit",
  "ingress-gateway",
  "terminating-gateway",
  "api-gateway",
  "http-route",
  "tcp-route",
  "inline-certificate",
];

type Identified = Indexed & { readonly ID: string; readonly Name?: string };

interface ConsulToken extends Indexed {
  readonly AccessorID: string;
  readonly SecretID: string;
  readonly Description: string;
  readonly Policies?: readonly { readonly ID: string }[] | null;
  readonly ExpirationTime?: string;
  readonly Legacy?: boolean;
}

export interface ConsulSettings {
  readonly datacenter: string;
  readonly hasAcls: boolean;
  /** Whether a request that no rule covers is allowed. */
  readonly allowsByDefault: boolean;
}

const isManagement = ({ Policies }: ConsulToken): boolean =>
  (Policies ?? []).some(({ ID }) => ID === GLOBAL_MANAGEMENT);

/** @throws unless ACLs are off or the token is a management token */
export async function consulSettings(api: ClusterApi): Promise<ConsulSettings> {
  const token = await api.get<ConsulToken>("/v1/acl/token/self").catch(ignoring(401));
  // Lists hide what a token may not read, and the copy would take that for deletions.
  if (token !== undefined && !isManagement(token))
    throw errors.invalid({ reason: "set -consul-token to a token with global-management, so that nothing is hidden" });
  type Policy = { ACLDefaultPolicy?: string };
  type Agent = { Config?: { Datacenter?: string }; DebugConfig?: Policy & { ACLResolverSettings?: Policy } };
  const { Config, DebugConfig } = await api.get<Agent>("/v1/agent/self");
  const policy = DebugConfig?.ACLResolverSettings?.ACLDefaultPolicy ?? DebugConfig?.ACLDefaultPolicy;
  const hasAcls = token !== undefined;
  return { datacenter: Config?.Datacenter ?? "", hasAcls, allowsByDefault: !hasAcls || policy === "allow" };
}

const byID = (path: string, single: string) => async (api: ClusterApi) =>
  (await api.list<Identified>(path))
    .filter(({ ID }) => !BUILT_IN_POLICIES.includes(ID))
    .map((row) => ({ ...readFrom(api, `${single}/${row.ID}`, row.ID, row), name: row.Name ?? row.ID }));

/** Consul's objects, each after those that it refers to. */
export function consulKinds(hasAcls: boolean, ownToken: AclToken | undefined): ObjectKind[] {
  const acls: ObjectKind[] = [
    { kind: "consulPolicy", title: "Consul policies", list: byID("/v1/acl/policies", "/v1/acl/policy") },
    { kind: "consulRole", title: "Consul roles", list: byID("/v1/acl/roles", "/v1/acl/role") },
    { kind: "consulAuthMethod", title: "Consul auth methods", list: listAuthMethods },
    {
      kind: "consulBindingRule",
      title: "Consul binding rules",
      list: byID("/v1/acl/binding-rules", "/v1/acl/binding-rule"),
    },
    { kind: "consulToken", title: "Consul tokens", list: (api) => listTokens(api, ownToken) },
  ];
  return [
    ...(hasAcls ? acls : []),
    { kind: "key", title: "keys", list: listKeys },
    { kind: "externalService", title: "external services", list: listExternalServices },
    { kind: "query", title: "prepared queries", list: listQueries },
    { kind: "configEntry", title: "config entries and intentions", list: listConfigEntries },
  ];
}

async function listAuthMethods(api: ClusterApi): Promise<Original[]> {
  const stubs = await api.list<Indexed & { Name: string }>("/v1/acl/auth-methods");
  return stubs.map((row) => readFrom(api, `/v1/acl/auth-method/${encodeURIComponent(row.Name)}`, row.Name, row));
}

async function listTokens(api: ClusterApi, ownToken: AclToken | undefined): Promise<Original[]> {
  const stubs = (await api.list<ConsulToken>("/v1/acl/tokens")).filter((stub) => !hasExpired(stub.ExpirationTime));
  return mapConcurrently(stubs, async (stub) => {
    const { AccessorID, Description } = stub;
    // For a deleted token Consul responds with 403.
    const load = () => api.get<ConsulToken>(`/v1/acl/token/${AccessorID}`).catch(unlessNotFound);
    const original = { ...listed(AccessorID, stub), load, name: `${AccessorID} (${Description})` };
    if (stub.Legacy) return omit(original, "loss", "it is a legacy token: upgrade it in Consul, and copy again");
    return isManagement(stub) && isOwnSecret(await load(), ownToken)
      ? omit(original, "warning", SAME_SECRET)
      : original;
  });
}

function unlessNotFound(error: unknown): undefined {
  if (error instanceof StatusError && /not found|does not exist/i.test(error.message)) return undefined;
  throw error;
}

async function listKeys(api: ClusterApi): Promise<Original[]> {
  const path = "/v1/kv/?recurse";
  const text = (await api.read(path).catch(ignoring(404)))?.text ?? "[]";
  // Flags have 64 bits, and JSON.parse would round them. The pattern cannot match inside a string, where a quote is
  // always escaped.
  const exact = text.replaceAll(/([{,]\s*"Flags":\s*)(\d+)/g, '$1"$2"');
  return api.parse<(Indexed & { Key: string })[]>(exact, path).map((row) => listed(row.Key, row));
}

/** Services on nodes with an agent are left out: they register again with their new agent. */
async function listExternalServices(api: ClusterApi): Promise<Original[]> {
  type Check = { Node: string; CheckID: string; ServiceID: string };
  type NodeServices = { Node: object; Services: Record<string, { ID: string }> | null } | null;
  // The nodes are read first, so that the check of a new agent's node is not missed.
  const nodes = await api.list<{ Node: string }>("/v1/catalog/nodes");
  const checks = await api.list<Check>("/v1/health/state/any");
  const agents = new Set(checks.filter(({ CheckID }) => CheckID === AGENT_CHECK).map(({ Node }) => Node));
  const external = nodes.filter(({ Node }) => !agents.has(Node) && Node !== MIRROR_CATALOG_NODE);
  const perNode = await mapConcurrently(external, async ({ Node: name }) => {
    const found = await api.get<NodeServices>(`/v1/catalog/node/${encodeURIComponent(name)}`);
    const own = checks.filter(({ Node }) => Node === name);
    return Object.values(found?.Services ?? {}).map((Service): Original => {
      const Checks = own.filter(({ ServiceID }) => ServiceID === "" || ServiceID === Service.ID);
      const value = { Node: found?.Node, Service, Checks };
      const indexes = [found?.Node, Service, ...Checks].map((row) => (row as Partial<Indexed>).ModifyIndex);
      return { key: `${name}/${Service.ID}`, revision: hashRevision(indexes), load: () => Promise.resolve(value) };
    });
  });
  return perNode.flat();
}

async function listQueries(api: ClusterApi): Promise<Original[]> {
  // The ID of a query without a name is all that a client needs to run it, so the report shortens it.
  return (await api.list<Identified>("/v1/query")).map((row) => ({
    ...listed(row.ID, row),
    name: row.Name || row.ID.slice(0, 8),
  }));
}

async function listConfigEntries(api: ClusterApi): Promise<Original[]> {
  const perKind = await mapConcurrently(CONFIG_KINDS, async (kind) => {
    const rows = await api.list<Indexed & { Name?: string }>(`/v1/config/${kind}`).catch((error: unknown) => {
      if (error instanceof StatusError && /invalid config entry kind/i.test(error.message)) return undefined;
      throw error;
    });
    if (rows === undefined) return kind === INTENTIONS ? listOlderIntentions(api) : [];
    return rows.map((row) => listed(`${kind}/${row.Name || kind}`, row));
  });
  return perKind.flat();
}

/** Before version 1.9, intentions are no config entries. This makes the entries that later versions would have. */
async function listOlderIntentions(api: ClusterApi): Promise<Original[]> {
  const all = await api.list<Intention>("/v1/connect/intentions");
  const byDestination = Map.groupBy(all, (intention) => intention.DestinationName);
  return [...byDestination].map(([Name, intentions]) => {
    const Sources = intentions.map((one) => ({
      Name: one.SourceName,
      Action: one.Action,
      Description: one.Description,
      LegacyID: one.ID,
      LegacyMeta: one.Meta,
      LegacyCreateTime: one.CreatedAt,
      LegacyUpdateTime: one.UpdatedAt,
    }));
    const revision = hashRevision(intentions.map(({ ModifyIndex }) => ModifyIndex));
    return { key: `${INTENTIONS}/${Name}`, revision, load: () => Promise.resolve({ Kind: INTENTIONS, Name, Sources }) };
  });
}
