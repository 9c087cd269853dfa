import { afterAll, beforeAll, describe, expect, test } from "@jest/globals";

import { until } from "../../../support/until.js";
import { type Agent, type Answer, ask, startAgent } from "../../../support/specification/cluster.js";

/** What clients of Consul's API rely on, though its page does not say so. The numbers are lines of the note on what clients depend on. */
let agent: Agent;
beforeAll(async () => {
  agent = await startAgent();
  await until(async () => (await get("/health/node/server-1")).json?.length === 1, "the node's own check");
});
afterAll(() => agent.cluster.stop());

const get = (path: string) => ask(agent.consul, `GET /v1${path}`);
const put = (path: string, body: unknown = "") => ask(agent.consul, `PUT /v1${path}`, { body });
const remove = (path: string) => ask(agent.consul, `DELETE /v1${path}`);
const indexOf = ({ headers }: Answer): number => Number(headers.get("x-consul-index"));
const createSession = async (fields: object = {}): Promise<string> => (await put("/session/create", fields)).json?.ID;
const addInstance = (Node: string, Service: object) => put("/catalog/register", { Node, Address: "10.0.0.1", Service });

describe("named clients", () => {
  test("Traefik (l. 22): a service's instances are in the same order in the catalog and in its health", async () => {
    for (const node of ["n3", "n1", "n2"])
      for (const ID of ["b", "a"]) await addInstance(node, { ID, Service: "ordered" });
    const catalog = (await get("/catalog/service/ordered")).json as { Node: string; ServiceID: string }[];
    const health = (await get("/health/service/ordered")).json as { Node: { Node: string }; Service: { ID: string } }[];
    expect(catalog).toHaveLength(6);
    expect(health.map(({ Node, Service }) => [Node.Node, Service.ID])).toEqual(
      catalog.map(({ Node, ServiceID }) => [Node, ServiceID]),
    );
  });

  test("Patroni (l. 23): 500 with `Invalid Session TTL` or `invalid session`", async () => {
    const [short, unknown] = [
      await put("/session/create", { TTL: "5s" }),
      await put("/kv/leader?acquire=11111111-2222-4333-8444-555555555555", "me"),
    ];
    expect([short.status, unknown.status]).toEqual([500, 500]);
    expect([short.text, unknown.text]).toEqual([
      expect.stringMatching(/^Invalid Session TTL/),
      expect.stringMatching(/^invalid session/),
    ]);
  });

  test("Patroni (l. 24): the agent says how short a session's time to live may be", async () => {
    const { Config, DebugConfig } = (await get("/agent/self")).json;
    expect([Config.SessionTTLMin, DebugConfig.SessionTTLMin]).toEqual([10e9, "10s"]);
  });

  test("Patroni (l. 24): 404 for the renewal of a session that has ended", async () => {
    const session = await createSession({ TTL: "10s" });
    await put(`/session/destroy/${session}`);
    const { status, text } = await put(`/session/renew/${session}`);
    expect([status, text]).toEqual([404, `Session id '${session}' not found`]);
  });

  test("Vault (l. 26): too large a value is told in these words", async () => {
    const { status, text } = await put("/kv/large", "x".repeat(512 * 1024 + 1));
    expect([status, text]).toEqual([413, expect.stringMatching(/Value exceeds.*is too large/)]);
  });

  test("Prometheus (l. 28): of several tags all must be there", async () => {
    await addInstance("n1", { Service: "tagged", Tags: ["a", "b"] });
    await addInstance("n2", { Service: "tagged", Tags: ["a"] });
    expect((await get("/catalog/service/tagged?tag=a")).json).toHaveLength(2);
    expect((await get("/catalog/service/tagged?tag=a&tag=b")).json).toMatchObject([{ Node: "n1" }]);
  });

  test("Prometheus (l. 28): where nothing has changed, the index is the same", async () => {
    const before = indexOf(await get("/health/service/tagged"));
    await put("/kv/elsewhere", "x");
    expect(indexOf(await get("/health/service/tagged"))).toBe(before);
  });

  test("Fabio (l. 31): keys and checks are waited for with `consistent`", async () => {
    const index = indexOf(await get("/kv/fabio/?recurse&consistent"));
    const waiting = get(`/kv/fabio/?recurse&consistent&index=${index}`);
    await put("/kv/fabio/config", "x");
    expect((await waiting).json).toHaveLength(1);
    expect((await get("/health/state/any")).json.length).toBeGreaterThan(0);
  });
});

describe("keys", () => {
  test("l. 34: a value has 512 KiB at most", async () => {
    expect((await put("/kv/full", "x".repeat(512 * 1024))).text).toBe("true");
  });

  test("l. 34: an absent key is 404 with nothing in the body", async () => {
    const { status, text } = await get("/kv/absent");
    expect([status, text]).toEqual([404, ""]);
  });

  test("l. 34, 35: `cas=0` only creates, `cas=N` only changes what has that ModifyIndex, and deletes likewise", async () => {
    const modified = async () => (await get("/kv/cas")).json[0].ModifyIndex as number;
    expect([(await put("/kv/cas?cas=0", "1")).text, (await put("/kv/cas?cas=0", "2")).text]).toEqual(["true", "false"]);
    const index = await modified();
    expect([(await put(`/kv/cas?cas=${index}`, "2")).text, (await put(`/kv/cas?cas=${index}`, "3")).text]).toEqual([
      ...["true", "false"],
    ]);
    for (const stale of [0, index]) await remove(`/kv/cas?cas=${stale}`);
    expect((await get("/kv/cas?raw")).text).toBe("2");
    expect((await remove(`/kv/cas?cas=${await modified()}`)).text).toBe("true");
  });

  test("l. 35: who does not acquire a lock writes past it; l. 36: its holder acquires it again without another LockIndex", async () => {
    const [one, two] = [await createSession(), await createSession()];
    const lock = async (session: string) => (await put(`/kv/lock?acquire=${session}`, session)).text;
    expect([await lock(one), await lock(one), await lock(two)]).toEqual(["true", "true", "false"]);
    expect((await put("/kv/lock", "past it")).text).toBe("true");
    expect((await get("/kv/lock")).json).toMatchObject([{ LockIndex: 1, Session: one }]);
  });

  test("l. 36: flags have 64 bits", async () => {
    await put("/kv/flags?flags=18446744073709551615", "x");
    expect((await get("/kv/flags")).text).toContain('"Flags":18446744073709551615');
  });
});

describe("transactions", () => {
  const set = (Key: string) => ({ KV: { Verb: "set", Key, Value: "eA==" } });

  test("l. 37: 128 operations at most", async () => {
    const operations = Array.from({ length: 129 }, (_, at) => set(`many/${at}`));
    expect((await put("/txn", operations.slice(1))).status).toBe(200);
    expect((await put("/txn", operations)).status).toBe(413);
  });

  test("l. 37: all or nothing: 409 says which operation could not be done", async () => {
    const { status, json } = await put("/txn", [set("whole"), { KV: { Verb: "get", Key: "absent" } }]);
    expect([status, json]).toMatchObject([409, { Results: null, Errors: [{ OpIndex: 1 }] }]);
    expect((await get("/kv/whole")).status).toBe(404);
  });

  test("l. 37: only those that read give values", async () => {
    const { json } = await put("/txn", [set("value"), { KV: { Verb: "get", Key: "value" } }]);
    expect(json.Results.map(({ KV }: { KV: { Value: string | null } }) => KV.Value)).toEqual([null, "eA=="]);
  });
});

describe("sessions", () => {
  const exists = async (session: string) => (await get(`/session/info/${session}`)).json.length === 1;

  test.each([
    ["TTL", "10s", "9s"],
    ["TTL", "86400s", "86401s"],
    ["LockDelay", "0s", "-1s"],
    ["LockDelay", "60s", "61s"],
  ])("l. 38: %s may be %s, and not %s", async (field, allowed, refused) => {
    expect((await put("/session/create", { [field]: allowed })).status).toBe(200);
    expect((await put("/session/create", { [field]: refused })).status).toBeGreaterThanOrEqual(400);
  });

  test("l. 38: one that nobody renews ends between once and twice its time to live", async () => {
    const session = await createSession({ TTL: "60s" });
    await agent.cluster.clock.advance("55s");
    expect(await exists(session)).toBe(true);
    await agent.cluster.clock.advance("70s");
    await until(async () => !(await exists(session)), "the session to end");
  });

  test("l. 38: a lock that was lost is free again after 15 s, unless the session says otherwise", async () => {
    const [usual, quick, next] = [
      await createSession(),
      await createSession({ LockDelay: "0s" }),
      await createSession(),
    ];
    const lock = async (key: string, session: string) => (await put(`/kv/${key}?acquire=${session}`, "x")).text;
    for (const [key, session] of [
      ["slow", usual],
      ["fast", quick],
    ] as const) {
      await lock(key, session);
      await put(`/session/destroy/${session}`);
    }
    expect([await lock("fast", next), await lock("slow", next)]).toEqual(["true", "false"]);
    await agent.cluster.clock.advance("15s");
    expect(await lock("slow", next)).toBe("true");
  });

  test.each([
    ["release", [{ Value: "eA==" }]],
    ["delete", undefined],
  ])("l. 39: its end will %s the keys that it holds", async (Behavior, left) => {
    const session = await createSession({ Behavior });
    await put(`/kv/${Behavior}d?acquire=${session}`, "x");
    // To end it twice is no error.
    for (let i = 0; i < 2; i++) expect((await put(`/session/destroy/${session}`)).text).toBe("true");
    const { json } = await get(`/kv/${Behavior}d`);
    if (left === undefined) expect(json).toBeUndefined();
    else expect(json).toMatchObject(left);
    expect((await get(`/session/info/${session}`)).text).toBe("[]");
  });

  test("l. 39: it ends with the checks that it is bound to", async () => {
    await put("/agent/check/register", { Name: "bound", TTL: "1h", Status: "passing" });
    const session = await until(() => createSession({ NodeChecks: ["serfHealth", "bound"] }), "the check to be known");
    await put("/agent/check/fail/bound");
    await until(async () => !(await exists(session)), "the session to end");
  });
});

describe("blocking", () => {
  test("l. 41: who watches a prefix is woken by that alone", async () => {
    const index = indexOf(await get("/kv/watched/?recurse"));
    const waiting = get(`/kv/watched/?recurse&index=${index}`);
    await put("/kv/unwatched", "x");
    await put("/kv/watched/a", "x");
    expect((await waiting).json).toMatchObject([{ Key: "watched/a" }]);
  });

  test("l. 41: a service that is not there yet can be waited for", async () => {
    const index = indexOf(await get("/health/service/later"));
    const waiting = get(`/health/service/later?index=${index}`);
    await addInstance("n1", { Service: "earlier" });
    await addInstance("n1", { Service: "later" });
    expect((await waiting).json).toHaveLength(1);
  });

  test("l. 42: the agent's own service is waited for by its hash", async () => {
    const register = (Port: number) => put("/agent/service/register", { Name: "hashed", Port });
    await register(1);
    const { headers, json } = await get("/agent/service/hashed");
    expect(headers.get("x-consul-contenthash")).toBe(json.ContentHash);
    const waiting = get(`/agent/service/hashed?hash=${json.ContentHash}`);
    await register(2);
    expect((await waiting).json.Port).toBe(2);
  });
});

describe("headers and parameters", () => {
  test.each([
    ["", "leader"],
    ["stale", "stale"],
    ["consistent", "consistent"],
  ])("l. 44, 48: an answer says how it was read, and what it is worth: ?%s", async (mode, effective) => {
    const { headers } = await get(`/catalog/nodes?${mode}`);
    const told = ["effective-consistency", "default-acl-policy", "knownleader", "lastcontact", "query-backend"];
    expect(told.map((name) => headers.get(`x-consul-${name}`))).toEqual([
      ...[effective, "allow", "true", "0", "blocking-query"],
    ]);
  });

  test("l. 49: a token that may not see everything is told that something is missing", async () => {
    const guarded = await startAgent({ acl: { enabled: true } });
    const manager = { "X-Consul-Token": guarded.cluster.token ?? "" };
    const as = (headers: Record<string, string>, request: Parameters<typeof ask>[1], body?: unknown) =>
      ask(guarded.consul, request, { headers, body });
    await as(manager, "PUT /v1/acl/policy", { Name: "a", Rules: 'key_prefix "a" { policy = "read" }' });
    const { SecretID } = (await as(manager, "PUT /v1/acl/token", { Policies: [{ Name: "a" }] })).json;
    for (const key of ["a", "b"] as const) await as(manager, `PUT /v1/kv/${key}`, "x");
    const { json, headers } = await as({ "X-Consul-Token": SecretID }, "GET /v1/kv/?keys");
    expect([json, headers.get("x-consul-results-filtered-by-acls")]).toEqual([["a"], "true"]);
    await guarded.cluster.stop();
  });

  test("l. 51: `near=_agent` has the nearest first", async () => {
    const at = (first: number) => ({ Vec: [first, 0, 0, 0, 0, 0, 0, 0], Error: 1, Adjustment: 0, Height: 0 });
    for (const [Node, distance] of [
      ["n1", 3],
      ["n2", 2],
      ["n3", 1],
      ["server-1", 0],
    ] as const)
      await put("/coordinate/update", { Node, Coord: at(distance) });
    const nodes = (await get("/catalog/nodes?near=_agent")).json as { Node: string }[];
    expect(nodes.map(({ Node }) => Node).slice(0, 4)).toEqual(["server-1", "n3", "n2", "n1"]);
  });

  test("l. 51: `filter` takes the expressions of Nomad's API", async () => {
    const filter = encodeURIComponent('Node matches "^n[12]$" and Address == "10.0.0.1"');
    expect((await get(`/catalog/nodes?filter=${filter}`)).json).toMatchObject([{ Node: "n1" }, { Node: "n2" }]);
  });

  test("l. 51: `dc` asks another region; one that there is not is 500", async () => {
    expect((await get("/catalog/nodes?dc=global")).status).toBe(200);
    expect((await get("/catalog/nodes?dc=mars")).status).toBe(500);
  });
});
