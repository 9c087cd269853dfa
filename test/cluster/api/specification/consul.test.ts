import { afterAll, beforeAll, describe, expect, test } from "@jest/globals";

import { until } from "../../../support/until.js";
import { type Agent, type Answer, ask, startAgent } from "../../../support/specification/cluster.js";

/**
 * The page of Consul's API about what all its endpoints have in common, statement by statement and in its order, each with its section and the line.
 * What it says of servers that fail or ask each other is in consul-servers.test.ts, and what clients rely on besides in consul-clients.test.ts.
 */
const DEFAULT_TOKEN = "11111111-1111-4111-8111-111111111111";
let agent: Agent;
let guarded: Agent;
/** In a region of its own, which `agent` asks for it. */
let abroad: Agent;

beforeAll(async () => {
  [agent, guarded, abroad] = await Promise.all([
    startAgent({ consul_api: { translate_wan_addrs: true } }),
    startAgent({ acl: { enabled: true }, consul_api: { acl_token: DEFAULT_TOKEN } }),
    startAgent({ region: "eu" }),
  ]);
  const [{ Addr, Port }] = (await ask(abroad.nomad, "GET /v1/agent/members")).json.Members;
  await ask(agent.nomad, `PUT /v1/agent/join?address=${Addr}:${Port}`);
  await until(async () => (await get("/catalog/datacenters")).json?.length === 2, "the regions to know each other");
});
afterAll(() => Promise.all([agent, guarded, abroad].map(({ cluster }) => cluster.stop())));

const get = (path: string, headers: Record<string, string> = {}) => ask(agent.consul, `GET /v1${path}`, { headers });
const put = (path: string, body: unknown = "") => ask(agent.consul, `PUT /v1${path}`, { body });
const indexOf = ({ headers }: Answer): number => Number(headers.get("x-consul-index"));
const register = (Node: string, service: string) =>
  put("/catalog/register", { Node, Address: "10.0.0.1", Service: { Service: service } });

describe("what there is", () => {
  const node = { Node: "far", Address: "10.0.0.7" };
  test.each([
    ["nodes", "/catalog/register", node, "/catalog/node/far", { Node: { Address: "10.0.0.7" } }, node],
    [
      ...(["services", "/catalog/register", { ...node, Service: { Service: "db", Port: 5432 } }] as const),
      ...(["/catalog/service/db", [{ ServicePort: 5432 }], { Node: "far", ServiceID: "db" }] as const),
    ],
    [
      ...(["checks", "/catalog/register", { ...node, Check: { Name: "disk", Status: "warning" } }] as const),
      ...(["/health/node/far", [{ Status: "warning" }], { Node: "far", CheckID: "disk" }] as const),
    ],
  ])("HTTP API (l. 43): %s are made, read, and deleted", async (_noun, path, body, read, shown, deregistered) => {
    expect((await put(path, body)).status).toBe(200);
    expect((await get(read)).json).toMatchObject(shown);
    expect((await put("/catalog/deregister", deregistered)).text).toBe("true");
    expect(JSON.stringify((await get(read)).json ?? [])).toMatch(/^(null|\[\])$/);
  });

  test("HTTP API (l. 43): configuration is made, read, changed and deleted", async () => {
    const entry = (Protocol: string) => ({ Kind: "service-defaults", Name: "web", Protocol });
    for (const protocol of ["tcp", "http"]) {
      expect((await put("/config", entry(protocol))).text).toBe("true");
      expect((await get("/config/service-defaults/web")).json).toMatchObject(entry(protocol));
    }
    await ask(agent.consul, "DELETE /v1/config/service-defaults/web");
    expect((await get("/config/service-defaults/web")).status).toBe(404);
  });

  test("Version Prefix (l. 53): the routes begin with /v1/", async () => {
    expect((await get("/status/leader")).status).toBe(200);
    for (const path of ["/status/leader", "/v2/status/leader"] as const)
      expect((await ask(agent.consul, `GET ${path}`)).status).toBe(404);
  });
});

describe("tokens", () => {
  const secrets: Record<string, string> = {};
  beforeAll(async () => {
    const headers = { "X-Consul-Token": guarded.cluster.token ?? "" };
    const create = async (name: string, SecretID?: string) => {
      const Rules = `key_prefix "${name}/" { policy = "write" } node_prefix "" { policy = "read" }`;
      const made = await ask(guarded.consul, "PUT /v1/acl/policy", { headers, body: { Name: name, Rules } });
      const body = { Policies: [{ ID: made.json.ID }], ...(SecretID === undefined ? {} : { SecretID }) };
      secrets[name] = (await ask(guarded.consul, "PUT /v1/acl/token", { headers, body })).json.SecretID;
    };
    await create("default", DEFAULT_TOKEN);
    await create("header");
    await create("query");
  });

  /** Whose keys the request may write: each token may write below its own name. */
  async function actor(headers: Record<string, string> = {}, query = ""): Promise<string[]> {
    const names = [];
    for (const name of Object.keys(secrets))
      if ((await ask(guarded.consul, `PUT /v1/kv/${name}/x${query}`, { headers, body: "x" })).status === 200)
        names.push(name);
    return names;
  }
  const header = () => ({ "X-Consul-Token": secrets["header"] ?? "" });
  const query = () => `?token=${secrets["query"]}`;

  test("ACLs (l. 66): `acl_token` in the configuration counts for requests without a token", async () => {
    expect(await actor()).toEqual(["default"]);
  });

  test("ACLs (l. 72), Authentication (l. 99): a request names its token in X-Consul-Token", async () => {
    expect(await actor(header())).toEqual(["header"]);
    expect((await ask(guarded.consul, "GET /v1/agent/members", { headers: header() })).json).toHaveLength(1);
  });

  test("ACLs (l. 72): or as a bearer token in Authorization", async () => {
    expect(await actor({ Authorization: `Bearer ${secrets["header"]}` })).toEqual(["header"]);
  });

  test("ACLs (l. 75), Authentication (l. 132): or as the parameter `token`", async () => {
    expect(await actor({}, query())).toEqual(["query"]);
  });

  test("ACLs (l. 78): the parameter goes before the header, and that before the default", async () => {
    expect(await actor(header(), query())).toEqual(["query"]);
  });
});

describe("blocking queries", () => {
  /** An endpoint with what its page says of it. */
  async function documented(): Promise<{ path: string; parameters: string[] }[]> {
    const { paths } = (await get("/openapi.json")).json as {
      paths: Record<string, { get?: { parameters: { name: string }[] } }>;
    };
    return Object.entries(paths).flatMap(([path, { get: read }]) =>
      read === undefined ? [] : [{ path, parameters: read.parameters.map(({ name }) => name) }],
    );
  }

  test("Blocking Queries (l. 154, 162): each endpoint's page says whether it blocks; those that do have X-Consul-Index", async () => {
    const endpoints = await documented();
    const blocking = endpoints.filter(({ parameters }) => parameters.includes("index"));
    expect(blocking.length).toBeGreaterThan(15);
    const required = "keys&by=destination&name=any&source=any&destination=any";
    for (const { path } of blocking) {
      const name = path.endsWith("/intentions/{id}") ? "00000000-0000-0000-0000-000000000001" : "any";
      const answer = await get(`${path.replace("/v1", "").replace(/\{\w+\}/g, name)}?${required}`);
      expect([path, indexOf(answer) > 0]).toEqual([path, true]);
    }
  });

  test("Blocking Queries (l. 173): with that `index` a request waits for a later change", async () => {
    const before = await get("/catalog/service/awaited");
    const waiting = get(`/catalog/service/awaited?index=${indexOf(before)}`);
    await register("n1", "awaited");
    const after = await waiting;
    expect(after.json).toHaveLength(1);
    expect(indexOf(after)).toBeGreaterThan(indexOf(before));
  });

  test("Blocking Queries (l. 173): what has changed since then is answered at once", async () => {
    const { headers } = await get("/kv/changed");
    await put("/kv/changed", "1");
    expect((await get(`/kv/changed?index=${headers.get("x-consul-index")}`)).status).toBe(200);
  });

  /** Parameters, and how many seconds the answer takes at least where nothing changes. */
  const WAITS = [
    ["l. 204, 210", "`wait` bounds it, in seconds", "wait=60s", 60],
    ["l. 210", "or minutes", "wait=2m", 120],
    ["l. 207", "it is 5 minutes unless given", "", 300],
    ["l. 207", "and 10 minutes at most", "wait=1h", 600],
  ] as const;

  const waitingQueries = async (): Promise<number> => {
    const { Gauges } = (await get("/agent/metrics")).json as { Gauges: { Name: string; Value: number }[] };
    return Gauges.find(({ Name }) => Name === "steppe.http.blocking_queries")?.Value ?? 0;
  };

  describe("where nothing changes", () => {
    const ends = new Map<string, { answer: Answer; seconds: number }[]>(WAITS.map(([, , wait]) => [wait, []]));
    let index: number;

    beforeAll(async () => {
      const { clock } = agent.cluster;
      index = indexOf(await get("/kv/quiet"));
      const startMs = clock.nowMs();
      let left = 20 * WAITS.length;
      for (const [wait, answers] of ends)
        for (let i = 0; i < 20; i++)
          void get(`/kv/quiet?index=${index}&${wait}`).then((answer) => {
            answers.push({ answer, seconds: (clock.nowMs() - startMs) / 1000 });
            left--;
          });
      while (left > 0) {
        // All are there, and what has been answered has reached its client, before the clock goes on.
        await until(async () => (await waitingQueries()) >= left, "the answers to arrive");
        await clock.advance("5s");
      }
    });

    // The clock goes on by itself, too: a busy machine adds some seconds.
    const SLACK_SECONDS = 30;
    test.each(WAITS)("Blocking Queries (%s): %s", (_line, _statement, wait, least) => {
      const seconds = ends.get(wait)?.map((end) => end.seconds) ?? [];
      expect(Math.min(...seconds)).toBeGreaterThanOrEqual(least);
      expect(Math.max(...seconds)).toBeLessThan(least * (1 + 1 / 16) + SLACK_SECONDS);
    });

    test("Blocking Queries (l. 187): the answer that comes then is the same as before", () => {
      for (const { answer } of [...ends.values()].flat())
        expect([answer.status, indexOf(answer)]).toEqual([404, index]);
    });

    test("Blocking Queries (l. 213): some time is added by lot, so that not all wake up at once", () => {
      const seconds = ends.get("wait=1h")?.map((end) => end.seconds) ?? [];
      expect(Math.max(...seconds) - Math.min(...seconds)).toBeGreaterThan(5);
    });
  });
});

describe("agent caching", () => {
  test("Agent Caching (l. 349, 358): each endpoint's page says whether it takes `cached`, and in which form", async () => {
    const { paths } = (await get("/openapi.json")).json;
    const formOf = (path: string): string =>
      paths[path].get.parameters.find(({ name }: { name: string }) => name === "cached")?.description ?? "";
    expect(formOf("/v1/query/{id}/execute")).toMatch(/simple caching/);
    expect(formOf("/v1/health/service/{name}")).toMatch(/background refresh/);
    expect(formOf("/v1/agent/self")).toBe("");
  });

  test.each(["/health/service/web", "/query/any/execute", "/kv/any", "/catalog/datacenters"])(
    "Agent Caching (l. 369): `cached` and `consistent` contradict each other: %s",
    async (path) => expect((await get(`${path}?cached&consistent`)).status).toBe(400),
  );

  describe("simple", () => {
    const execute = (cacheControl = "") => get("/query/found/execute?cached", { "Cache-Control": cacheControl });
    const told = ({ headers, json }: Answer) => [headers.get("x-cache"), headers.get("age"), json.Nodes.length];
    let count = 0;
    const addInstance = () => register(`n${++count}`, "found");

    beforeAll(() => ask(agent.consul, "POST /v1/query", { body: { Name: "found", Service: { Service: "found" } } }));

    test("Simple Caching (l. 379, 493): the first answer comes from the servers, the next from the agent", async () => {
      expect(told(await execute())).toEqual(["MISS", null, 0]);
      await addInstance();
      expect(told(await execute())).toEqual(["HIT", "0", 0]);
    });

    test("Simple Caching (l. 396, 501): it may be old, and `Age` says how many seconds", async () => {
      await agent.cluster.clock.advance("65s");
      const [cache, age, nodes] = told(await execute());
      expect([cache, nodes]).toEqual(["HIT", 0]);
      expect(Number(age)).toBeGreaterThanOrEqual(65);
    });

    test("Simple Caching (l. 473): requests without `cached` pass the cache by, and leave it as it is", async () => {
      expect((await get("/query/found/execute")).json.Nodes).toHaveLength(1);
      expect(told(await execute())).toEqual(["HIT", expect.any(String), 0]);
    });

    test("Simple Caching (l. 402): `max-age` has an older one fetched again, and no younger one", async () => {
      expect(told(await execute("max-age=3000"))).toEqual(["HIT", expect.any(String), 0]);
      expect(told(await execute("max-age=30"))).toEqual(["MISS", null, 1]);
    });

    test.each(["max-age=0", "must-revalidate"])("Simple Caching (l. 456): %s always fetches", async (directive) => {
      await addInstance();
      expect(told(await execute(directive))).toEqual(["MISS", null, count]);
      expect(told(await execute(directive))).toEqual(["MISS", null, count]);
      // l. 485: and what was fetched is kept for the others.
      expect(told(await execute())).toEqual(["HIT", "0", count]);
    });
  });

  describe("background refresh", () => {
    const health = (query = "", headers = {}) => get(`/health/service/fresh?cached${query}`, headers);

    test("Background Refresh (l. 517, 561): the first answer comes from the servers, all others from the agent", async () => {
      expect((await health()).headers.get("x-cache")).toBe("MISS");
      for (let i = 0; i < 3; i++) expect((await health()).headers.get("x-cache")).toBe("HIT");
    });

    test("Background Refresh (l. 523): the agent watches for changes, and updates what it has", async () => {
      await register("n1", "fresh");
      await until(async () => {
        const { headers, json } = await health();
        expect([headers.get("x-cache"), headers.get("age")]).toEqual(["HIT", "0"]);
        return json.length === 1;
      }, "the cache to have the instance");
    });

    test("Background Refresh (l. 539): many clients may wait for a change, which the cache answers", async () => {
      const index = indexOf(await health());
      const waiting = Array.from({ length: 10 }, () => health(`&index=${index}&wait=10m`));
      await register("n2", "fresh");
      for (const { headers, json } of await Promise.all(waiting))
        expect([headers.get("x-cache"), json.length]).toEqual(["HIT", 2]);
    });

    test("Background Refresh (l. 553): Cache-Control does not matter", async () => {
      const { headers } = await health("", { "Cache-Control": "must-revalidate" });
      expect(headers.get("x-cache")).toBe("HIT");
    });

    test("Background Refresh (l. 575): the age is 0 while the servers can be reached, however old the answer is", async () => {
      await agent.cluster.clock.advance("2m");
      expect((await health()).headers.get("age")).toBe("0");
    });
  });
});

describe("answers", () => {
  test("Formatted JSON Output (l. 597): JSON has no blanks, unless `pretty` asks for them", async () => {
    const [plain, pretty] = [await get("/catalog/nodes"), await get("/catalog/nodes?pretty")];
    expect(plain.text).toBe(JSON.stringify(plain.json));
    expect(pretty.json).toEqual(plain.json);
    expect(pretty.text).toMatch(/^\[\n {4}\{\n/);
  });

  test("HTTP Methods (l. 613, 638): on one path PUT creates, GET reads and DELETE deletes", async () => {
    expect((await put("/kv/foo", "hello consul")).text).toBe("true");
    expect((await get("/kv/foo?raw")).text).toBe("hello consul");
    expect((await ask(agent.consul, "DELETE /v1/kv/foo")).text).toBe("true");
    expect((await get("/kv/foo")).status).toBe(404);
  });

  test("HTTP Methods (l. 616): an endpoint's page says which methods it has; others are told those", async () => {
    const { paths } = (await get("/openapi.json")).json;
    const { status, headers } = await ask(agent.consul, "POST /v1/kv/foo", { body: "x" });
    const documented = Object.keys(paths["/v1/kv/{key}"]).map((method) => method.toUpperCase());
    expect([status, headers.get("allow")?.split(",")]).toEqual([405, documented]);
  });

  describe("with addresses that other regions reach", () => {
    const far = { Node: "far", Address: "10.0.0.9", TaggedAddresses: { wan: "203.0.113.9" } };
    beforeAll(() => ask(abroad.consul, "PUT /v1/catalog/register", { body: far }));
    const addressAt = async ({ consul }: Agent) => {
      const { json, headers } = await ask(consul, "GET /v1/catalog/node/far?dc=eu");
      return [json.Node.Address, headers.get("x-consul-translate-addresses")];
    };

    test("Translated Addresses (l. 676, 688): `translate_wan_addrs` shows those, and a header says so", async () => {
      expect(await addressAt(agent)).toEqual(["203.0.113.9", "true"]);
    });

    test("Translated Addresses (l. 691): without it the header is missing", async () => {
      expect(await addressAt(abroad)).toEqual(["10.0.0.9", null]);
    });
  });
});

describe("while the servers cannot be reached", () => {
  const simple = (cacheControl: string) => get("/query/far/execute?cached&dc=eu", { "Cache-Control": cacheControl });
  const refreshed = () => get("/health/service/far?cached&dc=eu");
  const told = ({ status, headers }: Answer) => [status, headers.get("x-cache")];

  beforeAll(async () => {
    await ask(abroad.consul, "POST /v1/query", { body: { Name: "far", Service: { Service: "far" } } });
    expect([told(await simple("")), told(await refreshed())]).toEqual(Array(2).fill([200, "MISS"]));
    await abroad.cluster.servers[0]?.stop();
    await until(async () => (await get("/catalog/nodes?dc=eu")).status === 500, "the region to be out of reach");
    await agent.cluster.clock.advance("65s");
  });

  // The document's own example, and what it follows from.
  test.each([
    ["l. 382", "the agent answers with what it has", "", 200],
    ["l. 408, 442", "unless it is older than the client takes: 500", "max-age=30", 500],
    ["l. 416, 448", "`stale-if-error` takes it even so", "max-age=30 stale-if-error=259200", 200],
    ["l. 425", "if it is no older than that", "max-age=30, stale-if-error=40", 500],
    ["l. 459", "the same with `must-revalidate`", "must-revalidate, stale-if-error=259200", 200],
    ["l. 456", "which alone wants what is true now", "must-revalidate", 500],
    ["l. 428", "`stale-if-error` alone says nothing", "stale-if-error=1", 200],
  ])("Simple Caching (%s): %s: %s", async (_line, _statement, cacheControl, status) => {
    const answer = await simple(cacheControl);
    expect(told(answer)).toEqual([status, status === 200 ? "HIT" : "MISS"]);
    // l. 431: by its age the client knows that it is older than it wanted.
    if (status === 200) expect(Number(answer.headers.get("age"))).toBeGreaterThanOrEqual(65);
  });

  test("Background Refresh (l. 578): the answer that is there is given, with the time since then as its age", async () => {
    const answer = await refreshed();
    expect(told(answer)).toEqual([200, "HIT"]);
    expect(Number(answer.headers.get("age"))).toBeGreaterThanOrEqual(60);
  });

  test("Background Refresh (l. 575): once they are back, the age is 0 again", async () => {
    await abroad.cluster.servers[0]?.start();
    await until(async () => (await refreshed()).headers.get("age") === "0", "the cache to have asked again");
  });
});
