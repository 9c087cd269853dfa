import { expect, test } from "@jest/globals";
import { AUTOPILOT_KEY, CLUSTER_KEY } from "@steppe/peers";
import { startEnvQuoting } from "@steppe/server-context";
import { NODE_FEATURES } from "@steppe/structs";

import { jobInput, TestServer, uuid } from "../fixture.js";
import { addWorker, settle } from "../scheduling.js";

async function cluster(metaOfOlderRelease?: string) {
  const server = new TestServer();
  if (metaOfOlderRelease) server.apply("metaSet", { key: metaOfOlderRelease, value: "1" });
  await startEnvQuoting(server.context);
  server.apply("metaSet", { key: CLUSTER_KEY, value: "1" });
  const purge = (id: string) => server.ask("DELETE", `/v1/job/${id}?purge=true`);
  const quotes = async (id: string, more = {}) => {
    const EmbeddedTmpl = 'A={{ key "db" }}';
    const Tasks = [{ Name: "t", Driver: "mock_driver", Templates: [{ EmbeddedTmpl, DestPath: "e", Envvars: true }] }];
    const Job = jobInput(id, { TaskGroups: [{ Name: "g", Tasks }], ...more });
    expect(await server.ask("PUT", "/v1/jobs", { Job })).toMatchObject({
      status: 200,
      json: { Warnings: expect.not.stringContaining("Quotes") },
    });
    return (await server.ask("GET", `/v1/job/${id}`)).json.QuotesEnvValues === true;
  };
  return { server, purge, quotes };
}

test.each([CLUSTER_KEY, AUTOPILOT_KEY])("a cluster in which an older release has set %s never quotes", async (key) => {
  const { purge, quotes } = await cluster(key);
  expect([await quotes("db"), await quotes("db", { QuotesEnvValues: true })]).toEqual([false, false]);
  await purge("db");
  expect(await quotes("db")).toBe(false);
});

test("a new cluster quotes, and after an import only for the jobs from before, also when they are purged", async () => {
  const { server, purge, quotes } = await cluster();
  expect([await quotes("own"), await quotes("own")]).toEqual([true, true]);
  expect((await server.ask("GET", "/v1/job/own")).json.Version).toBe(0);
  const Items = [{ Key: "default/db", Revision: "1", Value: { Versions: [jobInput("db")] } }];
  await server.ask("PUT", "/v1/imports", { Source: "old", Kind: "job", Items });
  for (const id of ["own", "db"]) await purge(id);
  expect([await quotes("own"), await quotes("db")]).toEqual([true, false]);
});

test.each([
  [NODE_FEATURES.join(), true],
  ["csi", false],
])("a new job gets whole values only if every node can give them: case %#", async (features, expected) => {
  const { server, quotes } = await cluster();
  await server.addNode(uuid("a"), "ready", { Attributes: { "steppe.version": "0.2.0", "steppe.features": features } });
  expect(await quotes("web")).toBe(expected);
});

test("a job with whole values waits until an older node is upgraded", async () => {
  const { server, quotes } = await cluster();
  await quotes("db");
  const placedWith = async (features: string) => {
    await addWorker(server, uuid("a"), { Attributes: { "steppe.version": "0.2.0", "steppe.features": features } });
    await server.ask("PUT", "/v1/job/db/evaluate", {});
    settle(server);
    return (await server.ask("GET", "/v1/job/db/allocations")).json.length;
  };
  expect([await placedWith("csi"), await placedWith(NODE_FEATURES.join())]).toEqual([0, 1]);
});
