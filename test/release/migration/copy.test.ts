// `steppe migrate` from a real Nomad and Consul, both with ACLs. The tests build on each other.
import { afterAll, beforeAll, expect, test } from "@jest/globals";

import { missingPrograms, unlessMissing } from "../../support/prerequisite.js";
import { until } from "../../support/until.js";
import { Target } from "../../support/peers/target.js";
import * as move from "../../support/peers/migration/clusters.js";
import { countsOf, migrate, mockJob, withoutIndexes, write } from "../../support/peers/migration/clusters.js";

const FLAGS = "18446744073709551615";
const ANONYMOUS = "00000000-0000-0000-0000-000000000002";

let nomad: Target, consul: Target, here: Target;
const made: Record<string, { ID: string; AccessorID: string; SecretID: string }> = {};
const copy = (...words: string[]) => migrate({ here, nomad, consul }, ...words);
const as = (token: string): Target => Object.assign(new Target(here.address, () => Promise.resolve()), { token });

async function fillNomad(): Promise<void> {
  await write(nomad, "PUT /v1/namespace/shop", { Name: "shop", Meta: { team: "a" } });
  await write(nomad, "PUT /v1/node/pool/gpu", { Name: "gpu" });
  await write(nomad, "PUT /v1/operator/scheduler/configuration", { SchedulerAlgorithm: "spread" });
  const policies = { read: 'policy = "read"\ndescription = "x"', gone: 'policy = "write"' };
  for (const [Name, rule] of Object.entries(policies))
    await write(nomad, `PUT /v1/acl/policy/${Name}`, { Name, Rules: `namespace "shop" {\n${rule}\n}` });
  made.role = await nomad.json("PUT /v1/acl/role", { Name: "dev", Policies: [{ Name: "read" }, { Name: "gone" }] });
  const old = await nomad.json("PUT /v1/acl/role", { Name: "old", Policies: [{ Name: "read" }] });
  const token = (fields: object) => nomad.json("PUT /v1/acl/token", { Type: "client", ...fields });
  made.ci = await token({ Name: "ci", Roles: [{ Name: "dev" }], ExpirationTTL: "8h" });
  made.revoked = await token({ Name: "revoked", Policies: ["read"] });
  made.empty = await token({ Name: "empty", Roles: [{ Name: "old" }] });
  await write(nomad, `DELETE /v1/acl/role/${old.ID}`);
  await write(nomad, "DELETE /v1/acl/policy/gone");
  const Config = { OIDCDiscoveryURL: "http://127.0.0.1:1", OIDCClientID: "a", OIDCClientSecret: "oidc-secret" };
  const method = { Name: "sso", Type: "OIDC", TokenLocality: "local", MaxTokenTTL: "1h" };
  await write(nomad, "PUT /v1/acl/auth-method", {
    ...method,
    Config: { ...Config, AllowedRedirectURIs: ["http://a"] },
  });
  made.rule = await nomad.json("PUT /v1/acl/binding-rule", { AuthMethod: "sso", BindType: "role", BindName: "dev" });
  await until(() => nomad.json("PUT /v1/var/db?namespace=shop", { Items: { password: "variable-secret" } }));
  await write(nomad, "PUT /v1/var/mine?namespace=shop", { Items: { from: "nomad" } });
  await write(nomad, "PUT /v1/var/leader?lock-acquire", { Lock: { TTL: "1h" } });
  for (let version = 0; version < 9; version++) {
    const Scaling = { Min: 0, Max: 5, Enabled: true, Policy: { cooldown: "1m" } };
    const Job = mockJob(
      "web",
      { Count: 0, Scaling, Update: { MaxParallel: 0 } },
      { Namespace: "shop", Meta: { version: `${version}` } },
    );
    await write(nomad, "PUT /v1/jobs", { Job, Submission: { Source: `# version ${version}`, Format: "hcl2" } });
    if (version === 0) await write(nomad, "PUT /v1/job/web/versions/first/tag?namespace=shop", { Version: 0 });
  }
  const batch = { Type: "batch" };
  const jobs = [
    mockJob("stopped", { Count: 0, Update: { MaxParallel: 0 } }),
    mockJob("once", {}, batch, { run_for: "1ms" }),
    mockJob("nightly", {}, { ...batch, Periodic: { Spec: "0 0 1 1 *" } }, { run_for: "1ms" }),
    mockJob("elsewhere", {}, { Datacenters: ["mars"] }),
  ];
  for (const Job of jobs) await write(nomad, "PUT /v1/jobs", { Job });
  await write(nomad, "DELETE /v1/job/stopped");
  await write(nomad, "PUT /v1/job/nightly/periodic/force");
  await write(nomad, "PUT /v1/job/web/stable?namespace=shop", { JobID: "web", JobVersion: 6, Stable: true });
}

async function fillConsul(): Promise<void> {
  const Rules = 'key_prefix "app/" { policy = "read" }\nservice_prefix "" { policy = "read" }';
  made.policy = await until(() => consul.json("PUT /v1/acl/policy", { Name: "app", Rules, Datacenters: ["dc1"] }));
  await write(consul, "PUT /v1/acl/role", { Name: "apps", Policies: [{ Name: "app" }] });
  made.app = await consul.json("PUT /v1/acl/token", { Description: "app", Roles: [{ Name: "apps" }] });
  await write(consul, `PUT /v1/acl/token/${ANONYMOUS}`, { Policies: [{ Name: "app" }] });
  await write(consul, "PUT /v1/acl/create", {
    ID: "legacy-secret",
    Name: "legacy",
    Rules: 'key "" { policy = "read" }',
  });
  await write(consul, `PUT /v1/kv/app/a%20b?flags=${FLAGS}`, "key-secret");
  await write(consul, "PUT /v1/kv/app/empty/");
  const Check = { CheckID: "up", Name: "up", Status: "passing", ServiceID: "billing" };
  const external = { Node: "db", Address: "10.0.0.9", Service: { Service: "billing", Port: 5432 }, Check };
  await write(consul, "PUT /v1/catalog/register", external);
  made.query = await consul.json("POST /v1/query", { Name: "billing", Service: { Service: "billing" } });
  await write(consul, "PUT /v1/config", { Kind: "service-defaults", Name: "billing", Protocol: "http" });
  for (const [SourceName, Action] of Object.entries({ web: "allow", "*": "deny" })) {
    const intention = { SourceName, DestinationName: "billing", Action, Description: "why", Meta: { team: "a" } };
    await write(consul, "POST /v1/connect/intentions", { ...intention, SourceType: "consul" });
  }
}

unlessMissing(missingPrograms("nomad", "consul")).describe("a copy from Nomad and Consul", () => {
  beforeAll(async () => {
    nomad = await move.startNomad();
    [consul, here] = [await move.startConsul(), await move.startNewCluster()];
    await Promise.all([fillNomad(), fillConsul()]);
  });
  afterAll(() => Promise.all([nomad?.stop(), consul?.stop(), here?.stop()]));

  test("a dry run reports what a copy would do, and changes nothing", async () => {
    const { code, text } = await copy("-dry-run");
    expect([code, countsOf(text, "jobs"), countsOf(text, "keys")]).toEqual([2, [5, 0, 0, 0, 0], [2, 0, 0, 0, 0]]);
    expect(text).toMatch(/^default\/nightly +yes$/m);
    expect(text).toMatch(/^default\/elsewhere +no: group g: /m);
    expect(await here.json("GET /v1/imports")).toEqual({ Records: [], Next: "" });
    expect(await here.json("GET /v1/operator/consul/datacenter")).toEqual({ Name: "" });
  });

  test("the report names every loss and every added right, and no secret", async () => {
    const { code, text } = await copy();
    const section = (heading: string) =>
      new RegExp(`^${heading}\\n((?:- .*\\n)+)`, "m").exec(text)?.[1]?.trim().split("\n");
    expect(section("Not copied")).toEqual([
      expect.stringMatching(/auth methods, sso: its OIDCClientSecret cannot be read/),
      expect.stringMatching(/variables, default\/leader: its lock is held/),
      expect.stringMatching(/Consul tokens, .*\(legacy\): it is a legacy token/),
    ]);
    expect(section("Rights that the copy adds")).toEqual([
      expect.stringMatching(/tokens, .*\(Bootstrap Token\): .* also manages Consul's data/),
      ...Array.from({ length: 2 }, () => expect.stringMatching(/Consul tokens, .*(without a token|also manages jobs)/)),
    ]);
    expect(text).toMatch(/\(empty\): it is not copied/);
    expect(text).toMatch(/policies, read: unknown key "description"/);
    const secrets = [
      nomad.token,
      consul.token,
      here.token,
      ...Object.values(made).flatMap(({ SecretID }) => SecretID ?? []),
    ];
    expect([...secrets, "-secret"].filter((secret) => text.includes(secret))).toEqual([]);
    expect(code).toBe(2);
  });

  test("Nomad's objects read back equal", async () => {
    const paths = [
      "namespace/shop",
      "node/pool/gpu",
      "acl/policy/read",
      `acl/role/${made.role.ID}`,
      "var/db?namespace=shop",
      `acl/token/${made.ci.AccessorID}`,
      `acl/binding-rule/${made.rule.ID}`,
      "acl/auth-method/sso",
      "job/web/submission?namespace=shop&version=7",
      "scaling/policies?namespace=*",
    ];
    for (const path of paths) {
      const read = async (target: Target) =>
        withoutIndexes(await target.json(`GET /v1/${path}`), "RulesJSON", "Config");
      expect([path, await read(here)]).toMatchObject([path, await read(nomad)]);
    }
    const { SchedulerConfig } = await here.json("GET /v1/operator/scheduler/configuration");
    expect(SchedulerConfig.SchedulerAlgorithm).toBe("spread");
    const history = async (target: Target) =>
      (await target.json("GET /v1/job/web/versions?namespace=shop")).Versions.map((job) => {
        const { Version, SubmitTime, Stable, VersionTag, Meta, TaskGroups } = job;
        return { Version, SubmitTime, Stable, VersionTag, Meta, scaling: TaskGroups[0].Scaling.ID };
      });
    expect(await history(here)).toEqual(await history(nomad));
    expect((await history(here)).at(-1)).toMatchObject({ Version: 0, VersionTag: { Name: "first" } });
  });

  test("Consul's objects read back equal, also under the old datacenter's name", async () => {
    expect(await here.text("GET /consul/v1/kv/app/a%20b?dc=dc1")).toContain(`"Flags":${FLAGS}`);
    const paths = [
      "kv/app?recurse",
      `acl/policy/${made.policy.ID}`,
      `acl/token/${made.app.AccessorID}`,
      "config/service-defaults/billing",
    ];
    for (const path of paths) {
      const original = withoutIndexes(await consul.json(`GET /v1/${path}`));
      expect([path, await here.json(`GET /consul/v1/${path}`)]).toMatchObject([path, original]);
    }
    const rules = (intentions: Record<string, unknown>[]) =>
      intentions.map((one) => [one.ID, one.SourceName, one.DestinationName, one.Action, one.Description, one.Meta]);
    const intentions = rules(await consul.json("GET /v1/connect/intentions"));
    expect([intentions.length, rules(await here.json("GET /consul/v1/connect/intentions"))]).toEqual([2, intentions]);
    const { Nodes } = await here.json(`GET /consul/v1/query/${made.query.ID}/execute`);
    expect(Nodes).toMatchObject([
      { Node: { Address: "10.0.0.9" }, Service: { Port: 5432 }, Checks: [{ Status: "passing" }] },
    ]);
  });

  test("old tokens work, with their old rights", async () => {
    expect(await as(made.ci.SecretID).json("GET /v1/jobs?namespace=shop")).toMatchObject([{ ID: "web" }]);
    expect(await as(made.ci.SecretID).text("DELETE /v1/job/web?namespace=shop")).toMatch(/^403/);
    expect(await as(nomad.token).text("GET /v1/acl/tokens")).toMatch(/^200/);
    for (const token of [made.app.SecretID, ""])
      expect(await as(token).text("GET /consul/v1/kv/app/a%20b?raw")).toBe("200 key-secret");
  });

  test("nothing is started, and held jobs outlive a garbage collection", async () => {
    await write(here, "PUT /v1/system/gc");
    const jobs = await here.json("GET /v1/jobs?namespace=*");
    expect(
      jobs.map(({ ID, Stop, StatusDescription }) => `${ID} ${Stop} ${StatusDescription.slice(0, 4)}`.trim()),
    ).toEqual(["elsewhere true held", "nightly true held", "once true it w", "stopped true", "web true held"]);
    expect(await here.json("GET /v1/evaluations?namespace=*")).toEqual([]);
  });

  test("a second run changes nothing, and reports the same", async () => {
    const index = async () => (await here.request("GET /v1/imports")).headers.get("x-nomad-index");
    const before = await index();
    const { code, text } = await copy();
    expect([code, countsOf(text, "jobs"), await index()]).toEqual([2, [0, 0, 0, 5, 0], before]);
    expect(text).toContain("also manages Consul's data");
  });

  test("a later run carries changes and deletions, and leaves alone what was made or changed here", async () => {
    await write(here, "PUT /v1/var/mine?namespace=shop", { Items: { from: "steppe" } });
    await write(here, "PUT /consul/v1/kv/app/own", "made here");
    await write(nomad, "PUT /v1/var/mine?namespace=shop", { Items: { from: "nomad again" } });
    await write(nomad, "PUT /v1/var/db?namespace=shop", { Items: { password: "new" } });
    await write(nomad, `DELETE /v1/acl/token/${made.revoked.AccessorID}`);
    await write(nomad, "DELETE /v1/job/elsewhere?purge=true");
    await write(nomad, "PUT /v1/job/web/versions/late/tag?namespace=shop", { Version: 7 });
    await write(consul, "DELETE /v1/kv/app/?recurse");
    await write(consul, "PUT /v1/catalog/deregister", { Node: "db" });
    const { text } = await copy();
    expect(text).toMatch(/variables, shop\/mine: it was changed there, and changed here/);
    expect(countsOf(text, "jobs")).toEqual([0, 1, 1, 3, 0]);
    expect((await here.json("GET /v1/var/mine?namespace=shop")).Items).toEqual({ from: "steppe" });
    expect((await here.json("GET /v1/var/db?namespace=shop")).Items).toEqual({ password: "new" });
    expect(await as(made.revoked.SecretID).text("GET /v1/jobs?namespace=shop")).toMatch(/^403/);
    expect(await here.json("GET /consul/v1/kv/?keys")).toEqual(["app/own"]);
    expect(await here.text("GET /consul/v1/catalog/node/db")).toBe("200 null");
  });

  test("a token that does not see everything is refused, because it would look like deletions", async () => {
    const asCi = await copy("-token", made.ci.SecretID);
    expect(asCi).toEqual({ code: 1, text: expect.stringContaining("set -token to a management token of Nomad") });
    const asApp = await copy("-consul-token", made.app.SecretID);
    expect(asApp).toEqual({ code: 1, text: expect.stringContaining("global-management") });
  });
});
