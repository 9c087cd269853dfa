import { readFileSync } from "node:fs";
import { finished } from "node:stream/promises";

import { beforeEach, expect, test } from "@jest/globals";
import { systemClock } from "@steppe/shared";

import { jobInput, secretOf, TestServer, uuid } from "../fixture.js";

/** Promises of docs/operating/security.md and deploy-from-ci.md that no table of endpoints or commands covers. */
const [NODE, OTHER_NODE, ALLOC] = [uuid("a"), uuid("b"), uuid("c")];
let server: TestServer;
let root: Record<string, string>;
let aheadMs: number;
let policies = 0;

const headersOf = ({ json }) => ({ "x-nomad-token": json.SecretID });
const statusOf = (line: string, headers: Record<string, string>, body?: object) =>
  server.statusOf(...(line.split(" ") as [string, string]), body, headers);
const inTeam = (name: string, rule: string) => `namespace "${name}" {\n${rule}\n}\n`;

beforeEach(async () => {
  aheadMs = 0;
  server = new TestServer({ ...systemClock, nowMs: () => systemClock.nowMs() + aheadMs }, { acl: true });
  root = headersOf(await server.ask("PUT", "/v1/acl/bootstrap"));
  for (const Name of ["a", "b"]) await server.ask("PUT", "/v1/namespace", { Name }, root);
});

async function tokenWith(Rules: string, fields: object = {}) {
  const Name = `p${++policies}`;
  expect(await statusOf(`PUT /v1/acl/policy/${Name}`, root, { Name, Rules })).toBe(200);
  return headersOf(await server.ask("PUT", "/v1/acl/token", { Type: "client", Policies: [Name], ...fields }, root));
}

async function runWeb(Namespace: string): Promise<void> {
  await server.makeRootKey();
  await server.ask("PUT", "/v1/jobs", { Job: jobInput("web", { Namespace }) }, root);
  for (const id of [NODE, OTHER_NODE]) await server.addNode(id);
  server.place(server.state.get("jobs", `${Namespace}\0web`)!, ALLOC, NODE);
}

async function identitiesFor(node: string): Promise<{ JWT: string }[]> {
  const Requests = [{ AllocID: ALLOC, TaskName: "t", IdentityName: "" }];
  return (await server.ask("PUT", `/v1/node/${node}/identities`, { Requests }, secretOf(node))).json.Identities;
}

test("the manual's token for CI deploys, but gets no stop, logs, variables or terminal", async () => {
  const manual = readFileSync(new URL("../../../../../docs/guides/deploy-from-ci.md", import.meta.url), "utf8");
  const ci = await tokenWith(/# deploy\.policy\.hcl\n([^`]*)/.exec(manual)![1]);
  await runWeb("default");
  const body = { Job: jobInput("web") };
  for (const line of ["PUT /v1/job/web/plan", "PUT /v1/jobs"]) expect(await statusOf(line, ci, body)).toBe(200);
  expect(await statusOf("GET /v1/job/web/deployments", ci)).toBe(200);
  for (const line of [
    "DELETE /v1/job/web",
    `GET /v1/client/fs/logs/${ALLOC}?task=t&type=stdout`,
    "GET /v1/var/nomad/jobs/web",
    `GET /v1/client/allocation/${ALLOC}/exec?task=t`,
  ])
    expect([line, await statusOf(line, ci)]).toEqual([line, 403]);
});

test("a node gets neither the allocations of another node nor their identities", async () => {
  await runWeb("a");
  const assignments = (node: string, holder = node) => server.get(`/v1/node/${node}/assignments`, secretOf(holder));
  expect((await assignments(NODE)).text).toContain(ALLOC);
  expect((await assignments(OTHER_NODE)).text).not.toContain(ALLOC);
  expect((await assignments(NODE, OTHER_NODE)).status).toBe(403);
  expect([(await identitiesFor(NODE)).length, (await identitiesFor(OTHER_NODE)).length]).toEqual([1, 0]);
});

test("a task reads neither the services of another namespace, nor the variables of its job's name there", async () => {
  await runWeb("a");
  const task = { "x-nomad-token": (await identitiesFor(NODE))[0].JWT };
  for (const name of ["a", "b"])
    await server.ask("PUT", `/v1/var/nomad/jobs/web?namespace=${name}`, { Items: { k: "v" } }, root);
  for (const path of ["/v1/services", "/v1/service/db", "/v1/var/nomad/jobs/web"]) {
    const statuses = await Promise.all(["a", "b"].map((name) => statusOf(`GET ${path}?namespace=${name}`, task)));
    expect([path, statuses]).toEqual([path, [200, 403]]);
  }
});

test("a task in a denied namespace reads its own variables, and none that another rule grants", async () => {
  await runWeb("a");
  const task = { "x-nomad-token": (await identitiesFor(NODE))[0].JWT };
  const statusesWith = async (more: string) => {
    const Rules = inTeam("*", 'variables {\npath "*" { capabilities = ["read"] }\n}') + more;
    await server.ask("PUT", "/v1/acl/policy/web", { Name: "web", Rules, JobACL: { Namespace: "a" } }, root);
    return Promise.all(["nomad/jobs/web", "other"].map((path) => statusOf(`GET /v1/var/${path}?namespace=a`, task)));
  };
  for (const path of ["nomad/jobs/web", "other"])
    await server.ask("PUT", `/v1/var/${path}?namespace=a`, { Items: { k: "v" } }, root);
  expect(await statusesWith("")).toEqual([200, 200]);
  expect(await statusesWith(inTeam("a", 'policy = "deny"'))).toEqual([200, 403]);
});

test("an event stream closes when its token expires", async () => {
  const headers = await tokenWith(inTeam("a", 'policy = "read"'), { ExpirationTTL: "1m" });
  const { body } = await server.open("/v1/event/stream?topic=Job&namespace=a", headers);
  let text = "";
  body.on("data", (chunk: Buffer) => (text += chunk.toString()));
  aheadMs = 61_000;
  await server.ask("PUT", "/v1/jobs", { Job: jobInput("later", { Namespace: "a" }) }, root);
  await finished(body).catch(() => undefined);
  expect(text).not.toContain("later");
});

test("a job mounts a CSI volume only with csi-mount-volume and the right to read plugins", async () => {
  const Job = jobInput("web", { Namespace: "a" });
  const modes = { AccessMode: "single-node-writer", AttachmentMode: "file-system" };
  Job.TaskGroups![0].Volumes = { v: { Name: "v", Type: "csi", Source: "data", ...modes } };
  const register = async (capabilities: string[], more: string) =>
    statusOf("PUT /v1/jobs", await tokenWith(inTeam("a", `capabilities = ${JSON.stringify(capabilities)}`) + more), {
      Job,
    });
  const plugins = 'plugin { policy = "read" }';
  expect(await register(["submit-job"], plugins)).toBe(403);
  expect(await register(["submit-job", "csi-mount-volume"], "")).toBe(403);
  expect(await register(["submit-job", "csi-mount-volume"], plugins)).toBe(200);
});

/** Each request names the namespace `first` in the place that decides, and `second` in the next one. */
test.each([
  ["validate", "/v1/validate/job?namespace=second", { Job: jobInput("web", { Namespace: "first" }) }],
  ["evaluate", "/v1/job/web/evaluate?namespace=first", { JobID: "web", Namespace: "second" }],
  ["revert", "/v1/job/web/revert?namespace=first", { JobID: "web", JobVersion: 0, Namespace: "second" }],
  ["stable", "/v1/job/web/stable?namespace=first", { JobID: "web", JobVersion: 0, Namespace: "second" }],
  ["search", "/v1/search?namespace=first", { Prefix: "", Context: "jobs", Namespace: "second" }],
  ["volume", "/v1/volume/host/create?namespace=second", { Volume: { Name: "v", Namespace: "first" } }],
])("%s needs its right in the namespace that is named first", async (_, path, body) => {
  for (const Name of ["first", "second"]) await server.ask("PUT", "/v1/namespace", { Name }, root);
  const statusWith = async (name: string) =>
    statusOf(`PUT ${path}`, await tokenWith(inTeam(name, 'policy = "write"')), body);
  expect(await statusWith("first")).not.toBe(403);
  expect(await statusWith("second")).toBe(403);
});
