import { describe, expect, test } from "@jest/globals";

import { jobInput, TestServer, uuid } from "../fixture.js";
import { addWorker, settle } from "../scheduling.js";

const spec = (Name: string, RegionLimit: object) => ({
  Name,
  Description: "limits",
  Limits: [
    { Region: "global", RegionLimit },
    { Region: "eu", RegionLimit: { CPU: 1 } },
  ],
});

async function prepared(): Promise<TestServer> {
  const server = new TestServer();
  await addWorker(server, uuid("a"));
  expect((await server.ask("PUT", "/v1/quota", spec("team", { CPU: 150, MemoryMB: 1000 }))).status).toBe(200);
  expect((await server.ask("PUT", "/v1/namespace/default", { Name: "default", Quota: "team" })).status).toBe(200);
  return server;
}

describe("quotas", () => {
  test("on memory forbid containers without a memory limit, and so does a pool without oversubscription", async () => {
    const server = await prepared();
    const Tasks = [{ Name: "t", Driver: "docker", Config: { image: "app:1", memory_hard_limit: -1 } }];
    const register = (NodePool: string) =>
      server.ask("PUT", "/v1/jobs", { Job: { ID: "web", NodePool, TaskGroups: [{ Name: "g", Tasks }] } });
    expect((await register("default")).text).toContain('the quota of namespace "default" limits memory');
    await server.ask("PUT", "/v1/quota", spec("team", { CPU: 150 }));
    expect((await register("default")).status).toBe(200);
    const SchedulerConfiguration = { MemoryOversubscriptionEnabled: false };
    await server.ask("PUT", "/v1/node/pool/strict", { Name: "strict", SchedulerConfiguration });
    expect((await register("strict")).text).toContain('node pool "strict" forbids oversubscription');
  });

  test("on memory refuse a container's limit that they would not count", async () => {
    const server = await prepared();
    const register = (memory_hard_limit: unknown) => {
      const Config = { image: "app:1", memory_hard_limit };
      const Tasks = [{ Name: "t", Driver: "docker", Config, Resources: { MemoryMB: 32 } }];
      return server.ask("PUT", "/v1/jobs", { Job: { ID: "web", TaskGroups: [{ Name: "g", Tasks }] } });
    };
    expect((await register(32)).status).toBe(200);
    expect((await register(8000)).text).toContain("memory_hard_limit is above its memory");
    await server.ask("PUT", "/v1/quota", spec("team", { MemoryMB: 128, MemoryMaxMB: 128 }));
    expect((await register(8000)).status).toBe(200);
    for (const limit of ["${NOMAD_META_m}", 1e300]) expect((await register(limit)).text).toContain("as a whole number");
  });

  test.each([-1, 8000, "${NOMAD_META_m}"])(
    "on memory keep an older job with the limit %s from growing",
    async (memory_hard_limit) => {
      const server = await prepared();
      await server.ask("PUT", "/v1/quota", spec("team", { CPU: 1000 }));
      const Tasks = [{ Name: "t", Driver: "docker", Config: { image: "app:1", memory_hard_limit } }];
      const Job = { ID: "web", TaskGroups: [{ Name: "g", Count: 2, Tasks }] };
      expect((await server.ask("PUT", "/v1/jobs", { Job })).status).toBe(200);
      await server.ask("PUT", "/v1/quota", spec("team", { MemoryMB: 1000 }));
      const scale = (Count: number) => server.ask("PUT", "/v1/job/web/scale", { Target: { Group: "g" }, Count });
      expect(await scale(3)).toMatchObject({ status: 400, text: expect.stringContaining("memory_hard_limit") });
      expect((await scale(1)).status).toBe(200);
    },
  );

  test("on memory let an older job return to a kept container, and to nothing else without a limit", async () => {
    const server = await prepared();
    await server.ask("PUT", "/v1/quota", spec("team", { CPU: 1000 }));
    const run = async (image: string, Count = 2, memory_hard_limit = -1, ID = "web") => {
      const Tasks = [{ Name: "t", Driver: "docker", Config: { image, memory_hard_limit } }];
      return (await server.ask("PUT", "/v1/jobs", { Job: { ID, TaskGroups: [{ Name: "g", Count, Tasks }] } })).status;
    };
    await run("app:1", 1);
    await run("app:2");
    await server.ask("PUT", "/v1/quota", spec("team", { MemoryMB: 1000 }));
    expect(await run("app:2")).toBe(200);
    expect(await run("app:3", 3, 0)).toBe(200);
    expect([await run("app:3"), await run("app:1", 4), await run("app:1", 1, -1, "other")]).toEqual([400, 400, 400]);
    expect(await run("app:1", 3)).toBe(200);
    await server.ask("DELETE", "/v1/job/web");
    expect((await server.ask("PUT", "/v1/job/web/revert", { JobID: "web", JobVersion: 1 })).status).toBe(200);
    await server.ask("DELETE", "/v1/job/web?purge=true");
    expect(await run("app:1")).toBe(400);
  });

  test("are written, read with their hashes, listed by prefix, and deleted once nobody has them", async () => {
    const server = await prepared();
    const read = (await server.get("/v1/quota/team")).json as { Hash: string; Limits: { Hash: string }[] };
    expect(read).toMatchObject({
      Name: "team",
      Description: "limits",
      CreateIndex: expect.any(Number) as unknown as number,
    });
    expect(read.Limits[0]).toMatchObject({ Region: "global", RegionLimit: { CPU: 150, Cores: 0, MemoryMB: 1000 } });
    expect(read.Limits[0]?.Hash).not.toBe(read.Limits[1]?.Hash);
    await server.ask("POST", "/v1/quota/other", spec("other", {}));
    expect((await server.get("/v1/quotas")).json).toMatchObject([{ Name: "other" }, { Name: "team" }]);
    expect((await server.get("/v1/quotas?prefix=te")).json).toMatchObject([{ Name: "team" }]);
    expect((await server.get("/v1/quota/none")).status).toBe(404);
    expect((await server.ask("DELETE", "/v1/quota/team")).status).toBe(409);
    expect((await server.ask("DELETE", "/v1/quota/other")).status).toBe(200);
    expect((await server.ask("DELETE", "/v1/quota/other")).status).toBe(404);
  });

  test("that are none are refused, and a namespace takes none that does not exist", async () => {
    const server = new TestServer();
    const refused = async (body: object): Promise<string> => {
      const answer = await server.ask("PUT", "/v1/quota", body);
      expect(answer.status).toBe(400);
      return answer.text;
    };
    expect(await refused({ Name: "a b", Limits: [] })).toContain("Must match regex");
    expect(await refused({ Name: "a" })).toContain("must provide at least one quota limit");
    expect(await refused({ Name: "a", Limits: [{ Region: "" }] })).toContain("must provide a region");
    expect(await refused({ Name: "a", Limits: [{ Region: "x" }] })).toContain('a region limit for region "x"');
    const limit = { Region: "x", RegionLimit: {} };
    expect(await refused({ Name: "a", Limits: [limit, limit] })).toContain('region "x" has two limits');
    expect((await server.ask("PUT", "/v1/quota/b", spec("a", {}))).status).toBe(400);
    const namespace = await server.ask("PUT", "/v1/namespace/default", { Name: "default", Quota: "gone" });
    expect([namespace.status, namespace.text]).toEqual([
      400,
      'namespace "default" refers to quota "gone", which does not exist',
    ]);
  });

  test("show what is taken of them in this region, and why names the quota", async () => {
    const server = await prepared();
    const task = { Name: "t", Driver: "mock_driver", Resources: { CPU: 100, MemoryMB: 64 } };
    await server.ask("PUT", "/v1/jobs", {
      Job: jobInput("web", { TaskGroups: [{ Name: "g", Count: 3, Tasks: [task] }] }),
    });
    settle(server);
    const usage = (await server.get("/v1/quota/usage/team")).json as { Used: Record<string, object> };
    expect(Object.values(usage.Used)).toMatchObject([
      { Region: "global", RegionLimit: { CPU: 100, MemoryMB: 64, MemoryMaxMB: 64 } },
    ]);
    expect((await server.get("/v1/quota-usages")).json).toEqual([usage]);
    const { Groups } = (await server.get("/v1/job/web/why")).json as { Groups: object[] };
    expect(Groups).toMatchObject([
      {
        Missing: 2,
        Quota: { Name: "team", Exhausted: ["cpu exhausted (200 needed > 150 limit)"] },
        Summary: "group g: 2 would exceed quota team: cpu exhausted (200 needed > 150 limit)",
        SmallestChange: null,
      },
    ]);
  });

  test("are read by those who may read quotas, or are in a namespace that has them", async () => {
    const server = new TestServer(undefined, { acl: true });
    const { SecretID } = (await server.ask("PUT", "/v1/acl/bootstrap")).json as { SecretID: string };
    const root = { "x-nomad-token": SecretID };
    const token = async (name: string, Rules: string) => {
      await server.ask("PUT", `/v1/acl/policy/${name}`, { Name: name, Rules }, root);
      const made = await server.ask("PUT", "/v1/acl/token", { Type: "client", Policies: [name] }, root);
      return { "x-nomad-token": (made.json as { SecretID: string }).SecretID };
    };
    for (const name of ["team", "other"]) await server.ask("PUT", "/v1/quota", spec(name, {}), root);
    await server.ask("PUT", "/v1/namespace/apps", { Name: "apps", Quota: "team" }, root);
    const names = async (headers: Record<string, string>): Promise<string[]> =>
      ((await server.ask("GET", "/v1/quotas", undefined, headers)).json as { Name: string }[]).map(({ Name }) => Name);
    const reader = await token("reader", 'quota { policy = "read" }');
    const member = await token("member", 'namespace "apps" { policy = "read" }');
    expect(await names(reader)).toEqual(["other", "team"]);
    expect(await names(member)).toEqual(["team"]);
    expect(await names({})).toEqual([]);
    const status = (path: string, headers: Record<string, string>) => server.statusOf("GET", path, undefined, headers);
    expect(await status("/v1/quota/other", member)).toBe(403);
    expect(await status("/v1/quota/usage/team", member)).toBe(200);
    expect(await server.statusOf("PUT", "/v1/quota", spec("team", {}), reader)).toBe(403);
  });
});

test("a quota that limits ports reports their usage", async () => {
  const server = await prepared();
  const used = async () => Object.values((await server.get("/v1/quota/usage/team")).json.Used)[0].RegionLimit;
  expect(await used()).not.toHaveProperty("Ports");
  await server.ask("PUT", "/v1/quota", spec("team", { Ports: 5 }));
  expect((await server.get("/v1/quota/team")).json.Limits[0].RegionLimit.Ports).toBe(5);
  expect(await used()).toMatchObject({ Ports: 0 });
});
