import { afterEach, expect, test } from "@jest/globals";

import { Processes } from "../../support/processes/processes.js";
import { until } from "../../support/until.js";

const RULES = 'service "web" { policy = "write" }\nnode_prefix "" { policy = "read" }';
let cluster: Processes;

afterEach(() => cluster?.dispose());

async function send(name: string, line: string, token: string, body?: object): Promise<Response> {
  const [method, path] = line.split(" ");
  const request = { method, headers: { "X-Consul-Token": token }, body: body && JSON.stringify(body) };
  return await fetch(`http://${cluster.agent(name).consul}/v1/${path}`, request);
}

/** What a service does at its own agent. */
async function useAgent(name: string, token: string, id: string): Promise<number[]> {
  const responses = [
    await send(name, "PUT agent/service/register", token, { ID: id, Name: "web", Check: { TTL: "10m" } }),
    await send(name, "PUT agent/check/pass/service:first", token),
    await send(name, "GET agent/checks", token),
  ];
  return responses.map(({ status }) => status);
}

async function createToken(root: string): Promise<string> {
  await send("s1", "PUT acl/policy", root, { Name: "web", Rules: RULES });
  const created = await send("s1", "PUT acl/token", root, { Policies: [{ Name: "web" }] });
  return ((await created.json()) as { SecretID: string }).SecretID;
}

test.each([false, true])(
  "agents that restart without a leader serve local services, with ACLs: %s",
  async (enabled) => {
    const plan = [
      { name: "s1", region: "global", role: "server" },
      { name: "s2", region: "global", role: "server" },
      { name: "node", region: "global", role: "client" },
    ] as const;
    cluster = await Processes.layOut(plan, { config: { acl: { enabled } } });
    cluster.startAll();
    await cluster.waitForLeader("global");
    if (enabled)
      cluster.token = (await cluster.json<{ SecretID: string }>("s1", "/v1/acl/bootstrap", { method: "PUT" })).SecretID;
    const root = enabled ? cluster.token : "";
    const token = enabled ? await createToken(root) : "";
    await cluster.waitForNodes("s1", 1);
    for (const name of ["s1", "node"])
      await until(async () => (await useAgent(name, token, "first")).every((status) => status === 200), name);

    for (const name of ["node", "s1", "s2"]) await cluster.kill(name, "SIGTERM");
    for (const name of ["node", "s1"]) {
      cluster.start(name);
      expect([name, await until(() => useAgent(name, token, "second"), name)]).toEqual([name, [200, 200, 200]]);
      const stranger = await send(name, "PUT agent/service/register", crypto.randomUUID(), { Name: "web" });
      const beyondPolicy = await send(name, "PUT agent/service/register", token, { Name: "other" });
      expect([name, stranger.ok, beyondPolicy.ok]).toEqual([name, !enabled, !enabled]);
    }

    cluster.start("s2");
    await until(async () => {
      const response = await send("s1", "GET catalog/service/web", root);
      return (
        response.ok &&
        ((await response.json()) as { ServiceID: string }[]).filter(({ ServiceID }) => ServiceID === "second")
          .length === 2
      );
    }, "the catalog to have what was registered in the outage");
  },
);

test("what a token has registered after its deletion, at agents that were cut off, never reaches the catalog", async () => {
  const servers = ["s1", "s2", "s3"].map((name) => ({ name, region: "global", role: "server" }) as const);
  cluster = await Processes.layOut([...servers, { name: "node", region: "global", role: "client" }], {
    config: { acl: { enabled: true } },
  });
  cluster.startAll();
  await cluster.waitForLeader("global");
  const root = (await cluster.json<{ SecretID: string }>("s1", "/v1/acl/bootstrap", { method: "PUT" })).SecretID;
  cluster.token = root;
  const [deleted, kept] = [await createToken(root), await createToken(root)];
  const { AccessorID } = (await (await send("s1", "GET acl/token/self", deleted)).json()) as { AccessorID: string };
  const register = async (name: string, token: string, ID: string) =>
    (await send(name, "PUT agent/service/register", token, { ID, Name: "web" })).status;
  for (const name of ["s1", "node"])
    for (const token of [deleted, kept]) await until(async () => (await register(name, token, "first")) === 200, name);
  // A server that starts without a leader applies only what it knows to be committed.
  await cluster.json("s1", "/v1/var/barrier", { method: "PUT", body: { Items: { a: "b" } } });

  for (const name of ["node", "s1"]) await cluster.kill(name, "SIGTERM");
  await until(async () => (await send("s2", `DELETE acl/token/${AccessorID}`, root)).ok, "the deletion");
  for (const name of ["s2", "s3"]) await cluster.kill(name, "SIGTERM");
  for (const name of ["node", "s1"]) {
    cluster.start(name);
    await until(async () => (await register(name, deleted, "forbidden")) === 200, name);
    expect(await register(name, kept, "second")).toBe(200);
  }

  for (const name of ["s2", "s3"]) cluster.start(name);
  await until(async () => {
    const response = await send("s2", "GET catalog/service/web", root);
    const text = await response.text();
    expect(text).not.toContain("forbidden");
    return text.match(/"second"/g)?.length === 2;
  }, "the catalog to have the permitted services");
  for (const name of ["s1", "node"]) {
    expect(await (await send(name, "GET agent/services", root)).text()).not.toContain("forbidden");
    await until(async () => (await register(name, deleted, "first")) === 403, `${name} to refuse the token`);
  }
});
