import { Resolver } from "node:dns/promises";

import { afterAll, beforeAll, describe, expect, test } from "@jest/globals";

import { type AgentPlan, Processes } from "../../support/processes/processes.js";
import { statusError, until } from "../../support/until.js";

const SERVERS = ["one", "two", "three"];
const plan: AgentPlan[] = [
  ...SERVERS.map((name) => ({ name, region: "global", role: "server" }) as const),
  { name: "abroad", region: "eu", role: "server" },
];

let cluster: Processes;

beforeAll(async () => {
  cluster = await Processes.layOut(plan);
  cluster.startAll();
  await Promise.all([cluster.waitForLeader("global"), cluster.waitForLeader("eu")]);
  // Sessions need the servers' own check of the node.
  await until(async () => (await json<unknown[]>("one", "/v1/catalog/nodes")).length === 3, "the catalog's nodes");
});

afterAll(() => cluster.dispose());

interface Answer {
  readonly status: number;
  readonly headers: Headers;
  readonly text: string;
}

async function ask(name: string, path: string, init: RequestInit = {}): Promise<Answer> {
  const url = `http://${cluster.agent(name).consul}${path}`;
  const response = await fetch(url, { signal: AbortSignal.timeout(60_000), ...init });
  return { status: response.status, headers: response.headers, text: await response.text() };
}

async function json<T>(name: string, path: string, init: RequestInit = {}): Promise<T> {
  const answer = await ask(name, path, init);
  if (answer.status !== 200) throw statusError(`${path} at ${name}`, answer.status, answer.text);
  return JSON.parse(answer.text) as T;
}

const put = <T>(name: string, path: string, body: unknown = ""): Promise<T> =>
  json<T>(name, path, { method: "PUT", body: typeof body === "string" ? body : JSON.stringify(body) });
const index = (answer: Answer): number => Number(answer.headers.get("x-consul-index"));

async function follower(): Promise<string> {
  const leader = await cluster.waitForLeader("global");
  return cluster.running().find((agent) => agent.region === "global" && agent.name !== leader)?.name as string;
}

describe("keys", () => {
  test("written at one server are read at all, raw, in JSON, below a prefix and as names", async () => {
    for (const key of ["app/a", "app/b/c", "app/b/d"]) await put("one", `/v1/kv/${key}`, `value of ${key}`);
    for (const name of SERVERS) expect((await ask(name, "/v1/kv/app/a?raw")).text).toBe("value of app/a");
    const [row] = await json<{ Value: string }[]>("two", "/v1/kv/app/a?consistent");
    expect(Buffer.from(row?.Value ?? "", "base64").toString()).toBe("value of app/a");
    expect(await json("three", "/v1/kv/app/?keys&separator=/")).toEqual(["app/a", "app/b/"]);
    expect(await json<unknown[]>("three", "/v1/kv/app/?recurse")).toHaveLength(3);
  });

  test("absent ones are 404 with nothing in the body; flags have 64 bits", async () => {
    const missing = await ask("one", "/v1/kv/none");
    expect([missing.status, missing.text]).toEqual([404, ""]);
    await put("one", "/v1/kv/flagged?flags=18446744073709551615", "x");
    expect((await ask("two", "/v1/kv/flagged")).text).toContain('"Flags":18446744073709551615');
    expect((await ask("two", "/v1/kv/flagged?flags=x", { method: "PUT" })).status).toBe(400);
  });

  test("are written on condition of their index", async () => {
    expect(await put("one", "/v1/kv/cas?cas=0", "1")).toBe(true);
    expect(await put("two", "/v1/kv/cas?cas=0", "2")).toBe(false);
    const [row] = await json<{ ModifyIndex: number }[]>("one", "/v1/kv/cas");
    expect(await put("three", `/v1/kv/cas?cas=${row?.ModifyIndex}`, "2")).toBe(true);
    expect(await json("one", "/v1/kv/cas?cas=1", { method: "DELETE" })).toBe(false);
    expect(await json("one", "/v1/kv/cas", { method: "DELETE" })).toBe(true);
  });

  test("of more than 512 KiB are refused, as clients expect to be told", async () => {
    const answer = await ask("one", "/v1/kv/big", { method: "PUT", body: Buffer.alloc(512 * 1024 + 1) });
    expect(answer.status).toBe(413);
    expect(answer.text).toMatch(/^Value exceeds .* is too large/);
    expect((await ask("one", "/v1/kv/big", { method: "PUT", body: Buffer.alloc(512 * 1024) })).text).toBe("true");
  });

  test("a watch of a prefix ends with a write or a deletion below it", async () => {
    await put("one", "/v1/kv/watched/a", "1");
    const first = await ask("two", "/v1/kv/watched/?recurse");
    const waiting = ask("two", `/v1/kv/watched/?recurse&index=${index(first)}&wait=60s`);
    await put("one", "/v1/kv/elsewhere", "1");
    await json("three", "/v1/kv/watched/a", { method: "DELETE" });
    const after = await waiting;
    expect(after.status).toBe(404);
    expect(index(after)).toBeGreaterThan(index(first));
  });

  test("a transaction is done as a whole or not at all", async () => {
    const set = { KV: { Verb: "set", Key: "txn/a", Value: Buffer.from("1").toString("base64") } };
    const failing = { KV: { Verb: "check-index", Key: "txn/a", Index: 1 } };
    const refused = await ask("two", "/v1/txn", { method: "PUT", body: JSON.stringify([set, failing]) });
    expect(refused.status).toBe(409);
    expect(JSON.parse(refused.text)).toMatchObject({ Results: null, Errors: [{ OpIndex: 1 }] });
    expect((await ask("one", "/v1/kv/txn/a")).status).toBe(404);
    expect(await put("two", "/v1/txn", [set])).toMatchObject({ Results: [{ KV: { Key: "txn/a" } }], Errors: null });
  });
});

test("a transaction keeps flags of 64 bits to the last digit", async () => {
  const Flags = "18446744073709551615";
  const body = `[{"KV":{"Verb":"set","Key":"txn/flags","Value":"","Flags":${Flags}}}]`;
  const answer = await ask("two", "/v1/txn", { method: "PUT", body });
  expect(answer.text).toContain(`"Flags":${Flags}`);
  expect((await ask("one", "/v1/kv/txn/flags")).text).toContain(`"Flags":${Flags}`);
});

describe("reads", () => {
  test("say in which mode they were served, and refuse contradictions", async () => {
    const name = await follower();
    await put(name, "/v1/kv/mode", "1");
    const effective = async (query: string) =>
      (await ask(name, `/v1/kv/mode?${query}`)).headers.get("x-consul-effective-consistency");
    expect([await effective(""), await effective("stale"), await effective("consistent")]).toEqual([
      ...["leader", "stale", "consistent"],
    ]);
    expect((await ask(name, "/v1/kv/mode?stale&consistent")).status).toBe(400);
    expect((await ask(name, "/v1/health/service/x?cached&consistent")).status).toBe(400);
    const wrong = await ask(name, "/v1/kv/mode", { method: "POST" });
    expect([wrong.status, wrong.headers.get("allow")]).toEqual([405, "GET,PUT,DELETE"]);
  });

  test("of another datacenter are answered there", async () => {
    await put("one", "/v1/kv/abroad?dc=eu", "here");
    expect((await ask("abroad", "/v1/kv/abroad?raw")).text).toBe("here");
    expect((await ask("two", "/v1/kv/abroad?raw&dc=eu")).text).toBe("here");
    expect((await ask("two", "/v1/kv/abroad")).status).toBe(404);
    expect(await json("one", "/v1/catalog/datacenters")).toEqual(["global", "eu"]);
    const nowhere = await ask("one", "/v1/kv/abroad?dc=mars");
    expect([nowhere.status, nowhere.text]).toEqual([500, "No path to datacenter"]);
  });
});

test("a region's second name is known in the other regions, which cannot take it", async () => {
  const setName = (agent: string) =>
    cluster.request(agent, "/v1/operator/consul/datacenter", { method: "PUT", body: { Name: "dc2" } });
  expect((await setName("abroad")).status).toBe(200);
  await put("abroad", "/v1/kv/second-name", "there");
  for (const name of SERVERS)
    await until(async () => (await ask(name, "/v1/kv/second-name?raw&dc=dc2")).text === "there", `dc2 at ${name}`);
  expect(await setName("one")).toMatchObject({ status: 409, text: expect.stringContaining("the region eu") });
});

describe("services", () => {
  test("registered with an agent appear in the catalog with their health, and go again", async () => {
    const service = { ID: "web-1", Name: "web", Port: 80, Tags: ["v1"], Check: { TTL: "60s", Status: "passing" } };
    const registered = await ask("one", "/v1/agent/service/register", { method: "PUT", body: JSON.stringify(service) });
    expect([registered.status, registered.text]).toEqual([200, ""]);
    const healthy = (name: string) => json<{ Service: { ID: string } }[]>(name, "/v1/health/service/web?passing");
    await until(async () => (await healthy("two")).length === 1, "the service in the catalog");
    const [entry] = await json<Record<string, unknown>[]>("three", "/v1/catalog/service/web?tag=V1");
    expect(entry).toMatchObject({ Node: "one", ServiceID: "web-1", ServicePort: 80, Datacenter: "global" });
    await ask("one", "/v1/agent/check/fail/service:web-1?note=broken", { method: "PUT" });
    await until(async () => (await healthy("two")).length === 0, "the failed check to take it out");
    const state = await json<{ Output: string }[]>("two", "/v1/health/state/critical");
    expect(state).toMatchObject([{ CheckID: "service:web-1", Output: "broken" }]);
    expect((await ask("one", "/v1/agent/health/service/id/web-1")).status).toBe(503);
    await ask("one", "/v1/agent/service/deregister/web-1", { method: "PUT" });
    await until(
      async () => (await json<object>("two", "/v1/catalog/services"))["web" as never] === undefined,
      "it to go",
    );
  });

  test("an absent one can be watched, and others do not end that", async () => {
    const absent = await ask("two", "/v1/health/service/later");
    expect(absent.text).toBe("[]");
    const waiting = ask("two", `/v1/health/service/later?index=${index(absent)}&wait=60s`);
    const register = (Name: string) =>
      ask("three", "/v1/agent/service/register", { method: "PUT", body: JSON.stringify({ Name }) });
    await register("other");
    await register("later");
    expect(JSON.parse((await waiting).text)).toMatchObject([{ Service: { Service: "later" } }]);
  });

  test("cached answers say so, and follow changes", async () => {
    const cached = () => ask("one", "/v1/health/service/cachedweb?cached");
    expect((await cached()).headers.get("x-cache")).toBe("MISS");
    const hit = await cached();
    expect([hit.headers.get("x-cache"), hit.headers.get("age")]).toEqual(["HIT", "0"]);
    await ask("two", "/v1/agent/service/register", { method: "PUT", body: JSON.stringify({ Name: "cachedweb" }) });
    await until(async () => (await cached()).text !== "[]", "the cache to follow");
    const simple = () => ask("one", "/v1/catalog/services?cached", { headers: { "cache-control": "max-age=60" } });
    await simple();
    expect((await simple()).headers.get("x-cache")).toBe("HIT");
  });
});

describe("prepared queries", () => {
  const execute = (name: string, query = "") =>
    json<{ Datacenter: string; Failovers: number; Nodes: { Node: { Node: string } }[] }>(
      "one",
      `/v1/query/${name}/execute${query}`,
    );
  const register = (name: string, Name: string, Tags: string[] = []) =>
    ask(name, "/v1/agent/service/register", { method: "PUT", body: JSON.stringify({ Name, Tags }) });
  const create = (body: object) => ask("two", "/v1/query", { method: "POST", body: JSON.stringify(body) });

  test("without an instance here go on to the next region that has one", async () => {
    await create({ Name: "abroad", Service: { Service: "lonely", Tags: ["x"], Failover: { NearestN: 1 } } });
    expect(await execute("abroad")).toMatchObject({ Datacenter: "global", Failovers: 1, Nodes: [] });
    await register("abroad", "lonely", ["y"]);
    await register("abroad", "lonely", ["x"]);
    await until(async () => (await execute("abroad")).Nodes.length === 1, "the instance of the other region");
    expect(await execute("abroad")).toMatchObject({ Datacenter: "eu", Failovers: 1 });
    await register("two", "lonely", ["x"]);
    await until(async () => (await execute("abroad")).Datacenter === "global", "the instance of this region");
    expect(Object.keys(await execute("abroad"))).not.toContain("Wanted");
  });

  test("may be templates, whose names say what they look for", async () => {
    const Template = { Type: "name_prefix_match", Regexp: "^find-(\\w+)-(\\w+)$" };
    await create({ Name: "find-", Template, Service: { Service: "${match(1)}", Tags: ["${match(2)}"] } });
    await register("three", "shop", ["blue"]);
    await until(async () => (await execute("find-shop-blue")).Nodes.length === 1, "the instance by its tag");
    expect((await execute("find-shop-red")).Nodes).toEqual([]);
    const broken = await create({ Name: "x", Template: { ...Template, Regexp: "(" }, Service: { Service: "y" } });
    expect([broken.status, broken.text.startsWith("Invalid prepared query")]).toEqual([400, true]);
  });
});

describe("names", () => {
  const resolverAt = (name: string): Resolver => {
    const resolver = new Resolver({ timeout: 20_000, tries: 3 });
    resolver.setServers([cluster.agent(name).dns]);
    return resolver;
  };

  test("are resolved by every server: services with their tags and ports, nodes, queries, other regions", async () => {
    const body = { Name: "named", Port: 4321, Tags: ["blue"], Address: "127.0.0.9" };
    await ask("one", "/v1/agent/service/register", { method: "PUT", body: JSON.stringify(body) });
    const resolver = resolverAt("two");
    const addresses = await until(() => resolver.resolve4("named.service.consul"), "the name of the service");
    expect(addresses).toEqual(["127.0.0.9"]);
    expect(await resolver.resolve4("blue.named.service.global.consul")).toEqual(["127.0.0.9"]);
    await expect(resolver.resolve4("red.named.service.consul")).rejects.toMatchObject({ code: "ENOTFOUND" });
    const name = "7f000009.addr.global.consul";
    expect(await resolver.resolveSrv("_named._tcp.service.consul")).toMatchObject([
      { name, port: 4321, priority: 1, weight: 1 },
    ]);
    expect(await resolver.resolve4(name)).toEqual(["127.0.0.9"]);
    expect(await resolver.resolve4("three.node.consul")).toEqual(["127.0.0.1"]);
    expect(await resolver.resolve4("abroad.node.eu.consul")).toEqual(["127.0.0.1"]);
    await ask("two", "/v1/query", {
      method: "POST",
      body: JSON.stringify({ Name: "by-name", Service: { Service: "named" }, DNS: { TTL: "7s" } }),
    });
    const ttl = await until(() => resolver.resolve4("by-name.query.consul", { ttl: true }), "the query's name");
    expect(ttl).toEqual([{ address: "127.0.0.9", ttl: 7 }]);
    expect(await resolverAt("abroad").resolve4("named.service.global.consul")).toEqual(["127.0.0.9"]);
    await ask("one", "/v1/agent/maintenance?enable=true", { method: "PUT" });
    await until(
      () =>
        resolver.resolve4("named.service.consul").then(
          () => false,
          (error: { code: string }) => error.code === "ENOTFOUND",
        ),
      "the name of a node in maintenance to go",
    );
    await ask("one", "/v1/agent/maintenance?enable=false", { method: "PUT" });
  });
});

test("near=_agent is near the agent that was asked", async () => {
  const vector = (first: number) => ({ Vec: [first, 0, 0, 0, 0, 0, 0, 0], Error: 1, Adjustment: 0, Height: 0 });
  for (const [position, Node] of SERVERS.entries()) {
    await ask("one", "/v1/coordinate/update", {
      method: "PUT",
      body: JSON.stringify({ Node, Coord: vector(position) }),
    });
  }
  for (const name of ["one", "three"]) {
    const nodes = await json<{ Node: string }[]>(name, "/v1/catalog/nodes?near=_agent");
    expect(nodes.map((node) => node.Node)).toEqual(name === "one" ? SERVERS : [...SERVERS].reverse());
  }
});

describe("sessions", () => {
  const create = async (body: object = {}): Promise<string> =>
    (await put<{ ID: string }>("one", "/v1/session/create", body)).ID;

  test("hold a lock alone, through a change of leader, until they end", async () => {
    // A session ends with its node: these are of those that stay.
    const leader = await cluster.waitForLeader("global");
    const [first, second] = SERVERS.filter((name) => name !== leader);
    const [mine, others] = [await create({ LockDelay: "0s", Node: first }), await create({ Node: second })];
    expect(await put("one", `/v1/kv/lock?acquire=${mine}`, "mine")).toBe(true);
    expect(await put("two", `/v1/kv/lock?acquire=${others}`, "others")).toBe(false);
    await cluster.kill(leader, "SIGKILL");
    cluster.start(leader);
    await cluster.waitForLeader("global");
    const asked = await follower();
    expect(await put(asked, `/v1/kv/lock?acquire=${others}`, "others")).toBe(false);
    expect((await ask(asked, "/v1/kv/lock?raw&consistent")).text).toBe("mine");
    expect(await put(asked, `/v1/session/destroy/${mine}`)).toBe(true);
    expect(await put(asked, `/v1/kv/lock?acquire=${others}`, "others")).toBe(true);
    expect(await json(asked, `/v1/session/info/${mine}`)).toEqual([]);
  });

  test("with a TTL end when nobody renews them, and take their ephemeral keys along", async () => {
    const id = await create({ TTL: "10s", Behavior: "delete", LockDelay: "0s" });
    expect(await put("one", `/v1/kv/ephemeral?acquire=${id}`, "x")).toBe(true);
    expect(await put("two", `/v1/session/renew/${id}`)).toMatchObject([{ ID: id, TTL: "10s" }]);
    await until(async () => (await ask("one", "/v1/kv/ephemeral")).status === 404, "the key to go with its session");
    expect((await ask("one", `/v1/session/renew/${id}`, { method: "PUT" })).status).toBe(404);
  });

  test("ask for what they may have", async () => {
    const answer = await ask("one", "/v1/session/create", { method: "PUT", body: '{"TTL":"1s"}' });
    expect([answer.status, answer.text.startsWith("Invalid Session TTL")]).toEqual([500, true]);
    const invalid = await ask("one", "/v1/kv/x?acquire=nobody", { method: "PUT", body: "" });
    expect([invalid.status, invalid.text.startsWith("invalid session")]).toEqual([500, true]);
  });
});

test("routing in the mesh is refused in so many words", async () => {
  const answer = await ask("one", "/v1/discovery-chain/web");
  expect(answer.status).toBe(501);
  expect(answer.text).toContain("read resolvers and splitters themselves");
});
