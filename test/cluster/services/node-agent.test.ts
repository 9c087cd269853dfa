import { Resolver } from "node:dns/promises";

import { afterAll, beforeAll, expect, test } from "@jest/globals";

import { Processes } from "../../support/processes/processes.js";
import { until } from "../../support/until.js";

let cluster: Processes;
let root: string;

beforeAll(async () => {
  cluster = await Processes.layOut(
    [
      { name: "one", region: "global", role: "server" },
      { name: "node", region: "global", role: "client" },
    ],
    { config: { acl: { enabled: true } } },
  );
  cluster.startAll();
  await cluster.waitForLeader("global");
  root = (await cluster.json<{ SecretID: string }>("one", "/v1/acl/bootstrap", { method: "PUT" })).SecretID;
  await until(async () => {
    const { status, data } = await ask("one", "/v1/catalog/nodes", { token: root });
    return status === 200 && (data as { Node: string }[]).some(({ Node }) => Node === "node");
  }, "the node agent in the catalog");
});

afterAll(() => cluster.dispose());

async function ask(agent: string, path: string, options: { token?: string; method?: string; body?: unknown } = {}) {
  const { token = "", method = "GET", body } = options;
  const answer = await fetch(`http://${cluster.agent(agent).consul}${path}`, {
    ...{ method, headers: token === "" ? {} : { "X-Consul-Token": token } },
    ...(body === undefined ? {} : { body: JSON.stringify(body) }),
  });
  const text = await answer.text();
  const isJson = answer.headers.get("content-type")?.includes("json") === true;
  return { status: answer.status, headers: answer.headers, data: (isJson ? JSON.parse(text) : text) as unknown };
}

test("a service registers with the node agent beside it, whoever has the right, and is in the catalog on that node", async () => {
  const policy = {
    Name: "web",
    Rules:
      'service "web" { policy = "write" } service_prefix "" { policy = "read" } node_prefix "" { policy = "read" }',
  };
  expect(await ask("one", "/v1/acl/policy", { token: root, method: "PUT", body: policy })).toMatchObject({
    status: 200,
  });
  const made = await ask("node", "/v1/acl/token", {
    token: root,
    method: "PUT",
    body: { Policies: [{ Name: "web" }] },
  });
  const token = (made.data as { SecretID: string }).SecretID;

  const register = (Name: string, shown: string) => {
    const body = { Name, Port: 80, Check: { TTL: "60s", Status: "passing" } };
    return ask("node", "/v1/agent/service/register", { token: shown, method: "PUT", body });
  };
  expect((await register("web", "")).status).toBe(403);
  expect((await register("db", token)).status).toBe(403);
  expect((await register("db", token)).data).toContain(`'${(made.data as { AccessorID: string }).AccessorID}'`);
  expect((await register("web", "11111111-2222-3333-4444-555555555555")).status).toBe(403);
  expect((await register("web", token)).status).toBe(200);
  expect(Object.keys((await ask("node", "/v1/agent/services", { token })).data as object)).toEqual(["web"]);
  expect((await ask("one", "/v1/agent/services", { token })).data).toEqual({});

  const instances = async (agent: string, query = "") =>
    (await ask(agent, `/v1/health/service/web?passing${query}`, { token })).data as { Node: { Node: string } }[];
  await until(async () => (await instances("one")).length === 1, "the service in the catalog");
  expect((await instances("node"))[0]?.Node.Node).toBe("node");

  const fail = await ask("node", "/v1/agent/check/fail/service:web", { token, method: "PUT" });
  expect(fail.status).toBe(200);
  await until(async () => (await instances("one")).length === 0, "the failed check in the catalog");
});

test("the node agent's own cache answers while no server does, and says how old it is", async () => {
  const path = "/v1/catalog/services?cached";
  expect((await ask("node", path, { token: root })).headers.get("x-cache")).toBe("MISS");
  expect((await ask("node", path, { token: root })).headers.get("x-cache")).toBe("HIT");
  await cluster.kill("one", "SIGKILL");
  await until(async () => {
    const { status, headers } = await ask("node", path, { token: root });
    return status === 200 && Number(headers.get("age")) > 0;
  }, "an answer that says its age");
  expect((await ask("node", "/v1/catalog/services", { token: root })).status).toBe(500);
  cluster.start("one");
  await until(
    async () => (await ask("node", path, { token: root })).headers.get("age") === "0",
    "a fresh answer again",
  );
});

test("a session is of the node whose agent was asked; what concerns servers is refused, not done to one of them", async () => {
  const made = await ask("node", "/v1/session/create", { token: root, method: "PUT", body: {} });
  const { ID } = made.data as { ID: string };
  expect((await ask("one", `/v1/session/info/${ID}`, { token: root })).data).toMatchObject([{ Node: "node" }]);
  expect((await ask("node", "/v1/agent/join/127.0.0.1", { token: root, method: "PUT" })).status).toBe(501);
  expect((await ask("node", "/v1/agent/self", { token: root })).data).toMatchObject({
    Config: { NodeName: "node", Server: false },
  });
});

test.each(["one", "node"])(
  "DNS of %s follows the policy steppe-dns, which gives HTTP callers nothing",
  async (name) => {
    const resolver = new Resolver({ timeout: 20_000, tries: 1 });
    resolver.setServers([cluster.agent(name).dns]);
    const resolve = () => resolver.resolve4("consul.service.consul").catch(({ code }) => code);
    const path = "/v1/acl/policy/steppe-dns";
    cluster.token = root;
    const allow = (service: string) => {
      const Rules = `service "${service}" { policy = "read" }\nnode_prefix "" { policy = "read" }`;
      return cluster.request("one", path, { method: "PUT", body: { Name: "steppe-dns", Rules } });
    };
    expect(await resolve()).toBe("ENOTFOUND");
    expect((await allow("web")).status).toBe(200);
    expect(await resolve()).toBe("ENOTFOUND");
    await allow("consul");
    expect(await resolve()).toEqual(["127.0.0.1"]);
    for (const sent of [{}, { "x-steppe-dns": "" }, { "x-steppe-dns": "node/a/b" }]) {
      const url = `http://${cluster.agent(name).consul}/v1/health/service/consul?stale=`;
      expect(await (await fetch(url, { headers: sent })).json()).toEqual([]);
    }
    await cluster.request("one", path, { method: "DELETE" });
    expect(await resolve()).toBe("ENOTFOUND");
  },
);

test("the node agent resolves a name that is in use while the server is silent, and fails for another", async () => {
  await ask("node", "/v1/agent/token/default", { token: root, method: "PUT", body: { Token: root } });
  const resolver = new Resolver({ timeout: 20_000, tries: 1 });
  resolver.setServers([cluster.agent("node").dns]);
  expect(await resolver.resolve4("consul.service.consul")).toEqual(["127.0.0.1"]);
  cluster.signal("one", "SIGSTOP");
  try {
    expect(await resolver.resolve4("consul.service.consul")).toEqual(["127.0.0.1"]);
    await expect(resolver.resolve4("other.service.consul")).rejects.toMatchObject({ code: "ESERVFAIL" });
    // The first request to the silent server has timed out by now.
    expect(await resolver.resolve4("consul.service.consul")).toEqual(["127.0.0.1"]);
  } finally {
    cluster.signal("one", "SIGCONT");
  }
});
