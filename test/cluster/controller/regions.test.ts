import { afterAll, beforeAll, expect, test } from "@jest/globals";

import { Processes } from "../../support/processes/processes.js";
import { until } from "../../support/until.js";

const STATUS = {
  CPUUtilized: 1,
  numCPU: 2,
  numGPU: 0,
  memoryAvailable: 2e9,
  memoryUsed: 0,
  diskAvailableRoot: 8e9,
};

let cluster: Processes;

beforeAll(async () => {
  cluster = await Processes.layOut([
    { name: "here", region: "global", role: "server" },
    { name: "there", region: "eu", role: "server" },
  ]);
  cluster.startAll();
  await Promise.all([cluster.waitForLeader("global"), cluster.waitForLeader("eu")]);
  await until(
    async () => (await cluster.json<string[]>("here", "/v1/regions")).length === 2,
    "the regions to know each other",
  );
});

afterAll(() => cluster.dispose());

async function ask(agent: string, path: string, body?: object) {
  const method = body === undefined ? "GET" : "POST";
  const headers = { "content-type": "application/json" };
  const init = body === undefined ? { method } : { method, headers, body: JSON.stringify(body) };
  const answer = await fetch(`http://${cluster.agent(agent).controller}${path}`, init);
  return { status: answer.status, body: (await answer.json()) as { hostID: string; result: { hostID: string }[] } };
}

test("a host of another region is registered and read through this one", async () => {
  const registered = await ask("here", "/host/register?region=eu", { info: { name: "far" }, status: STATUS });
  expect(registered.status).toBe(201);
  const { hostID } = registered.body;
  const hosts = async (path: string) => (await ask("here", path)).body.result.map((host) => host.hostID);
  expect(await hosts("/hosts?region=eu")).toEqual([hostID]);
  expect(await hosts("/edge/v1/hosts?region=eu&consistent")).toEqual([hostID]);
  expect(await hosts("/hosts")).toEqual([]);
  // It is a node of its own region, and of no other.
  const nodes = (agent: string) => cluster.json<{ ID: string }[]>(agent, "/v1/nodes");
  expect((await nodes("there")).map(({ ID }) => ID)).toEqual([hostID]);
  expect(await nodes("here")).toEqual([]);
});
