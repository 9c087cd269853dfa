import { afterAll, beforeAll, expect, test } from "@jest/globals";

import { Processes } from "../../support/processes/processes.js";
import { until } from "../../support/until.js";

/** Two real regions, the second of which copies what the first says of access; needs the build. */
const SECRET = "3f2a1b4c-0d5e-4f6a-8b7c-9d0e1f2a3b4c";
let cluster: Processes;

beforeAll(async () => {
  const acl = { enabled: true, replication_token: SECRET };
  const plan = ["global", "eu"].flatMap((region) => [
    { name: region, region, role: "server" as const },
    { name: `${region}-node`, region, role: "client" as const },
  ]);
  cluster = await Processes.layOut(plan, { config: { acl }, server: { authoritative_region: "global" } });
  cluster.startAll();
});

afterAll(() => cluster.dispose());

async function ask(name: string, method: string, path: string, token: string, body?: object) {
  const response = await fetch(`http://${cluster.agent(name).http}${path}`, {
    method,
    headers: token === "" ? {} : { "X-Nomad-Token": token },
    signal: AbortSignal.timeout(120_000),
    ...(body && { body: JSON.stringify(body) }),
  });
  return { status: response.status, text: await response.text() };
}

test("a token, made through any region, opens every region, and none any more when it is deleted", async () => {
  // The first token is made in the authoritative region, whoever is asked.
  await until(async () => {
    const answer = await ask("eu", "PUT", "/v1/acl/bootstrap", "", { BootstrapSecret: SECRET });
    return answer.status === 200 || answer.text.includes("already done");
  }, "the first token");
  await until(
    async () => (await ask("eu", "GET", "/v1/nodes", SECRET)).status === 200,
    "the token in the other region",
  );
  const rules = { Name: "jobs", Rules: 'namespace "*" { policy = "read" }' };
  expect((await ask("eu", "PUT", "/v1/acl/policy/jobs", SECRET, rules)).status).toBe(200);
  const made = await ask("eu", "PUT", "/v1/acl/token", SECRET, {
    ...{ Name: "t", Type: "client", Policies: ["jobs"], Global: true },
  });
  const { SecretID, AccessorID } = JSON.parse(made.text) as { SecretID: string; AccessorID: string };
  for (const region of ["global", "eu"])
    await until(async () => (await ask(region, "GET", "/v1/jobs", SecretID)).status === 200, `the token in ${region}`);
  expect((await ask("eu", "DELETE", `/v1/acl/token/${AccessorID}`, SECRET)).status).toBe(200);
  for (const region of ["global", "eu"])
    await until(async () => (await ask(region, "GET", "/v1/jobs", SecretID)).status === 403, `no token in ${region}`);
});

async function consul(name: string, method: string, path: string, token: string, body?: object) {
  const response = await fetch(`http://${cluster.agent(name).consul}${path}`, {
    method,
    headers: token === "" ? {} : { "X-Consul-Token": token },
    signal: AbortSignal.timeout(20_000),
    ...(body && { body: JSON.stringify(body) }),
  });
  return { status: response.status, text: await response.text() };
}

test("nobody becomes the manager of a region that follows another one", async () => {
  for (const region of ["eu", "global"]) {
    const { status, text } = await consul(region, "PUT", "/v1/acl/bootstrap", "");
    expect([region, status, text]).toEqual([region, 403, expect.stringContaining("no longer allowed")]);
  }
});

test("policies, roles and tokens of the Consul-compatible API are made for all regions, through any", async () => {
  const made = async <T>(path: string, body: object): Promise<T> => {
    const { status, text } = await consul("eu", "PUT", path, SECRET, body);
    expect([path, status, text]).toEqual([path, 200, text]);
    return JSON.parse(text) as T;
  };
  const policy = await made<{ ID: string }>("/v1/acl/policy", {
    ...{ Name: "keys", Rules: 'key_prefix "app/" { policy = "write" }' },
  });
  const role = await made<{ ID: string }>("/v1/acl/role", { Name: "writers", Policies: [policy] });
  type Token = { readonly SecretID: string; readonly AccessorID: string };
  const token = await made<Token>("/v1/acl/token", { Roles: [role] });
  const writes = async (region: string, { SecretID }: Token) =>
    (await consul(region, "PUT", `/v1/kv/app/${region}`, SecretID)).status;
  for (const region of ["global", "eu"])
    await until(async () => (await writes(region, token)) === 200, `the token's rights in ${region}`);
  // Only now is it sure that the role has come over.
  const local = await made<Token>("/v1/acl/token", { Roles: [role], Local: true });
  await until(async () => (await writes("eu", local)) === 200, "the rights of the region's own token");
  expect(await writes("global", local)).toBe(403);
  const status = JSON.parse((await consul("eu", "GET", "/v1/acl/replication", SECRET)).text) as object;
  expect(status).toMatchObject({ Enabled: true, Running: true, SourceDatacenter: "global" });
  // What is taken away anywhere is taken away everywhere; the region's own token stays.
  await made(`/v1/acl/token/${token.AccessorID}`, { Roles: [] });
  for (const region of ["global", "eu"])
    await until(async () => (await writes(region, token)) === 403, `the rights to be gone in ${region}`);
  expect(await writes("eu", local)).toBe(200);
});

test("a job over both regions takes a token that both know, and its deployment goes through", async () => {
  const rules = { Name: "deployer", Rules: 'namespace "default" { policy = "write" }' };
  expect((await ask("global", "PUT", "/v1/acl/policy/deployer", SECRET, rules)).status).toBe(200);
  const tokenOf = async (region: string, Global: boolean): Promise<string> => {
    const body = { Name: "deployer", Type: "client", Policies: ["deployer"], Global };
    return until(async () => {
      const { status, text } = await ask(region, "PUT", "/v1/acl/token", SECRET, body);
      return status === 200 && (JSON.parse(text) as { SecretID: string }).SecretID;
    }, `a token of ${region}`);
  };
  const [everywhere, here] = [await tokenOf("global", true), await tokenOf("eu", false)];
  for (const [region, token] of [
    ["global", everywhere],
    ["eu", everywhere],
    ["eu", here],
  ] as const)
    await until(async () => (await ask(region, "GET", "/v1/jobs", token)).status === 200, `the token in ${region}`);
  const Job = {
    ID: "wide",
    Name: "wide",
    Datacenters: ["*"],
    Update: { MinHealthyTime: 1e8, HealthCheck: "task_states" },
    Multiregion: { Strategy: { MaxParallel: 1 }, Regions: [{ Name: "global" }, { Name: "eu" }] },
    TaskGroups: [
      {
        Name: "g",
        Count: 1,
        Tasks: [{ Name: "t", Driver: "mock_driver", Config: { run_for: "1h" }, Resources: { CPU: 20, MemoryMB: 16 } }],
      },
    ],
  };
  // What only the region that is asked knows is no right in the other one: nothing is registered anywhere.
  const refused = await ask("eu", "PUT", "/v1/jobs", here, { Job });
  expect([refused.status, refused.text]).toEqual([403, expect.stringContaining("global")]);
  expect((await ask("eu", "GET", "/v1/job/wide", SECRET)).status).toBe(404);

  await until(async () => (await ask("eu", "PUT", "/v1/jobs", everywhere, { Job })).status === 200, "an accepted job");
  for (const region of ["global", "eu"])
    await until(async () => {
      const { status, text } = await ask("eu", "GET", `/v1/job/wide/deployment?region=${region}`, everywhere);
      return status === 200 && (JSON.parse(text) as { Status: string } | null)?.Status === "successful";
    }, `the deployment in ${region} to succeed`);
});

test("a region lists it as a problem while it cannot copy from the authoritative one", async () => {
  const problems = async (): Promise<{ ID: string }[]> =>
    (JSON.parse((await ask("eu", "GET", "/v1/problems", SECRET)).text) as { Problems: never[] }).Problems;
  const isListed = async (): Promise<boolean> => (await problems()).some(({ ID }) => ID === "replication/global");
  await until(async () => !(await isListed()), "no problem with the replication");
  await cluster.kill("global", "SIGKILL");
  await until(isListed, "the problem");
  cluster.start("global");
  await until(async () => !(await isListed()), "the problem's end");
});
