import { beforeEach, describe, expect, test } from "@jest/globals";
import { jobKey } from "@steppe/state";

import { jobInput, TestServer, uuid } from "./fixture.js";
import { addWorker, settle } from "./scheduling.js";

// One test for each line of "Deleting by hand" in docs/reference/retention.md, and of the manual's "Job versions".

let server: TestServer;

beforeEach(async () => {
  server = new TestServer();
  await server.ask("PUT", "/v1/namespace/dev", { Name: "dev" });
});

async function register(Count: number, fields: object = {}): Promise<void> {
  const TaskGroups = [{ Name: "g", Count, Tasks: [{ Name: "t", Driver: "mock_driver" }] }];
  const Job = jobInput("web", { Namespace: "dev", TaskGroups, ...fields });
  expect((await server.ask("PUT", "/v1/jobs?namespace=dev", { Job })).status).toBe(200);
}

async function stop(query = ""): Promise<void> {
  await server.ask("DELETE", `/v1/job/web?namespace=dev${query}`);
  settle(server);
}

async function remove(path: string): Promise<string> {
  const { status, text } = await server.ask("DELETE", `/v1/${path}`);
  return status === 200 ? "deleted" : text;
}

const tag = () => server.ask("POST", "/v1/job/web/versions/golden/tag?namespace=dev", { Version: 0 });

describe("a namespace is not deleted while it has", () => {
  test("a service at a count of 0", async () => {
    await register(0);
    settle(server);
    expect(await remove("namespace/dev")).toContain('service "web", which is not stopped');
    await stop();
    expect(await remove("namespace/dev")).toBe("deleted");
  });

  test("a tagged version", async () => {
    await register(0);
    await tag();
    await stop();
    expect(await remove("namespace/dev")).toContain("tagged version: purge it first");
    await stop("&purge=true");
    expect(await remove("namespace/dev")).toBe("deleted");
  });

  test("a variable", async () => {
    await server.makeRootKey();
    await server.ask("PUT", "/v1/var/a?namespace=dev", { Items: { a: "b" } });
    expect(await remove("namespace/dev")).toContain("variables");
  });

  test("a host volume", async () => {
    const volume = { ID: uuid("1"), Namespace: "dev", Name: "data", NodeID: uuid("a") };
    server.apply("hostVolumeUpsert", { volume } as never);
    expect(await remove("namespace/dev")).toContain('host volume "data"');
  });

  test("an engine", async () => {
    const engine = { ID: uuid("1"), Namespace: "dev" };
    server.apply("engineWrite", { engine, expectedIndex: 0, builds: [], deletedBuildIDs: [], job: null } as never);
    expect(await remove("namespace/dev")).toContain(`engine ${uuid("1")}`);
  });
});

test("a node pool is not deleted while it has a node, or a service at a count of 0", async () => {
  await addWorker(server, uuid("a"), { NodePool: "gpu" });
  expect(await remove("node/pool/gpu")).toContain("has nodes");
  await server.ask("PUT", `/v1/node/${uuid("a")}/purge`);
  await register(0, { NodePool: "gpu" });
  settle(server);
  expect(await remove("node/pool/gpu")).toContain("non-terminal jobs");
  await stop();
  expect(await remove("node/pool/gpu")).toBe("deleted");
});

test("a purge keeps the allocations, and their version of the job, so that nodes stop them in order", async () => {
  await addWorker(server, uuid("a"));
  await register(1);
  settle(server);
  await stop("&purge=true");
  expect([...server.state.scan("allocations")]).toMatchObject([{ DesiredStatus: "stop", Job: { ID: "web" } }]);
});

test("the purge of a node keeps its allocations, as lost, and replaces them", async () => {
  await addWorker(server, uuid("a"));
  await register(1);
  settle(server);
  await addWorker(server, uuid("b"));
  await server.ask("PUT", `/v1/node/${uuid("a")}/purge`);
  settle(server);
  const statuses = [...server.state.scanIndex("allocations", "byCreate")].map(({ ClientStatus }) => ClientStatus);
  expect(statuses).toEqual(["lost", "pending"]);
});

test("an evaluation is not deleted while its allocation is live, and the allocation outlasts it", async () => {
  await addWorker(server, uuid("a"));
  await register(1);
  settle(server);
  await server.ask("PUT", "/v1/operator/scheduler/configuration", { PauseEvalBroker: true });
  const EvalIDs = [...server.state.scan("allocations")].map(({ EvalID }) => EvalID);
  const status = async () => (await server.ask("DELETE", "/v1/evaluations?namespace=dev", { EvalIDs })).status;
  expect(await status()).toBe(409);
  await stop();
  expect([await status(), server.state.count("allocations")]).toEqual([200, 1]);
});

describe("of a job's versions", () => {
  const kept = () => server.state.withPrefix("jobVersions", jobKey("dev", "web")).map(({ Version }) => Version);
  const scale = (Count: number) =>
    server.ask("PUT", "/v1/job/web/scale?namespace=dev", { Target: { Group: "g" }, Count });

  test.each([
    ["registrations", register],
    ["scalings", scale],
  ])("the newest stable one outlasts ten %s", async (_, change) => {
    for (const version of [0, 1]) {
      await register(version);
      server.apply("jobStability", { namespace: "dev", jobID: "web", version, stable: true });
    }
    for (let count = 2; count < 12; count++) await change(count);
    expect(kept()).toEqual([1, 6, 7, 8, 9, 10]);
  });

  test("a tagged one stays besides the last six", async () => {
    await register(0);
    await tag();
    for (let count = 1; count < 10; count++) await register(count);
    expect(kept()).toEqual([0, 3, 4, 5, 6, 7, 8]);
  });
});
