import { describe, expect, test } from "@jest/globals";

import { isGarbageJob } from "../../../../leader/src/cluster/garbage.js";
import { jobInput, TestServer } from "../fixture.js";

const uuid = (digit: number): string => `${String(digit).repeat(8)}-0000-0000-0000-000000000000`;

async function start() {
  const server = new TestServer(undefined, { acl: true });
  await server.makeRootKey();
  const { SecretID } = (await server.ask("PUT", "/v1/acl/bootstrap")).json;
  const ask = (method: string, url: string, body?: unknown, token = SecretID) =>
    server.ask(method, url, body, { "x-nomad-token": token });
  const put = async (Kind: string, Key: string, Revision: string, Value: unknown, more: object = {}) =>
    (await ask("PUT", "/v1/imports", { Source: "old", Kind, Items: [{ Key, Revision, Value, ...more }], ...more })).json
      .Results[0];
  return { server, ask, put };
}

const history = (fields: object = {}, numbers = [7, 3]) => ({
  Versions: numbers.map((Version) => jobInput("web", { Version, SubmitTime: Version * 1e9, ...fields })),
  Submissions: [{ Version: 3, Source: "# three", Format: "hcl2" }],
});

describe("an imported job", () => {
  test("keeps its versions, is held, has no evaluation and is not collected", async () => {
    const { server, ask, put } = await start();
    expect(await put("job", "default/web", "1", history())).toMatchObject({ Outcome: "created" });
    expect((await ask("GET", "/v1/job/web/versions")).json.Versions).toMatchObject([
      { Version: 7, SubmitTime: 7e9, Stop: true, Status: "dead", StatusDescription: expect.stringMatching(/^held/) },
      { Version: 3, SubmitTime: 3e9, Stop: false },
    ]);
    expect((await ask("GET", "/v1/job/web/submission?version=3")).json.Source).toBe("# three");
    expect(server.state.count("evaluations")).toBe(0);
    const run = {
      thresholds: { jobMs: 0, stoppedJobMs: 0 },
      nowMs: Date.now(),
      dependedOn: new Set(),
      deletedJobs: new Set(),
    };
    const isGarbage = () => isGarbageJob(server.state, server.state.get("jobs", "default\0web"), run);
    expect(isGarbage()).toBe(false);
    await ask("DELETE", "/v1/imports");
    expect(isGarbage()).toBe(true);
  });

  test("warns whoever starts it by hand, and is then left alone until it is stopped and reclaimed", async () => {
    const { ask, put } = await start();
    await put("job", "default/web", "1", history());
    const registered = await ask("PUT", "/v1/jobs", { Job: jobInput("web") });
    expect(registered.json.Warnings).toContain("still runs in the old cluster");
    for (const more of [{}, { Reclaim: true }])
      expect(await put("job", "default/web", "2", history({}, [9]), more)).toMatchObject({ Outcome: "kept" });
    expect(await put("job", "default/web", "", null)).toMatchObject({ Outcome: "kept" });
    expect((await ask("GET", "/v1/job/web")).json).toMatchObject({ Version: 8, Stop: false, StatusDescription: "" });
    await ask("DELETE", "/v1/job/web");
    expect(await put("job", "default/web", "2", history({}, [2]), { Reclaim: true })).toMatchObject({
      Outcome: "updated",
    });
    expect((await ask("GET", "/v1/job/web/versions")).json.Versions).toMatchObject([{ Version: 2, Stop: true }]);
  });

  test("loses only an old version that is invalid here", async () => {
    const { put } = await start();
    const { Versions } = history();
    const result = await put("job", "default/web", "1", {
      Versions: [Versions[0], { ...Versions[1], TaskGroups: [] }],
    });
    expect(result).toMatchObject({
      Outcome: "created",
      Notes: [{ Type: "loss", Text: expect.stringMatching(/^version 3/) }],
    });
  });
});

describe("a later import", () => {
  const variable = (value: string) => ({ Namespace: "default", Path: "a", Items: { value }, ModifyTime: 5e9 });

  test("carries changes and deletions, and a repeated one writes nothing", async () => {
    const { server, ask, put } = await start();
    expect(await put("variable", "default/a", "1", variable("1"), { DryRun: true })).toMatchObject({
      Outcome: "created",
    });
    expect(server.state.count("variables")).toBe(0);
    await put("variable", "default/a", "1", variable("1"));
    const { index } = server.state;
    expect([(await put("variable", "default/a", "1", variable("1"))).Outcome, server.state.index]).toEqual([
      "unchanged",
      index,
    ]);
    expect(await put("variable", "default/a", "2", variable("2"))).toMatchObject({ Outcome: "updated" });
    expect((await ask("GET", "/v1/var/a")).json).toMatchObject({ Items: { value: "2" }, ModifyTime: 5e9 });
    expect(await put("variable", "default/a", "", null)).toMatchObject({ Outcome: "deleted" });
    expect([server.state.count("variables"), server.state.count("imports")]).toEqual([0, 0]);
  });

  test.each([
    ["made", false, "PUT", 200],
    ["changed", true, "PUT", 200],
    ["deleted", true, "DELETE", 404],
  ])("leaves alone what was %s here", async (_, isCopy, method, status) => {
    const { ask, put } = await start();
    if (isCopy) await put("variable", "default/a", "1", variable("1"));
    await ask(method, "/v1/var/a", { Items: { value: "own" } });
    expect(await put("variable", "default/a", "2", variable("2"))).toMatchObject({ Outcome: "kept" });
    await put("variable", "default/a", "", null);
    const answer = await ask("GET", "/v1/var/a");
    expect([answer.status, answer.json?.Items.value]).toEqual([status, status === 200 ? "own" : undefined]);
  });
});

test("rights that come from equal names are noted, and stay in the record", async () => {
  const { ask, put } = await start();
  const policy = (Name: string) => ({ Name, Rules: 'node { policy = "write" }' });
  await ask("PUT", "/v1/acl/policy/own", policy("own"));
  await ask("PUT", "/v1/acl/token", { Name: "waiting", Type: "client", Policies: ["copied"] });
  const ids = { AccessorID: uuid(1), SecretID: uuid(2), CreateTime: "2020-01-01T00:00:00Z" };
  await put("token", uuid(1), "1", { ...ids, Type: "client", Policies: ["own"] });
  await put("policy", "copied", "1", policy("copied"));
  expect((await ask("GET", "/v1/imports")).json.Records.map(({ Notes }) => Notes)).toEqual([
    [{ Type: "right", Text: expect.stringMatching(/own token .*\(waiting\) gets it/) }],
    [{ Type: "right", Text: 'it gets this cluster\'s own policy "own"' }],
  ]);
  expect((await ask("PUT", "/v1/imports", { Kind: "policy" }, uuid(2))).status).toBe(403);
});

test("bad input is refused by item or by request, and nothing of it is stored", async () => {
  const { server, ask, put } = await start();
  const kinds = [
    "pool",
    "namespace",
    "policy",
    "role",
    "token",
    "authMethod",
    "bindingRule",
    "variable",
    "volume",
    "job",
  ];
  for (const kind of kinds)
    for (const value of [{}, [], "text", 7, { Name: "other", Versions: [null], Volume: {} }])
      expect([kind, value, (await put(kind, "a", "1", value)).Outcome]).toEqual([kind, value, "refused"]);
  expect(await put("job", "nope/web", "1", history({ Namespace: "nope" }))).toMatchObject({ Outcome: "refused" });
  expect(server.state.count("imports")).toBe(0);
  for (const body of [{ Kind: "toString" }, { Kind: "job", Items: Array.from({ length: 257 }, () => ({})) }])
    expect((await ask("PUT", "/v1/imports", body)).status).toBe(400);
});

test("a policy does not gain rights from a rule that Nomad has ignored", async () => {
  const { put } = await start();
  const Rules = 'node { policy = "read" }\nkey_prefix "" { policy = "write" }';
  const result = await put("policy", "p", "1", { Name: "p", Rules });
  expect(result.Outcome).toBe("refused");
  expect(JSON.stringify(result)).toContain("has no effect in Nomad");
});
