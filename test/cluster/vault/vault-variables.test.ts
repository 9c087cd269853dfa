// Jobs that are written for Vault, in clusters whose Vault does not exist or does not respond.

import { afterAll, beforeAll, expect, test } from "@jest/globals";
import { createCluster } from "@steppe/testing";

import { Target } from "../../support/peers/target.js";
import { freePorts } from "../../support/ports.js";
import { until } from "../../support/until.js";
import { job } from "../../support/peers/vault-job.js";

interface Allocation {
  ID: string;
  ClientStatus: string;
}

let api: Target;
beforeAll(async () => {
  const cluster = await createCluster({ acl: true });
  api = new Target(cluster.address, () => cluster.stop());
  api.token = cluster.token;
});
afterAll(() => api.stop());

const event = (target: Target, id: string, text: string) =>
  until(async () => (await target.text(`GET /v1/job/${id}/allocations`)).includes(text), text);

async function file(id: string, name: string): Promise<string> {
  const [{ ID }] = await api.json<Allocation[]>(`GET /v1/job/${id}/allocations`);
  return api.text(`GET /v1/client/fs/cat/${ID}?path=t/local/${name}`);
}

test("both shapes of paths and data read one variable, with the task's rights, and follow its changes", async () => {
  const text = `{{ with secret "my.kv/data/app" }}{{ .Data.data.a }} {{ .Data.a }}{{ end }}
{{ with secret "my.kv/app" }}{{ .Data.data.a }} {{ .Data.a }} {{ .Data | toJSON }}{{ end }}
{{ secrets "my.kv/metadata" }}`;
  const rendered = (a: string) => `200 ${a} ${a}\n${a} ${a} {"a":"${a}"}\n[app folder/]`;
  const block = { Secrets: [{ Name: "s", Provider: "vault", Path: "my.kv/data/app" }], Env: { WORD: "${secret.s.a}" } };
  await api.json("PUT /v1/var/my~kv/app", { Items: { a: "one" } });
  await api.json("PUT /v1/var/my~kv/folder/b", { Items: { a: "b" } });
  const { Warnings } = await api.json<{ Warnings: string }>("PUT /v1/jobs", job("shapes", text, block));
  expect(Warnings).toMatch(/has no Vault, so tasks get no VAULT_TOKEN and read secrets from variables: my~kv\/app$/m);
  await event(api, "shapes", "no policy lets the task read the variable my~kv/app");

  const Rules = 'namespace "default" {\n variables {\n path "my~kv/*" { capabilities = ["read", "list"] }\n }\n}';
  const policy = { Name: "shapes", Rules, JobACL: { Namespace: "default", JobID: "shapes" } };
  expect(await api.text("PUT /v1/acl/policy/shapes", policy)).toMatch(/^200/);
  await until(async () => (await file("shapes", "word")) === "200 one");
  expect(await file("shapes", "out")).toBe(rendered("one"));
  await api.json("PUT /v1/var/my~kv/app", { Items: { a: "two" } });
  await until(async () => (await file("shapes", "out")) === rendered("two"));
});

test("what only a Vault can give is refused by name, and fails the task if only rendering reveals it", async () => {
  const dynamic = job("dynamic", '{{ with secret "database/creds/app" }}{{ end }}');
  const reason = 'secret "database/creds/app" asks for dynamic credentials, which only a Vault can give';
  expect(await api.text("PUT /v1/jobs", dynamic)).toContain(reason);
  expect((await api.json<{ Error: string }>("PUT /v1/validate/job", dynamic)).Error).toContain(reason);
  await api.json("PUT /v1/jobs", job("computed", '{{ $path := "database/creds/app" }}{{ secret $path }}'));
  await event(api, "computed", "which only a Vault can give");
});

test("a task waits for a Vault that does not respond, says so, and can be stopped", async () => {
  const address = `http://127.0.0.1:${await freePorts()}`;
  const cluster = await createCluster({ configuration: { vault: { enabled: true, address } } });
  const target = new Target(cluster.address, () => cluster.stop());
  try {
    await target.json("PUT /v1/jobs", job("absent", '{{ secret "database/creds/app" }}'));
    await event(target, "absent", `Waiting for a Vault token: cannot reach Vault at ${address}: `);
    await target.json("DELETE /v1/job/absent");
    await event(target, "absent", '"ClientStatus":"complete"');
  } finally {
    await target.stop();
  }
});

test("validate and why say that no node has the servers' Vault", async () => {
  const cluster = await createCluster({ nodes: 0, configuration: { vault: { enabled: true } } });
  const target = new Target(cluster.address, () => cluster.stop());
  try {
    const body = job("unplaced", "text");
    expect(await target.text("PUT /v1/validate/job", body)).toContain("no node has Vault");
    await target.json("PUT /v1/jobs", body);
    expect(await target.text("GET /v1/job/unplaced/why")).toContain("no node has Vault");
  } finally {
    await target.stop();
  }
});
