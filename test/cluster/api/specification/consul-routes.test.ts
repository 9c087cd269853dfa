import { generateKeyPairSync } from "node:crypto";

import { afterAll, beforeAll, describe, expect, test } from "@jest/globals";

import { type Agent, ask, startAgent } from "../../../support/specification/cluster.js";

/**
 * Every route of Consul's API that clients use, by how much they do: what is asked, and what is answered. The numbers are lines of the note on what
 * clients depend on. Rows follow from each other, as a client's requests do: `{session}` is the ID of the session that was made last.
 */
type Request = Parameters<typeof ask>[1];
/** Of the answer: its text, a part of its JSON, or its status where that is not 200. */
type Expected = string | object | number;
type Row = readonly [request: Request, expected: Expected, body?: unknown];

const NODE = { Node: "far", Address: "10.0.0.7" };
const WEB = { ID: "web-1", Name: "web", Port: 80, Check: { CheckID: "alive", TTL: "1h", Status: "passing" } };
const POLICY = { Name: "reads", Rules: 'key_prefix "" { policy = "read" }' };
const { publicKey } = generateKeyPairSync("ec", { namedCurve: "P-256" });
const KEY = publicKey.export({ type: "spki", format: "pem" });
const METHOD = { Name: "ci", Type: "jwt", Config: { JWTValidationPubKeys: [KEY], JWTSupportedAlgs: ["ES256"] } };

const KEYS: readonly Row[] = [
  ["PUT /v1/kv/app/a?flags=42", "true", "one"],
  ["PUT /v1/kv/app/b?cas=0", "true", "two"],
  ["GET /v1/kv/app/a", [{ Key: "app/a", Value: "b25l", Flags: 42, LockIndex: 0 }]],
  ["GET /v1/kv/app/a?raw", "one"],
  ["GET /v1/kv/app/?recurse", [{ Key: "app/a" }, { Key: "app/b" }]],
  ["GET /v1/kv/?keys&separator=/", ["app/"]],
  ["PUT /v1/txn", { Results: [{ KV: { Value: "b25l" } }] }, [{ KV: { Verb: "get", Key: "app/a" } }]],
  ["PUT /v1/session/create", { ID: expect.any(String) }, { Name: "mine" }],
  ["PUT /v1/kv/lock?acquire={session}", "true", "me"],
  ["PUT /v1/kv/lock?release={session}", "true", "me"],
  ["GET /v1/session/info/{session}", [{ Name: "mine", Node: "server-1" }]],
  ["GET /v1/session/node/server-1", [{ Name: "mine" }]],
  ["GET /v1/session/list", [{ Name: "mine" }]],
  ["PUT /v1/session/renew/{session}", [{ Name: "mine" }]],
  ["PUT /v1/session/destroy/{session}", "true"],
  ["DELETE /v1/kv/app/a?cas=1", "false"],
  ["DELETE /v1/kv/app/a", "true"],
  ["DELETE /v1/kv/app/?recurse", "true"],
];

const SERVICES: readonly Row[] = [
  ["PUT /v1/catalog/register", "true", { ...NODE, Service: { Service: "db", Port: 5432 } }],
  ["GET /v1/catalog/services", { db: [] }],
  ["GET /v1/catalog/service/db", [{ Node: "far", ServicePort: 5432 }]],
  ["GET /v1/catalog/nodes", [{ Node: "far" }, { Node: "server-1" }]],
  ["GET /v1/catalog/node/far", { Node: { Node: "far" }, Services: { db: { Port: 5432 } } }],
  ["GET /v1/catalog/node-services/far", { Node: { Node: "far" }, Services: [{ ID: "db" }] }],
  ["GET /v1/catalog/datacenters", ["global"]],
  ["GET /v1/health/service/db", [{ Node: { Node: "far" }, Service: { Port: 5432 }, Checks: [] }]],
  ["PUT /v1/catalog/deregister", "true", { Node: "far" }],
  ["GET /v1/health/node/server-1", [{ CheckID: "serfHealth", Status: "passing" }]],
  ["GET /v1/health/state/passing", [{ CheckID: "serfHealth" }]],
  ["GET /v1/health/checks/none", []],
];

const AGENT: readonly Row[] = [
  ["GET /v1/agent/self", { Config: { Datacenter: "global", NodeName: "server-1", Server: true } }],
  ["GET /v1/agent/members", [{ Name: "server-1", Status: 1 }]],
  ["PUT /v1/agent/service/register", "", WEB],
  ["GET /v1/agent/services", { "web-1": { Service: "web", Port: 80 } }],
  ["GET /v1/agent/service/web-1", { Service: "web", ContentHash: expect.any(String) }],
  ["GET /v1/agent/checks", { alive: { Status: "passing" } }],
  ["PUT /v1/agent/check/warn/alive?note=slow", ""],
  ["GET /v1/agent/health/service/id/web-1", 429],
  ["PUT /v1/agent/check/fail/alive", ""],
  ["GET /v1/agent/health/service/name/web", 503],
  ["PUT /v1/agent/check/pass/alive", ""],
  ["GET /v1/agent/health/service/name/web", [{ AggregatedStatus: "passing" }]],
  ["PUT /v1/agent/check/update/alive", "", { Status: "warning", Output: "slow" }],
  ["PUT /v1/agent/service/maintenance/web-1?enable=true", ""],
  ["GET /v1/agent/health/service/id/web-1", 503],
  ["PUT /v1/agent/service/maintenance/web-1?enable=false", ""],
  ["PUT /v1/agent/check/register", "", { Name: "disk", TTL: "1h" }],
  ["PUT /v1/agent/check/deregister/disk", ""],
  ["PUT /v1/agent/service/deregister/web-1", ""],
  ["PUT /v1/agent/maintenance?enable=true&reason=disk", ""],
  ["PUT /v1/agent/maintenance?enable=false", ""],
  ["GET /v1/status/leader", /^"127\.0\.0\.1:\d+"$/],
  ["GET /v1/status/peers", [expect.stringMatching(/^127\.0\.0\.1:\d+$/)]],
];

const OPERATORS: readonly Row[] = [
  ["PUT /v1/agent/join/127.0.0.1:1", 500],
  ["PUT /v1/agent/force-leave/nobody", 404],
  ["PUT /v1/agent/reload", ""],
  ["GET /v1/agent/metrics", { Gauges: expect.any(Array) }],
  ["GET /v1/agent/host", { Memory: { total: expect.any(Number) } }],
  ["GET /v1/agent/version", { HumanVersion: expect.any(String) }],
  ["PUT /v1/agent/token/default", "", { Token: "" }],
  ["PUT /v1/event/fire/deploy", { Name: "deploy" }, "web"],
  ["GET /v1/event/list?name=deploy", [{ Name: "deploy", Payload: "d2Vi" }]],
  ["POST /v1/query", { ID: expect.any(String) }, { Name: "find", Service: { Service: "consul" } }],
  ["GET /v1/query", [{ Name: "find" }]],
  ["GET /v1/query/{query}", [{ Name: "find" }]],
  ["PUT /v1/query/{query}", "", { Name: "found", Service: { Service: "consul" } }],
  ["GET /v1/query/found/execute", { Service: "consul", Nodes: [{ Node: { Node: "server-1" } }] }],
  ["GET /v1/query/found/explain", { Query: { Name: "found" } }],
  ["DELETE /v1/query/{query}", ""],
  ["PUT /v1/coordinate/update", "", { Node: "server-1", Coord: { Vec: Array(8).fill(0), Error: 1, Height: 0 } }],
  ["GET /v1/coordinate/datacenters", [{ Datacenter: "global" }]],
  ["GET /v1/coordinate/nodes", [{ Node: "server-1" }]],
  ["GET /v1/coordinate/node/server-1", [{ Node: "server-1" }]],
  ["GET /v1/operator/raft/configuration", { Servers: [{ Node: "server-1", Leader: true, Voter: true }] }],
  ["DELETE /v1/operator/raft/peer?id=nobody", 404],
  ["POST /v1/operator/raft/transfer-leader", 400],
  ["GET /v1/operator/autopilot/configuration", { CleanupDeadServers: true }],
  ["PUT /v1/operator/autopilot/configuration", "true", { CleanupDeadServers: false }],
  ["GET /v1/operator/autopilot/health", { Healthy: true, Servers: [{ Name: "server-1" }] }],
  ["GET /v1/operator/autopilot/state", { Healthy: true, Leader: expect.any(String) }],
  ["PUT /v1/config", "true", { Kind: "service-defaults", Name: "web", Protocol: "http" }],
  ["GET /v1/config/service-defaults", [{ Name: "web" }]],
  ["DELETE /v1/config/service-defaults/web", {}],
];

const TOKENS: readonly Row[] = [
  ["PUT /v1/acl/bootstrap", 403],
  ["PUT /v1/acl/policy", { Name: "reads" }, POLICY],
  ["GET /v1/acl/policy/{policy}", POLICY],
  ["GET /v1/acl/policy/name/reads", POLICY],
  ["GET /v1/acl/policies", expect.arrayContaining([expect.objectContaining({ Name: "reads" })]) as object],
  ["PUT /v1/acl/role", { Name: "readers" }, { Name: "readers", Policies: [{ Name: "reads" }] }],
  ["GET /v1/acl/role/{role}", { Policies: [{ Name: "reads" }] }],
  ["GET /v1/acl/roles", [{ Name: "readers" }]],
  ["PUT /v1/acl/token", { SecretID: expect.any(String) }, { Roles: [{ Name: "readers" }] }],
  ["GET /v1/acl/token/{token}", { Roles: [{ Name: "readers" }] }],
  ["GET /v1/acl/token/self", { Policies: [{ Name: "global-management" }] }],
  ["GET /v1/acl/tokens", expect.any(Array) as object],
  ["DELETE /v1/acl/token/{token}", "true"],
  ["PUT /v1/acl/auth-method", { Name: "ci" }, METHOD],
  ["GET /v1/acl/auth-method/ci", { Type: "jwt" }],
  ["GET /v1/acl/auth-methods", [{ Name: "ci" }]],
  ["PUT /v1/acl/binding-rule", { AuthMethod: "ci" }, { AuthMethod: "ci", BindType: "role", BindName: "readers" }],
  ["GET /v1/acl/binding-rules", [{ BindName: "readers" }]],
  ["POST /v1/acl/login", 403, { AuthMethod: "ci", BearerToken: "forged" }],
  ["POST /v1/acl/logout", 403],
];

/** Routing in the mesh, peering and Enterprise: each says that it is not there. */
const WITHOUT: readonly Row[] = [
  "/discovery-chain/web",
  "/peerings",
  "/internal/ui/services",
  "/namespaces",
  "/partitions",
].map((path) => [`GET /v1${path}` as Request, 501]);

let agent: Agent;
beforeAll(async () => {
  agent = await startAgent({ acl: { enabled: true } });
});
afterAll(() => agent.cluster.stop());

const ids: Record<string, string> = {};

async function tryRow(_request: Request, expected: Expected, body?: unknown): Promise<void> {
  const request = _request.replace(/\{(\w+)\}/g, (_, noun: string) => ids[noun] ?? "") as Request;
  const { status, text, json } = await ask(agent.consul, request, { body, headers: token() });
  expect([status, text]).toEqual([typeof expected === "number" ? expected : 200, expect.any(String)]);
  const made = /(session|query|policy|role|token)(\/create)?$/.exec(request)?.[1];
  if (made !== undefined) ids[made] = json?.AccessorID ?? json?.ID ?? ids[made];
  if (typeof expected === "string") expect(text.trim()).toBe(expected);
  else if (expected instanceof RegExp) expect(text).toMatch(expected);
  else if (typeof expected === "object") expect(json).toMatchObject(expected);
}

describe.each([
  ["every client's, of keys and sessions (l. 9)", KEYS],
  ["every client's, of the catalog (l. 10)", SERVICES],
  ["every client's, of the agent (l. 11)", AGENT],
  ["some clients' (l. 14)", OPERATORS],
  ["some clients', of tokens (l. 17)", TOKENS],
  ["answered with 501 (l. 18)", WITHOUT],
])("%s", (_which, rows) => {
  test.each(rows.map((row) => [row[0], row] as const))("%s", (_request, row) => tryRow(...row));
});

const token = (): Record<string, string> => ({ "X-Consul-Token": agent.cluster.token ?? "" });

test("GET and PUT /v1/snapshot (l. 15): the whole state, and back to it", async () => {
  const key = (method: "GET" | "PUT", body?: string) =>
    ask(agent.consul, `${method} /v1/kv/saved?raw`, { headers: token(), ...(body === undefined ? {} : { body }) });
  await key("PUT", "before");
  const saved = await fetch(`${agent.consul}/v1/snapshot`, { headers: token() });
  const archive = Buffer.from(await saved.arrayBuffer());
  await key("PUT", "after");
  const restored = await fetch(`${agent.consul}/v1/snapshot`, { method: "PUT", headers: token(), body: archive });
  expect([saved.status, restored.status, (await key("GET")).text]).toEqual([200, 200, "before"]);
});

test("GET /v1/agent/monitor (l. 14): the log as it is written", async () => {
  const enough = new AbortController();
  const { status, body } = await fetch(`${agent.consul}/v1/agent/monitor`, { headers: token(), signal: enough.signal });
  expect([status, body === null]).toEqual([200, false]);
  enough.abort();
});
