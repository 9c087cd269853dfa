import { readFileSync } from "node:fs";
import { request } from "node:http";
import { join } from "node:path";

import { afterAll, beforeAll, expect, test } from "@jest/globals";

import { Processes } from "../../support/processes/processes.js";
import { until } from "../../support/until.js";

let cluster: Processes;
let follower: string;
let allocation: string;

const Job = {
  ID: "web",
  Namespace: "b",
  TaskGroups: [
    { Name: "g", Tasks: [{ Name: "t", Driver: "raw_exec", Config: { command: "/bin/sleep", args: ["600"] } }] },
  ],
};

beforeAll(async () => {
  const servers = ["s1", "s2"].map((name) => ({ name, region: "global", role: "server" }) as const);
  const config = { acl: { enabled: true }, audit: { enabled: true } };
  cluster = await Processes.layOut([...servers, { name: "n", region: "global", role: "client" }], { config });
  cluster.startAll();
  follower = (await cluster.waitForLeader("global")) === "s1" ? "s2" : "s1";
  cluster.token = (await cluster.json<{ SecretID: string }>("s1", "/v1/acl/bootstrap", { method: "PUT" })).SecretID;
  for (const Name of ["a", "b"]) await cluster.request("s1", "/v1/namespace", { method: "PUT", body: { Name } });
  await cluster.json(follower, "/v1/jobs", { method: "PUT", body: { Job } });
  const running = () => cluster.json<{ ID: string; ClientStatus: string }[]>("s1", "/v1/allocations?namespace=b");
  allocation = (await until(async () => (await running()).find((one) => one.ClientStatus === "running"))).ID;
});
afterAll(() => cluster.dispose());

/** The last closing line of these agents for the request. */
function lineOf(agents: string[], operation: string, endpoint: string) {
  return agents
    .flatMap((name) =>
      readFileSync(join(cluster.agent(name).dataDir, "audit/audit.log"), "utf8")
        .trim()
        .split("\n"),
    )
    .map((line) => JSON.parse(line).payload)
    .filter(
      ({ stage, request }) =>
        stage === "OperationComplete" && request.operation === operation && request.endpoint === endpoint,
    )
    .at(-1);
}

/** Sends a request from another address than that of the agents. */
function getFromElsewhere(agent: string, path: string): Promise<string[]> {
  const headers = { "X-Nomad-Token": cluster.token, "X-Steppe-Forwarded-For": "192.0.2.1" };
  return new Promise((resolve, reject) => {
    request(`http://${cluster.agent(agent).http}${path}`, { headers, localAddress: "127.0.0.77" }, (response) =>
      resolve(Object.keys(response.resume().headers)),
    )
      .on("error", reject)
      .end();
  });
}

test("a follower records the namespace and the job in which the leader has checked the right", async () => {
  expect(lineOf([follower], "PUT", "/v1/jobs").request).toMatchObject({
    namespace: { id: "b" },
    object: { job_id: "web" },
  });
  await cluster.json(follower, "/v1/var/v?namespace=a", { method: "PUT", body: { Namespace: "b", Items: { k: "1" } } });
  expect(lineOf([follower], "PUT", "/v1/var/v").request).toMatchObject({ namespace: { id: "b" }, object: { id: "v" } });
  const files = `/v1/client/fs/ls/${allocation}`;
  await cluster.json(follower, `${files}?namespace=a`);
  expect(lineOf([follower], "GET", files).request).toMatchObject({
    namespace: { id: "b" },
    object: { id: allocation, job_id: "web" },
  });
  expect(lineOf(["n"], "GET", files).request.namespace).toEqual({ id: "b" });
});

test("both lines of a request through a node agent have the token and the caller's address", async () => {
  expect(await getFromElsewhere("n", "/v1/namespace/a")).not.toContain("x-steppe-audit");
  const [node, server] = [["n"], ["s1", "s2"]].map((agents) => lineOf(agents, "GET", "/v1/namespace/a"));
  expect(node).toMatchObject({
    auth: { name: "Bootstrap Token" },
    request: { request_meta: { remote_address: expect.stringContaining("127.0.0.77") } },
  });
  expect(server).toMatchObject({
    auth: { name: "Bootstrap Token" },
    request: { request_meta: { forwarded_for: expect.stringContaining("127.0.0.77") } },
  });
});

test("a caller cannot name another address itself", async () => {
  await getFromElsewhere("s1", "/v1/namespace/b");
  expect(lineOf(["s1"], "GET", "/v1/namespace/b").request.request_meta).not.toHaveProperty("forwarded_for");
});

test("a purge differs from a stop", async () => {
  await cluster.json(follower, "/v1/job/web?namespace=b&purge=true", { method: "DELETE" });
  expect(lineOf([follower], "DELETE", "/v1/job/web").request.parameters).toEqual({ purge: "true" });
});
