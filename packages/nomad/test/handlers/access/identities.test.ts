import { expect, test } from "@jest/globals";
import { type Clock, systemClock } from "@steppe/shared";

import { jobInput, secretOf, TestServer, uuid } from "../fixture.js";

const [ALLOC, NODE] = [uuid("a"), uuid("b")];
let nowMs = systemClock.nowMs();
const clock: Clock = { ...systemClock, nowMs: () => nowMs, monotonicMs: () => systemClock.monotonicMs() };

interface Signed {
  JWT: string;
  Expiration: string;
}

test("a workload proves who it is, reads its own variables, and is refused when it has ended", async () => {
  const server = new TestServer(clock, { acl: true });
  await server.makeRootKey();
  const root = {
    "x-nomad-token": ((await server.ask("PUT", "/v1/acl/bootstrap")).json as { SecretID: string }).SecretID,
  };
  await server.ask("PUT", "/v1/jobs", { Job: jobInput("web") }, root);
  await server.addNode(NODE);
  const job = server.state.get("jobs", "default\0web");
  if (!job) throw new Error("the job was registered");
  server.place(job, ALLOC, NODE);
  const sign = async (headers: Record<string, string>, AllocID = ALLOC) =>
    server.ask(
      "PUT",
      `/v1/node/${NODE}/identities`,
      { Requests: [{ AllocID, TaskName: "t", IdentityName: "" }] },
      headers,
    );
  expect((await sign({})).status).toBe(403);
  expect((await sign(root)).status).toBe(403);
  const { Identities } = (await sign(secretOf(NODE))).json as { Identities: Signed[] };
  const jwt = Identities[0]?.JWT ?? "";
  const claims = JSON.parse(Buffer.from(jwt.split(".")[1] ?? "", "base64url").toString()) as Record<string, unknown>;
  expect(claims).toMatchObject({
    nomad_namespace: "default",
    nomad_job_id: "web",
    nomad_allocation_id: ALLOC,
    nomad_task: "t",
    aud: "nomadproject.io",
    sub: "global:default:web:g:t:default",
  });
  for (const path of ["nomad/jobs/web/g/t", "nomad/jobs/web", "nomad/jobs/other", "app"])
    await server.ask("PUT", `/v1/var/${path}`, { Items: { k: path } }, root);
  const as = { authorization: `Bearer ${jwt}` };
  const status = async (path: string): Promise<number> => (await server.get(path, as)).status;
  // Whichever server is asked goes by its own clock, which may be behind that of the one that signed.
  nowMs -= 30_000;
  expect(await status("/v1/var/nomad/jobs/web/g/t")).toBe(200);
  nowMs += 30_000;
  expect(await status("/v1/var/nomad/jobs/web")).toBe(200);
  expect(await status("/v1/var/nomad/jobs/other")).toBe(403);
  expect(await status("/v1/var/app")).toBe(403);
  expect(await status("/v1/var/nomad/jobs/web/~values/absent")).toBe(404);
  for (const path of ["web/~compose", "web/~values/a/b", "other/~values/a"])
    expect(await status(`/v1/var/nomad/jobs/${path}`)).toBe(403);
  expect(await status("/v1/nodes")).toBe(403);
  const policy = {
    Name: "p",
    Rules: 'node { policy = "read" }',
    JobACL: { Namespace: "default", JobID: "web", Group: "g" },
  };
  for (const [Namespace, expected] of [
    ["default", 200],
    ["other", 403],
  ] as const) {
    await server.ask("PUT", "/v1/acl/policy/p", { ...policy, JobACL: { Namespace } }, root);
    expect(await status("/v1/nodes")).toBe(expected);
  }
  await server.ask("PUT", "/v1/acl/policy/p", policy, root);
  expect(await status("/v1/nodes")).toBe(200);
  const [header = "", , signature = ""] = jwt.split(".");
  const forged = Buffer.from(JSON.stringify({ ...claims, nomad_job_id: "other" })).toString("base64url");
  expect((await server.get("/v1/nodes", { "x-nomad-token": `${header}.${forged}.${signature}` })).status).toBe(403);
  nowMs += 3600e3 + 1000;
  expect(await status("/v1/nodes")).toBe(403);
  nowMs -= 3600e3;
  expect(await status("/v1/nodes")).toBe(200);
  const update = { ID: ALLOC, ClientStatus: "complete", TaskStates: {} };
  await server.ask("PUT", `/v1/node/${NODE}/allocations`, { Allocs: [update] }, secretOf(NODE));
  expect(await status("/v1/nodes")).toBe(403);
  expect(((await sign(secretOf(NODE))).json as { Identities: unknown[] }).Identities).toEqual([]);
});
