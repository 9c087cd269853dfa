import { afterAll, beforeAll, expect, test } from "@jest/globals";

import { Processes } from "../../support/processes/processes.js";
import { until } from "../../support/until.js";

const READ_ALL = ["key", "service", "node", "agent", "query"].map((what) => `${what}_prefix "" { policy = "read" }`);
const PATHS = [
  "kv/?recurse&cached",
  "catalog/services?cached",
  "health/service/web?cached",
  "query/web/execute?cached",
];
let cluster, root;
let policies = 0;

beforeAll(async () => {
  const plan = [
    { name: "server", region: "global", role: "server" },
    { name: "node", region: "global", role: "client" },
  ];
  cluster = await Processes.layOut(plan, { config: { acl: { enabled: true } } });
  cluster.startAll();
  await cluster.waitForLeader("global");
  root = (await cluster.json("server", "/v1/acl/bootstrap", { method: "PUT" })).SecretID;
  await write("PUT", "kv/marker", "x");
  await write("PUT", "catalog/register", {
    Node: "n",
    Address: "127.0.0.1",
    Service: { Service: "web", Tags: ["marker"] },
  });
  await write("POST", "query", { Name: "web", Service: { Service: "web" } });
  await until(async () => (await send("node", "catalog/services", root)).status === 200, "the node's API");
});
afterAll(() => cluster.dispose());

async function send(name, path, token, init = {}) {
  const url = `http://${cluster.agent(name).consul}/v1/${path}`;
  const response = await fetch(url, { ...init, headers: { "X-Consul-Token": token } });
  return {
    status: response.status,
    cache: response.headers.get("x-cache"),
    headers: response.headers,
    text: await response.text(),
  };
}

async function write(method, path, body) {
  const { status, text } = await send("server", path, root, { method, body: body && JSON.stringify(body) });
  expect([path, status]).toEqual([path, 200]);
  return JSON.parse(text);
}

/** A token whose responses are in the agent's cache. */
async function cachedReader(name) {
  const policy = await write("PUT", "acl/policy", { Name: `reader-${policies++}`, Rules: READ_ALL.join("\n") });
  const token = await write("PUT", "acl/token", { Policies: [{ ID: policy.ID }] });
  for (const path of PATHS) {
    await send(name, path, token.SecretID);
    expect(await send(name, path, token.SecretID)).toMatchObject({
      cache: "HIT",
      text: expect.stringContaining("marker"),
    });
  }
  return { policy, token };
}

test.each(["server", "node"])("a deleted token reads nothing from the cache of the %s", async (name) => {
  const { token } = await cachedReader(name);
  expect((await send(name, "agent/services", token.SecretID)).status).toBe(200);
  const index = (await send(name, PATHS[0], token.SecretID)).headers.get("x-consul-index");
  const waiting = send(name, `${PATHS[0]}&wait=2s&index=${index}`, token.SecretID);
  const deletedFirst = await Promise.race([
    waiting.then(() => false),
    write("DELETE", `acl/token/${token.AccessorID}`),
  ]);
  await until(async () => (await send(name, "agent/services", token.SecretID)).status === 403, "the refusal", 20_000);
  for (const path of PATHS) expect([path, (await send(name, path, token.SecretID)).status]).toEqual([path, 403]);
  expect([403, ...(deletedFirst ? [] : [200])]).toContain((await waiting).status);
});

test.each(["server", "node"])("a right that is taken from a policy ends in the cache of the %s", async (name) => {
  const { policy, token } = await cachedReader(name);
  await write("PUT", `acl/policy/${policy.ID}`, { Name: policy.Name, Rules: 'key "other" { policy = "read" }' });
  for (const path of PATHS)
    await until(async () => !(await send(name, path, token.SecretID)).text.includes("marker"), path, 20_000);
});

test("while no server answers, a node serves a token from its cache as before", async () => {
  const { token } = await cachedReader("node");
  for (const signal of ["SIGSTOP", "SIGKILL"]) {
    process.kill(cluster.pid("server"), signal);
    for (const path of PATHS)
      expect(await send("node", path, token.SecretID)).toMatchObject({ status: 200, cache: "HIT" });
    expect((await send("node", "agent/services", token.SecretID)).status).toBe(200);
  }
});
