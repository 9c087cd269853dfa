import { beforeAll, expect, test } from "@jest/globals";

import { jobInput, TestServer, uuid } from "./fixture.js";

const server = new TestServer(undefined, { acl: true });
const tokens: Record<string, Record<string, string>> = {};

beforeAll(async () => {
  const as = ({ json }: { json: unknown }) => ({ "x-nomad-token": (json as { SecretID: string }).SecretID });
  const root = (tokens["root"] = as(await server.ask("PUT", "/v1/acl/bootstrap")));
  await server.makeRootKey();
  await server.ask("PUT", "/v1/namespace/team", { Name: "team" }, root);
  for (const Name of ["default", "team"]) {
    const variables = 'variables {\npath "*" { capabilities = ["read", "write"] }\n}';
    const Rules = `namespace "${Name}" {\npolicy = "write"\n${variables}\n}`;
    await server.ask("PUT", `/v1/acl/policy/${Name}`, { Name, Rules }, root);
    tokens[Name] = as(await server.ask("PUT", "/v1/acl/token", { Type: "client", Policies: [Name] }, root));
  }
});

const put = (who: string, url: string, body: object) => server.ask("PUT", url, body, tokens[who]);
const read = async (url: string) => (await server.get(url, tokens["root"])).json;

test("a variable is written to the namespace in its body, with the rights for that one", async () => {
  await put("default", "/v1/var/db", { Items: { pw: "old" } });
  const body = { Namespace: "team", Path: "db", Items: { pw: "team's" } };
  for (const url of ["/v1/var/db", "/v1/var/db?namespace=default"]) {
    expect((await put("default", url, body)).status).toBe(403);
    expect((await put("team", url, body)).status).toBe(200);
  }
  expect(await read("/v1/var/db")).toMatchObject({ Items: { pw: "old" } });
  expect(await read("/v1/var/db?namespace=team")).toMatchObject({ Items: { pw: "team's" } });
  expect((await put("root", "/v1/var/db", { ...body, Namespace: "*" })).status).toBe(400);
});

test("so is its lock", async () => {
  const body = { Namespace: "team", Lock: { ID: uuid("1") } };
  for (const mode of ["acquire", "renew", "release"]) {
    expect((await put("default", `/v1/var/leader?lock-${mode}`, body)).status).toBe(403);
    expect((await put("team", `/v1/var/leader?lock-${mode}`, body)).json).toMatchObject({ Namespace: "team" });
  }
});

test("a job is planned, registered and dispatched in the namespace that the body names", async () => {
  const Job = jobInput("report", { Type: "batch", Namespace: "team", Region: "global", ParameterizedJob: {} });
  for (const [url, body] of [
    ["/v1/job/report/plan", { Job }],
    ["/v1/jobs", { Job }],
    ["/v1/job/report/dispatch", { Namespace: "team" }],
  ] as const) {
    expect([url, (await put("default", url, body)).status]).toEqual([url, 403]);
    expect([url, (await put("team", url, body)).status]).toEqual([url, 200]);
  }
  expect(await read("/v1/jobs?namespace=*")).toMatchObject([{ Namespace: "team" }, { Namespace: "team" }]);
});

test("a body that names another object than the path is refused", async () => {
  const [path, other] = [uuid("1"), uuid("2")];
  const body = {
    Job: jobInput(other),
    JobID: other,
    Target: { Job: other, Group: "web" },
    DeploymentID: other,
    ID: other,
    AccessorID: other,
    Name: other,
  };
  const urls = [
    ...["", "/plan", "/evaluate", "/dispatch", "/revert", "/stable", "/scale"].map((verb) => `/v1/job/${path}${verb}`),
    ...["pause", "promote", "unblock", "allocation-health"].map((verb) => `/v1/deployment/${verb}/${path}`),
    ...["policy", "role", "token", "auth-method", "binding-rule"].map((kind) => `/v1/acl/${kind}/${path}`),
    ...["namespace", "node/pool", "quota"].map((kind) => `/v1/${kind}/${path}`),
  ];
  for (const url of urls) {
    const { status, text } = await put("root", url, body);
    expect([url, status, text]).toEqual([url, 400, expect.stringMatching(/does not match/)]);
  }
});
