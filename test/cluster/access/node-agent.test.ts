import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";

import { afterAll, beforeAll, expect, test } from "@jest/globals";
import { WebSocket } from "ws";

import { Processes } from "../../support/processes/processes.js";
import { until } from "../../support/until.js";

/** A node agent that reaches its server by the RPC port only, in a cluster with ACLs. */
let cluster: Processes;
let healthAlone: { status: number; text: string };
let nodeID: string;

beforeAll(async () => {
  const plan = [
    { name: "s", region: "global", role: "server" },
    { name: "n", region: "global", role: "client" },
  ] as const;
  cluster = await Processes.layOut(plan, { config: { acl: { enabled: true } } });
  configure("n", (config) => ({ ...config, client: { ...config["client"], servers: [cluster.agent("s").rpc] } }));
  // Nothing listens at the HTTP address that the server announces.
  configure("s", (config) => ({ ...config, advertise: { http: cluster.agent("n").controller } }));
  cluster.start("n");
  healthAlone = await until(() => cluster.request("n", "/v1/agent/health"), "the node agent's answer");
  cluster.start("s");
  await cluster.waitForLeader("global");
  cluster.token = (await put<{ SecretID: string }>("/v1/acl/bootstrap")).SecretID;
  await cluster.waitForNodes("s", 1);
  nodeID = (await cluster.json<{ ID: string }[]>("s", "/v1/nodes"))[0]!.ID;
});
afterAll(() => cluster.dispose());

function configure(name: string, change: (config: Record<string, object>) => object): void {
  const { file } = cluster.agent(name);
  writeFileSync(file, JSON.stringify(change(JSON.parse(readFileSync(file, "utf8")) as Record<string, object>)));
}

const put = <T>(path: string, body?: object) => cluster.json<T>("s", path, { method: "PUT", body });

test("its health is 500 until a server has answered it", async () => {
  expect(healthAlone).toMatchObject({ status: 500, text: expect.stringContaining('"ok":false') });
  await until(async () => (await cluster.request("n", "/v1/agent/health")).status === 200, "a healthy agent");
});

test("the RPC port refuses everybody else, even with a management token", async () => {
  for (const line of ["PUT /v1/namespace/x", "GET /v1/jobs", "GET /ui/", "GET /consul/v1/kv/x", "GET /v1/metrics"]) {
    const [method = "", path = ""] = line.split(" ");
    const request = {
      method,
      headers: { "X-Nomad-Token": cluster.token },
      body: method === "PUT" ? '{"Name":"x"}' : null,
    };
    const answer = await fetch(`http://${cluster.agent("s").rpc}${path}`, request);
    expect([line, answer.status, await answer.text()]).toEqual([line, 403, expect.stringContaining("RPC port")]);
  }
});

test("the node agent forwards requests to both APIs over it", async () => {
  expect(await cluster.json("n", "/v1/namespaces")).toMatchObject([{ Name: "default" }]);
  const request = { method: "PUT", headers: { "X-Consul-Token": cluster.token }, body: "1" };
  const answer = await until(() => fetch(`http://${cluster.agent("n").consul}/v1/kv/a`, request), "Consul's API");
  expect(await answer.json()).toBe(true);
});

test("metadata is set on the node that the body names, or else on the agent that was asked", async () => {
  const set = (name: string, body: object) => cluster.request(name, "/v1/client/metadata", { method: "POST", body });
  expect((await set("s", { NodeID: nodeID, Meta: { a: "1" } })).status).toBe(200);
  expect((await set("n", { Meta: { b: "2" } })).status).toBe(200);
  expect((await set("n", { NodeID: "22222222-2222-2222-2222-222222222222", Meta: { c: "3" } })).status).toBe(404);
  expect((await cluster.json<{ Dynamic: object }>("n", "/v1/client/metadata")).Dynamic).toEqual({ a: "1", b: "2" });
});

test.each(["s", "n"])("a terminal through the agent %s closes when its token is deleted", async (agent) => {
  const task = { Name: "t", Driver: "raw_exec", Config: { command: "/bin/sleep", args: ["600"] } };
  await put("/v1/jobs", { Job: { ID: "shell", TaskGroups: [{ Name: "g", Tasks: [task] }] } });
  const allocations = () => cluster.json<{ ID: string; ClientStatus: string }[]>("s", "/v1/job/shell/allocations");
  const { ID } = await until(async () => (await allocations()).find((one) => one.ClientStatus === "running"));
  const token = await put<{ SecretID: string; AccessorID: string }>("/v1/acl/token", { Type: "management" });
  const command = JSON.stringify(["/bin/sh", "-c", "echo open; exec sleep 600"]);
  const query = new URLSearchParams({ task: "t", command }).toString();
  const socket = new WebSocket(`ws://${cluster.agent(agent).http}/v1/client/allocation/${ID}/exec?${query}`, {
    headers: { "X-Nomad-Token": token.SecretID },
  });
  await once(socket, "message");
  expect(socket.readyState).toBe(WebSocket.OPEN);
  await cluster.request("s", `/v1/acl/token/${token.AccessorID}`, { method: "DELETE" });
  await until(() => socket.readyState === WebSocket.CLOSED, "the terminal's end");
});

test("a template follows its variable, also after the key of its identity was removed by force", async () => {
  const write = (value: string) => put("/v1/var/nomad/jobs/web", { Items: { value } });
  await write("first");
  const template = {
    DestPath: "local/out",
    ChangeMode: "noop",
    EmbeddedTmpl: '{{ with nomadVar "nomad/jobs/web" }}{{ .value }}{{ end }}',
  };
  const task = { Name: "t", Driver: "mock_driver", Config: { run_for: "1h" }, Templates: [template] };
  await put("/v1/jobs", { Job: { ID: "web", Datacenters: ["dc1"], TaskGroups: [{ Name: "g", Tasks: [task] }] } });
  const { ID } = await until(async () => (await cluster.json<{ ID: string }[]>("s", "/v1/job/web/allocations"))[0]);
  const rendered = (value: string) =>
    until(async () => (await cluster.request("s", `/v1/client/fs/cat/${ID}?path=t/local/out`)).text === value, value);
  await rendered("first");

  const [old] = await cluster.json<{ KeyID: string }[]>("s", "/v1/operator/keyring/keys");
  await put("/v1/operator/keyring/rotate");
  await write("second");
  const remove = (query: string) =>
    cluster.request("s", `/v1/operator/keyring/key/${old!.KeyID}${query}`, { method: "DELETE" });
  const refusal = await remove("");
  expect(refusal.status).toBe(400);
  // The allocation of an earlier test runs too, and the refusal may name either.
  const allocations = await cluster.json<{ ID: string; ClientStatus: string }[]>("s", "/v1/allocations");
  const running = allocations.filter((one) => one.ID === ID || one.ClientStatus === "running");
  expect(running.map((one) => one.ID)).toContain(/such as ([0-9a-f-]{36})/.exec(refusal.text)?.[1]);
  expect((await remove("?force=true")).status).toBe(200);
  await write("third");
  await rendered("third");
  await until(() => cluster.log("n").includes("its signing key was removed"), "the reason in the log");
});
