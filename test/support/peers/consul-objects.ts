// The objects of Consul's API, each with random contents and with the endpoints that write it. `checkReadBack` states
// what must hold for all of them, in Steppe and in the real Consul.
import { expect } from "@jest/globals";
import * as fc from "fast-check";

/** Sends a request that must succeed, and returns its JSON, if it has any. */
export type Send = (line: string, body?: unknown) => Promise<ReturnType<typeof JSON.parse>>;

export interface ObjectKind {
  readonly name: string;
  /** The names of the rows of the endpoint table that `write` uses. */
  readonly endpoints: readonly string[];
  /** Fields that the write may leave out. */
  readonly optional: Record<string, fc.Arbitrary<unknown>>;
  readonly required?: Record<string, fc.Arbitrary<unknown>>;
  /** Optional fields that Consul 1.7.3 does not have. */
  readonly newer?: Record<string, fc.Arbitrary<unknown>>;
  /** Set if Consul 1.7.3 does not have the object. */
  readonly isNewer?: boolean;
  /** What a field reads as if it was left out, unless that is an empty value. */
  readonly defaults?: object;
  /** Set if keys can also be written in snake case. Their letter case never matters. */
  readonly snakeCase?: boolean;
  /** Creates the object, or replaces the one with this `id`. Returns its ID. `name` is new for each object. */
  write(send: Send, body: object, name: string, id?: string): Promise<string>;
  read(send: Send, id: string): Promise<object>;
}

const word = fc.constantFrom("a", "web", "db-1");
const text = fc.constantFrom("", "x", "Two words", 'ü "quoted"');
const words = fc.uniqueArray(word, { maxLength: 2 });
const meta = fc.dictionary(fc.constantFrom("snake_case", "CamelCase"), word);
const port = fc.constantFrom(1, 80, 65_535);
const duration = fc.constantFrom("30s", "1m30s");
const some = (fields: Record<string, fc.Arbitrary<unknown>>) => fc.record(fields, { requiredKeys: [] });
const one = (item: fc.Arbitrary<unknown>) => fc.array(item, { maxLength: 1 });

/** The fields whose keys the user chooses. */
const MAPS = new Set(["Meta", "NodeMeta", "ServiceMeta", "TaggedAddresses", "Header", "Subsets", "Config"]);

const aclObject = (path: string, key: string, fixed: (name: string) => object) => ({
  write: async (send: Send, body: object, name: string, id?: string) =>
    (await send(`PUT /v1/acl/${path}${id ? `/${id}` : ""}`, { ...fixed(name), ...body }))[key],
  read: (send: Send, id: string) => send(`GET /v1/acl/${path}/${id}`),
});
const aclEndpoints = (kind: string) => [`createConsul${kind}`, `updateConsul${kind}`];
const named = (Name: string) => ({ Name });

const policies = fc.subarray([{ Name: "global-management" }, { Name: "base" }]);
const ServiceIdentities = one(fc.record({ ServiceName: word, Datacenters: words }));
const NEWER_GRANTS = {
  NodeIdentities: one(fc.record({ NodeName: word, Datacenter: word })),
  TemplatedPolicies: one(
    fc.record({ TemplateName: fc.constant("builtin/node"), TemplateVariables: fc.record({ Name: word }) }),
  ),
};
const SERVICE = {
  Tags: words,
  Port: port,
  Address: fc.constantFrom("", "host.example"),
  Meta: meta,
  EnableTagOverride: fc.boolean(),
  Weights: fc.record({ Passing: port, Warning: port }, { requiredKeys: ["Passing"] }),
  TaggedAddresses: fc.dictionary(fc.constantFrom("lan", "wan"), fc.record({ Address: word, Port: port })),
};
const SERVICE_DEFAULTS = { Weights: { Passing: 1, Warning: 1 } };
const MeshGateway = some({ Mode: fc.constantFrom("local", "remote") });
const TransparentProxy = some({ OutboundListenerPort: port, DialedDirectly: fc.boolean() });

const configEntry = (Kind: string, fixedName?: string) => ({
  name: Kind,
  endpoints: ["setConfigEntry"],
  snakeCase: true,
  async write(send: Send, body: object, name: string) {
    await send("PUT /v1/config", { Kind, Name: fixedName ?? name, ...body });
    return fixedName ?? name;
  },
  read: (send: Send, id: string) => send(`GET /v1/config/${Kind}/${id}`),
});

const registration =
  (wrap: (body: object, name: string) => object) => async (send: Send, body: object, name: string) => {
    await send("PUT /v1/catalog/register", { Node: name, Address: "127.0.0.9", ...wrap(body, name) });
    return name;
  };

export const OBJECT_KINDS: readonly ObjectKind[] = [
  {
    name: "policy",
    endpoints: aclEndpoints("Policy"),
    optional: { Description: text, Rules: fc.constantFrom("", 'key "a" {\n policy = "read"\n}'), Datacenters: words },
    ...aclObject("policy", "ID", named),
  },
  {
    name: "role",
    endpoints: aclEndpoints("Role"),
    optional: { Description: text, Policies: policies, ServiceIdentities },
    newer: NEWER_GRANTS,
    ...aclObject("role", "ID", named),
  },
  {
    name: "token",
    endpoints: aclEndpoints("Token"),
    optional: { Description: text, Policies: policies, Roles: fc.subarray([{ Name: "base" }]), ServiceIdentities },
    newer: NEWER_GRANTS,
    ...aclObject("token", "AccessorID", () => ({})),
  },
  {
    name: "auth method",
    endpoints: aclEndpoints("AuthMethod"),
    isNewer: true,
    required: {
      Config: fc.record(
        {
          JWKSURL: fc.constant("http://127.0.0.1:1/"),
          BoundAudiences: words,
          BoundIssuer: word,
          ClockSkewLeeway: fc.constantFrom("90s", "5m"),
          ClaimMappings: meta,
        },
        { requiredKeys: ["JWKSURL"] },
      ),
    },
    optional: {
      Description: text,
      DisplayName: text,
      MaxTokenTTL: fc.constant("5m0s"),
      TokenLocality: fc.constantFrom("local", "global"),
    },
    ...aclObject("auth-method", "Name", (Name) => ({ Name, Type: "jwt" })),
  },
  {
    name: "binding rule",
    endpoints: aclEndpoints("BindingRule"),
    isNewer: true,
    required: { BindType: fc.constantFrom("service", "node", "role", "policy"), BindName: word },
    optional: { Description: text, Selector: fc.constantFrom("", "value.a == b") },
    ...aclObject("binding-rule", "ID", () => ({ AuthMethod: "base" })),
  },
  {
    name: "node",
    endpoints: ["registerEntity"],
    optional: { NodeMeta: meta, TaggedAddresses: fc.dictionary(fc.constantFrom("lan", "wan"), word) },
    write: registration((body) => body),
    async read(send, id) {
      const { Node } = await send(`GET /v1/catalog/node/${id}`);
      return { NodeMeta: Node.Meta, TaggedAddresses: Node.TaggedAddresses };
    },
  },
  {
    name: "service in the catalog",
    endpoints: ["registerEntity"],
    optional: SERVICE,
    newer: { SocketPath: word },
    defaults: SERVICE_DEFAULTS,
    write: registration((body, Service) => ({ Service: { Service, ...body } })),
    read: async (send, id) => (await send(`GET /v1/health/service/${id}`))[0].Service,
  },
  {
    name: "check in the catalog",
    endpoints: ["registerEntity"],
    optional: {
      Status: fc.constantFrom("passing", "warning"),
      Notes: text,
      Output: text,
      Definition: some({
        HTTP: word,
        Method: word,
        Header: fc.dictionary(word, fc.constant(["v"])),
        TLSSkipVerify: fc.boolean(),
        Interval: duration,
        Timeout: duration,
      }),
    },
    defaults: { Status: "critical" },
    write: registration((body) => ({ Check: { Name: "c", ...body } })),
    read: async (send, id) => (await send(`GET /v1/health/node/${id}`))[0],
  },
  {
    name: "service of an agent",
    endpoints: ["registerAgentService"],
    optional: SERVICE,
    newer: { SocketPath: word },
    defaults: SERVICE_DEFAULTS,
    write: (send, body, Name) => send("PUT /v1/agent/service/register", { Name, ...body }).then(() => Name),
    read: (send, id) => send(`GET /v1/agent/service/${id}`),
  },
  {
    name: "check of an agent",
    endpoints: ["registerAgentCheck", "updateAgentCheck"],
    required: { Status: fc.constantFrom("passing", "warning", "critical") },
    optional: { Notes: text, Output: text },
    async write(send, body, Name) {
      const pick = (pattern: RegExp) => Object.fromEntries(Object.entries(body).filter(([key]) => pattern.test(key)));
      await send("PUT /v1/agent/check/register", { Name, TTL: "1h", ...pick(/^notes$/i) });
      await send(`PUT /v1/agent/check/update/${Name}`, pick(/^(status|output)$/i));
      return Name;
    },
    read: async (send, id) => (await send("GET /v1/agent/checks"))[id],
  },
  {
    name: "session",
    endpoints: ["createSession"],
    optional: { Name: text, TTL: fc.constantFrom("1h", "90m"), Behavior: fc.constantFrom("release", "delete") },
    defaults: { Behavior: "release" },
    write: async (send, body) =>
      (await send("PUT /v1/session/create", { Node: "base", Checks: [], NodeChecks: [], ...body })).ID,
    read: async (send, id) => (await send(`GET /v1/session/info/${id}`))[0],
  },
  {
    name: "prepared query",
    endpoints: ["createQuery", "updateQuery"],
    required: {
      Service: fc.record(
        {
          Service: word,
          Tags: words,
          OnlyPassing: fc.boolean(),
          Near: word,
          IgnoreCheckIDs: words,
          NodeMeta: meta,
          ServiceMeta: meta,
          Failover: some({ NearestN: port, Datacenters: words }),
        },
        { requiredKeys: ["Service"] },
      ),
    },
    optional: { DNS: some({ TTL: fc.constantFrom("90s", "1m") }) },
    write: async (send, body, Name, id) =>
      (await send(id ? `PUT /v1/query/${id}` : "POST /v1/query", { Name, ...body }))?.ID ?? id,
    read: async (send, id) => (await send(`GET /v1/query/${id}`))[0],
  },
  {
    name: "autopilot configuration",
    endpoints: ["setConsulAutopilot"],
    // Steppe keeps the settings that a request leaves out, so the requests have them all.
    required: {
      LastContactThreshold: duration,
      MaxTrailingLogs: port,
      CleanupDeadServers: fc.boolean(),
      RedundancyZoneTag: text,
      UpgradeVersionTag: text,
    },
    optional: {},
    write: (send, body) => send("PUT /v1/operator/autopilot/configuration", body).then(() => "only"),
    read: (send) => send("GET /v1/operator/autopilot/configuration"),
  },
  {
    ...configEntry("service-defaults"),
    optional: {
      Protocol: fc.constantFrom("http", "tcp"),
      ExternalSNI: word,
      MeshGateway,
      Expose: some({ Checks: fc.boolean() }),
    },
    newer: {
      Meta: meta,
      TransparentProxy,
      UpstreamConfig: some({ Defaults: some({ Limits: some({ MaxConnections: port }) }) }),
    },
  },
  { ...configEntry("proxy-defaults", "global"), optional: { Config: meta, MeshGateway }, newer: { TransparentProxy } },
  {
    ...configEntry("service-resolver"),
    optional: { ConnectTimeout: duration, Subsets: fc.dictionary(word, some({ OnlyPassing: fc.boolean() })) },
    newer: { RequestTimeout: duration, LoadBalancer: some({ Policy: word }) },
  },
  {
    name: "an intention by its ID",
    endpoints: ["createIntention", "updateIntention"],
    required: { SourceName: word, Action: fc.constantFrom("allow", "deny") },
    optional: { Description: text, Meta: meta },
    write: async (send, body, DestinationName, id) => {
      const line = id ? `PUT /v1/connect/intentions/${id}` : "POST /v1/connect/intentions";
      return (await send(line, { DestinationName, SourceType: "consul", ...body })).ID;
    },
    read: (send, id) => send(`GET /v1/connect/intentions/${id}`),
  },
  {
    name: "an intention by its names",
    endpoints: ["setNamedIntention"],
    isNewer: true,
    required: { Action: fc.constantFrom("allow", "deny") },
    optional: { Description: text, Meta: meta },
    write: (send, body, name) =>
      send(`PUT /v1/connect/intentions/exact?source=a&destination=${name}`, body).then(() => name),
    read: (send, name) => send(`GET /v1/connect/intentions/exact?source=a&destination=${name}`),
  },
  {
    ...configEntry("service-intentions"),
    isNewer: true,
    optional: { Sources: one(fc.record({ Name: word, Action: fc.constantFrom("allow", "deny"), Description: text })) },
  },
];

/** Creates what the objects refer to. */
export async function prepareObjects(send: Send, options: { newer: boolean }): Promise<void> {
  await send("PUT /v1/acl/policy", { Name: "base" });
  await send("PUT /v1/acl/role", { Name: "base" });
  await send("PUT /v1/catalog/register", { Node: "base", Address: "127.0.0.9" });
  const method = { Name: "base", Type: "jwt", Config: { JWKSURL: "http://127.0.0.1:1/" } };
  if (options.newer) await send("PUT /v1/acl/auth-method", method);
}

const isObject = (value: unknown): value is object => typeof value === "object" && value !== null;

function respell(value: unknown, spell: (key: string) => string, parent = ""): unknown {
  if (Array.isArray(value)) return value.map((item) => respell(item, spell));
  if (!isObject(value) || parent === "Config") return value;
  const isMap = MAPS.has(parent);
  return Object.fromEntries(
    Object.entries(value).map(([key, item]) => [isMap ? key : spell(key), respell(item, spell, isMap ? "" : key)]),
  );
}

/** Clients cannot tell an empty value from an absent one. The ID in a link is not compared either. */
function withoutEmpty(value: unknown): unknown {
  if (!isObject(value)) return value || undefined;
  const entries = Object.entries(value)
    .map(([key, item]) => [key, withoutEmpty(item)])
    .filter(([key, item]) => item !== undefined && key !== "ID");
  if (entries.length === 0) return undefined;
  return Array.isArray(value) ? entries.map(([, item]) => item) : Object.fromEntries(entries);
}

let objects = 0;

/**
 * Writes an object, replaces it by another one, and writes back what it has read. Each time, the object must read as it
 * was written: with canonical keys, with its defaults, and with nothing left of the earlier contents.
 */
export async function checkReadBack(send: Send, kind: ObjectKind, options: { newer: boolean; runs: number }) {
  const fields = { ...kind.required, ...kind.optional, ...(options.newer && kind.newer) };
  const body = fc.record(fields, { requiredKeys: Object.keys(kind.required ?? {}) });
  const spellings = {
    canonical: (key: string) => key,
    lower: (key: string) => key.toLowerCase(),
    ...(kind.snakeCase && { snake: (key: string) => key.replaceAll(/(?<=[a-z])(?=[A-Z])/g, "_").toLowerCase() }),
  };
  const read = async (id: string) => {
    const stored = await kind.read(send, id);
    return Object.fromEntries(Object.keys(fields).map((key) => [key, stored[key]]));
  };
  const property = fc.property(
    body,
    body,
    fc.constantFrom(...Object.keys(spellings)),
    async (first, second, spelling) => {
      const name = `object-${++objects}`;
      let id: string | undefined;
      for (const written of [first, second]) {
        id = await kind.write(send, respell(written, spellings[spelling]) as object, name, id);
        expect(withoutEmpty(await read(id))).toEqual(withoutEmpty({ ...kind.defaults, ...written }));
      }
      const before = await read(id);
      expect(withoutEmpty(await read(await kind.write(send, before, name, id)))).toEqual(withoutEmpty(before));
    },
  );
  await fc.assert(property, { numRuns: options.runs });
}
