import { finished } from "node:stream/promises";

import { beforeEach, expect, test } from "@jest/globals";
import { systemClock } from "@steppe/shared";
import type { ServerConfig } from "@steppe/server-context";
import { decode, type JobInput, NodeSchema } from "@steppe/structs";

import { checkIntroduction } from "../../../src/handlers/nodes/node-introductions.js";
import { jobInput, secretOf, TestServer, uuid } from "../fixture.js";

/** What teams on one cluster may see and name of each other and of the nodes. */
const [NODE, ALLOC] = [uuid("b"), uuid("c")];
let server: TestServer;
let root: { "x-nomad-token": string };

beforeEach(async () => {
  server = new TestServer(systemClock, { acl: true });
  const { SecretID } = (await server.ask("PUT", "/v1/acl/bootstrap")).json as { SecretID: string };
  root = { "x-nomad-token": SecretID };
});

async function tokenWith(rules: string, name = "p") {
  await server.ask("PUT", `/v1/acl/policy/${name}`, { Name: name, Rules: rules }, root);
  const made = await server.ask("PUT", "/v1/acl/token", { Type: "client", Policies: [name] }, root);
  const { SecretID, AccessorID } = made.json as { SecretID: string; AccessorID: string };
  return { headers: { "x-nomad-token": SecretID }, AccessorID };
}

const WRITE = 'namespace "default" { policy = "write" }';

test("host volumes are mounted by those whose policy names them, for reading or for more; going back asks again", async () => {
  const { headers } = await tokenWith(`${WRITE}\nhost_volume "shared" { policy = "read" }`);
  const register = async (Source: string, ReadOnly: boolean, as = headers) => {
    const [group] = jobInput("web").TaskGroups ?? [];
    const Volumes = { v: { Name: "v", Type: "host", Source, ReadOnly } };
    const Job: JobInput = { ...jobInput("web"), TaskGroups: [{ ...group, Volumes }] };
    return (await server.ask("PUT", "/v1/jobs", { Job }, as)).status;
  };
  expect(await register("shared", true)).toBe(200);
  expect(await register("shared", false)).toBe(403);
  expect(await register("secret", true)).toBe(403);
  expect(await register("secret", true, root)).toBe(200);
  expect(await register("shared", true)).toBe(200);
  const revert = { JobID: "web", JobVersion: 1 };
  expect((await server.ask("PUT", "/v1/job/web/revert", revert, headers)).status).toBe(403);
});

test("a pool that names namespaces takes their jobs only; one that nobody has made takes none", async () => {
  await server.ask("PUT", "/v1/node/pools", { Name: "theirs", Namespaces: ["other"] }, root);
  for (const [NodePool, reason] of [
    ["theirs", "runs no jobs of namespace"],
    ["nowhere", "nonexistent node pool"],
  ]) {
    const answer = await server.ask("PUT", "/v1/jobs", { Job: { ...jobInput("web"), NodePool } }, root);
    expect([answer.status, answer.text]).toEqual([400, expect.stringContaining(reason ?? "")]);
  }
});

test("a task's identity reads the services of its namespace, and no jobs", async () => {
  await server.makeRootKey();
  await server.ask("PUT", "/v1/jobs", { Job: jobInput("web") }, root);
  await server.addNode(NODE);
  const job = server.state.get("jobs", "default\0web");
  if (!job) throw new Error("the job was registered");
  server.place(job, ALLOC, NODE);
  const Requests = [{ AllocID: ALLOC, TaskName: "t", IdentityName: "" }];
  const signed = await server.ask("PUT", `/v1/node/${NODE}/identities`, { Requests }, secretOf(NODE));
  const { Identities } = signed.json as { Identities: { JWT: string }[] };
  const as = { authorization: `Bearer ${Identities[0]?.JWT}` };
  for (const path of ["/v1/services", "/v1/service/db"]) expect((await server.get(path, as)).status).toBe(200);
  for (const path of ["/v1/jobs", "/v1/job/web", "/v1/allocations", "/v1/job/web/why", "/v1/event/stream?topic=Job"])
    expect([path, await server.statusOf("GET", path, undefined, as)]).toEqual([path, 403]);
});

test("an event stream ends with its token, before it says anything more", async () => {
  const { headers, AccessorID } = await tokenWith(WRITE);
  const { body } = await server.open("/v1/event/stream?topic=Job", headers);
  let text = "";
  body.on("data", (chunk: Buffer) => (text += chunk.toString()));
  await server.ask("DELETE", `/v1/acl/token/${AccessorID}`, undefined, root);
  await server.ask("PUT", "/v1/jobs", { Job: jobInput("later") }, root);
  await finished(body).catch(() => undefined);
  expect(text).not.toContain("later");
});

test("who may not read nodes hears how many lack something, and not which", async () => {
  await server.addNode(NODE, "ready", { Attributes: { secret: "of the node" } });
  const Constraints = [{ LTarget: "${attr.secret}", Operand: "=", RTarget: "x" }];
  await server.ask("PUT", "/v1/jobs", { Job: { ...jobInput("web"), Constraints } }, root);
  const { headers } = await tokenWith('namespace "default" { policy = "read" }');
  const why = async (as: Record<string, string>) => (await server.get("/v1/job/web/why", as)).text;
  expect(await why(root)).toContain("of the node");
  const told = await why(headers);
  expect(told).toContain("${attr.secret} = x");
  expect(told).not.toMatch(/of the node|"n1"|nearest/);
});

test("a new node comes in by a certificate for agents of its region; a person's is none", async () => {
  const introduction = { enforcement: "certificate", defaultTTLMs: 1, maxTTLMs: 1 } as const;
  const config: ServerConfig = { ...server.context.config, introduction };
  const node = decode(NodeSchema, { ID: NODE, Name: "n1", NodePool: "default" });
  const comesIn = (names: string[]) =>
    checkIntroduction(
      { ...server.context, config },
      { node, before: undefined },
      { IntroductionToken: "", Identity: "" },
      names,
    ).then(
      () => true,
      () => false,
    );
  expect(await comesIn(["client.global.nomad", "localhost"])).toBe(true);
  for (const names of [[], ["cli.global.nomad", "localhost"], ["client.west.nomad"]])
    expect([names, await comesIn(names)]).toEqual([names, false]);
});

test.each([
  ["deregister-job", [200, 403]],
  ["purge-job", [200, 200]],
  ["submit-job", [200, 200]],
])("%s stops and purges a job as in Nomad", async (capability, statuses) => {
  await server.ask("PUT", "/v1/jobs", { Job: jobInput("web") }, root);
  const { headers } = await tokenWith(`namespace "default" { capabilities = ["${capability}"] }`);
  const remove = async (query: string) =>
    (await server.ask("DELETE", `/v1/job/web${query}`, undefined, headers)).status;
  expect([await remove(""), await remove("?purge=true")]).toEqual(statuses);
  expect((await server.get("/v1/job/web", root)).status).toBe(statuses[1] === 200 ? 404 : 200);
});

test("why tells a team how much is lacking, and that nodes are left out", async () => {
  await server.addNode(NODE, "ready", {
    Datacenter: "dc1",
    Attributes: { "driver.mock_driver": "1", "driver.raw_exec": "1" },
    NodeResources: { Cpu: { CpuShares: 4000 }, Memory: { MemoryMB: 1000 }, Disk: { DiskMB: 10_000 } },
  });
  const Job = jobInput("web");
  Job.TaskGroups![0]!.Tasks![0]!.Resources = { MemoryMB: 900_000 };
  await server.ask("PUT", "/v1/jobs", { Job }, root);
  const { headers } = await tokenWith('namespace "default" { policy = "read" }');
  const { json, text } = await server.get("/v1/job/web/why", headers);
  expect(json.Groups[0].NearestMisses[0].Lacks[0]).toMatchObject({ Reason: "memory", Lacking: expect.any(Number) });
  expect(json.Groups[0].SmallestChange.Description).toContain("memory");
  expect(json.Notes).toContainEqual(expect.stringContaining("left out"));
  expect(text).not.toMatch(new RegExp(`${server.state.get("nodes", NODE)!.Name}|${NODE}`));
});

test("a team cannot take the name of another team's volume", async () => {
  await server.ask("PUT", "/v1/namespace/b", { Name: "b" }, root);
  const { headers } = await tokenWith(WRITE);
  const create = async (Name: string) =>
    (await server.ask("PUT", "/v1/volume/host/create", { Volume: { Name } }, headers)).text;
  expect(await create("wiki_data@b")).toContain("belong to the namespace b");
  for (const name of ["wiki_data@default", "me@home"]) expect(await create(name)).toContain("no node is ready");
});

test("only a management token gets at the records of a migration", async () => {
  await server.makeRootKey();
  const path = "/v1/var/steppe/migrate/jobs/x";
  expect((await server.ask("PUT", path, { Items: { switch: "{}" } }, root)).status).toBe(200);
  const { headers } = await tokenWith(
    'namespace "default" {\nvariables {\npath "*" { capabilities = ["read", "write", "destroy"] }\n}\n}',
  );
  for (const method of ["GET", "PUT", "DELETE"])
    expect(await server.statusOf(method, path, method === "PUT" ? { Items: { a: "1" } } : undefined, headers)).toBe(
      403,
    );
  expect((await server.get("/v1/vars", headers)).json).toEqual([]);
});
