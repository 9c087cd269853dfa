import { afterEach, beforeEach, expect, test } from "@jest/globals";

import type { ApiRequest, ApiResponse } from "@steppe/pipeline";
import { REPLICATED_TABLES, replicationRecord, replicationStatus } from "@steppe/access";
import { AclReplication } from "@steppe/leader";
import { canonicalizeJob } from "@steppe/structs";
import { TestServer, uuid } from "../fixture.js";
import { until } from "../../../../../test/support/until.js";

interface Token {
  readonly AccessorID: string;
  readonly SecretID: string;
}

let far: TestServer;
let near: TestServer;
let root: Record<string, string>;
let away = false;
let asked: ApiRequest[] = [];
let logged: string[] = [];
let replication: AclReplication;

/** A server of the other region, as the forwarder would ask one. */
async function ask(request: ApiRequest): Promise<ApiResponse> {
  asked.push(request);
  if (away) throw new Error("nobody is there");
  const url = `${request.path}?${request.query.text}`;
  const gone = new Promise<never>((_, reject) =>
    request.signal?.addEventListener("abort", () => reject(new Error("aborted"))),
  );
  const { status, headers, raw } = await Promise.race([
    far.ask("GET", url, undefined, request.headers() as never),
    gone,
  ]);
  return { status, headers, body: raw };
}

beforeEach(async () => {
  away = false;
  asked = [];
  logged = [];
  far = new TestServer(undefined, { acl: true });
  near = new TestServer(undefined, { acl: true });
  const token = (await far.ask("PUT", "/v1/acl/bootstrap")).json as Token;
  root = { "x-nomad-token": token.SecretID };
  for (const [server, value] of [
    [far, "far"],
    [near, "near"],
  ] as const)
    server.apply("metaSet", { key: "cluster", value });
  near.apply("metaSet", { key: "log-versions", value: { near: 8 } });
  Object.assign(near.context.acl, { authoritativeRegion: "far" });
  const { clock } = near.context;
  const log = (text: string): unknown => logged.push(text);
  const logger = { debug: log, info: log, warn: log, error: log } as typeof near.context.logger;
  // Retries come at once.
  const quick = { ...clock, after: (_: number, fn: () => void) => clock.after(1, fn, true) };
  const context = { ...near.context, logger, clock: quick };
  replication = new AclReplication({ context, tokenFor: () => token.SecretID, send: ask });
});

afterEach(() => replication.stop());

async function put(path: string, body: object): Promise<Record<string, unknown>> {
  const answer = await far.ask("PUT", path, body, root);
  expect([path, answer.status]).toEqual([path, 200]);
  return answer.json as Record<string, unknown>;
}

const policy = (name: string, text = "read") =>
  put(`/v1/acl/policy/${name}`, { Name: name, Rules: `namespace "default" { policy = "${text}" }` });
const status = () => replicationStatus(near.context);
const rulesOf = (name: string): string | undefined => near.state.get("aclPolicies", name)?.Rules;

test("what is there is copied, with its secrets, and then whatever changes", async () => {
  await policy("a");
  const role = await put("/v1/acl/role", { Name: "r", Policies: [{ Name: "a" }] });
  const global = await put("/v1/acl/token", { Name: "g", Type: "client", Policies: ["a"], Global: true });
  const local = await put("/v1/acl/token", { Name: "l", Type: "client", Policies: ["a"] });
  await put("/v1/namespace/blue", { Name: "blue" });
  await put("/v1/acl/auth-method", {
    ...{ Name: "sso", Type: "OIDC", TokenLocality: "local", MaxTokenTTL: "1h" },
    Config: {
      ...{ OIDCDiscoveryURL: "https://sso.example", OIDCClientID: "x", OIDCClientSecret: "secret" },
      AllowedRedirectURIs: ["http://localhost"],
    },
  });
  await put("/v1/acl/binding-rule", { AuthMethod: "sso", BindType: "policy", BindName: "a" });
  replication.start();
  await until(() => [...near.state.scan("bindingRules")].length === 1);
  await until(() => near.state.get("namespaces", "blue") !== undefined);
  await until(() => near.state.get("aclTokens", String(global["AccessorID"])) !== undefined);
  expect(near.state.get("aclTokens", String(global["AccessorID"]))?.SecretID).toBe(global["SecretID"]);
  expect(near.state.get("aclTokens", String(local["AccessorID"]))).toBeUndefined();
  expect(near.state.get("aclRoles", String(role["ID"]))?.Name).toBe("r");
  expect(near.state.get("authMethods", "sso")?.Config.OIDCClientSecret).toBe("secret");
  const shown = { "x-nomad-token": String(global["SecretID"]) };
  expect((await near.ask("GET", "/v1/jobs", undefined, shown)).status).toBe(200);

  await policy("a", "deny");
  await until(() => rulesOf("a")?.includes("deny") === true);
  expect((await near.ask("GET", "/v1/jobs", undefined, shown)).status).toBe(403);
  await far.ask("DELETE", `/v1/acl/token/${String(global["AccessorID"])}`, undefined, root);
  await until(() => near.state.get("aclTokens", String(global["AccessorID"])) === undefined);
});

test("tokens of the own region stay, and one row that cannot be taken does not keep the others out", async () => {
  const secret = "11111111-2222-4333-8444-555555555555";
  const [manager] = [...far.state.scan("aclTokens")];
  const token = (Name: string, fields: object) => ({ ...manager!, Name, ...fields });
  near.apply("aclTokenUpsert", {
    tokens: [token("own", { AccessorID: uuid("9"), SecretID: secret, Global: false })],
  });
  await policy("a");
  far.apply("aclTokenUpsert", {
    tokens: ["1", "2", "3"].map((name) =>
      token(name, { AccessorID: uuid(name), SecretID: name === "2" ? secret : uuid(`${"abc"[Number(name) - 1]}`) }),
    ),
  });
  replication.start();
  await until(() => [...near.state.scan("aclTokens")].length === 4);
  const names = [...near.state.scan("aclTokens")].map((token) => token.Name).sort();
  expect(names).toEqual(["1", "3", "Bootstrap Token", "own"]);
});

test("while the other region is away the copy stays, and goes on when it is back", async () => {
  await policy("a");
  replication.start();
  await until(() => rulesOf("a") !== undefined);
  away = true;
  await policy("b");
  const before = asked.length;
  await until(() => asked.length > before + 2);
  expect(rulesOf("a")).toBeDefined();
  away = false;
  await until(() => rulesOf("b") !== undefined);
});

test("what keeps all tables from being copied is said once, and so is that it is over", async () => {
  away = true;
  replication.start();
  const said = (text: string): number => logged.filter((line) => line.includes(text)).length;
  // Every table has been asked for more than once.
  await until(() => asked.length > 3 * Object.keys(REPLICATED_TABLES).length);
  expect(said("nobody is there")).toBe(1);
  away = false;
  await until(() => said("up to date again") > 0);
  expect(said("up to date again")).toBe(1);
});

test("a look at rows that are the same as here writes nothing", async () => {
  await policy("a");
  replication.start();
  await until(() => rulesOf("a") !== undefined && status().UpToDate);
  replication.stop();
  const { index } = near.state;
  asked = [];
  replication.start();
  // Each table's second question comes when the first answer has been worked on.
  await until(() => asked.filter((request) => request.query.get("index") !== "0").length >= 5);
  expect(near.state.index).toBe(index);
});

test("others than managers do not get the rows", async () => {
  await policy("a");
  const token = (await put("/v1/acl/token", { Name: "t", Type: "client", Policies: ["a"] })) as unknown as Token;
  const shown = { "x-nomad-token": token.SecretID };
  for (const headers of [{}, shown])
    expect((await far.ask("GET", "/v1/acl/replication/tokens", undefined, headers)).status).toBe(403);
  expect((await far.ask("GET", "/v1/acl/replication/nodes", undefined, root)).status).toBe(404);
});

test("node pools come and go with the authoritative region's, but for those that nodes of this one are in", async () => {
  await put("/v1/node/pool/gpu", { Name: "gpu", Description: "first" });
  await put("/v1/node/pool/old", { Name: "old" });
  near.apply("nodePoolUpsert", { pools: [{ ...near.state.get("nodePools", "default"), Name: "local" }] } as never);
  near.apply("nodePoolUpsert", { pools: [{ ...near.state.get("nodePools", "default"), Name: "held" }] } as never);
  await near.addNode(uuid("1"), "ready", { NodePool: "held" });
  replication.start();
  const pools = (): string[] => [...near.state.scan("nodePools")].map(({ Name }) => Name);
  await until(() => pools().join() === "all,default,gpu,held,old", "the first copy");
  await put("/v1/node/pool/gpu", { Name: "gpu", Description: "second" });
  await far.ask("DELETE", "/v1/node/pool/old", undefined, root);
  await until(() => pools().join() === "all,default,gpu,held", "the pool to be gone");
  await until(() => near.state.get("nodePools", "gpu")?.Description === "second", "the change");
});

test("a region that has copied tokens gives nobody a management token once it is on its own", async () => {
  replication.start();
  const [copied] = await until(() => near.state.count("aclTokens") > 0 && [...near.state.scan("aclTokens")]);
  replication.stop();
  Object.assign(near.context.acl, { authoritativeRegion: "" });
  const { status, text } = await near.ask("PUT", "/v1/acl/bootstrap");
  expect([status, text]).toEqual([400, expect.stringContaining(`reset index: ${copied.CreateIndex}`)]);
  const token = { ...copied, AccessorID: "new", SecretID: "new" };
  await near.context.propose("aclBootstrap", { token, resetIndex: copied.CreateIndex });
  expect(near.state.get("aclTokens", "new")).toBeDefined();
});

/** As the runner of the leader's loops does. */
function startObserving(): void {
  near.state.subscribe((changes) => replication.observe(changes));
  replication.start();
}

test("a cluster that begins to follow keeps its own objects, until they are equal or given up", async () => {
  await policy("a");
  await policy("b");
  const [template, [manager]] = [far.state.get("aclPolicies", "a"), far.state.scan("aclTokens")];
  near.apply("aclPolicyUpsert", {
    policies: [
      { ...template, Rules: "own" },
      { ...template, Name: "team" },
    ],
  });
  near.apply("aclTokenUpsert", { tokens: [{ ...manager, Name: "", AccessorID: "own", SecretID: uuid("9") }] });
  startObserving();
  await until(() => status().UpToDate);
  expect(status().Kept).toEqual(["policy a", "policy team", "token own"]);
  expect([rulesOf("a"), rulesOf("b")]).toEqual(["own", template.Rules]);
  expect((await near.ask("GET", "/v1/problems", undefined, root)).text).toContain("differ from those of region far");
  far.apply("aclPolicyUpsert", { policies: [{ ...template, Name: "team" }] });
  await until(() => status().Kept.length === 2);
  await near.ask("PUT", "/v1/cluster/replication/accept", undefined, { "x-nomad-token": uuid("9") });
  await until(() => rulesOf("a") === template.Rules && near.state.get("aclTokens", "own") === undefined);
});

test("an authority that was rebuilt empty, with its usual secret, deletes nothing", async () => {
  await policy("a");
  replication.start();
  await until(() => status().UpToDate);
  replication.stop();
  const [manager] = far.state.scan("aclTokens");
  far = new TestServer(undefined, { acl: true });
  far.apply("metaSet", { key: "cluster", value: "rebuilt" });
  far.apply("aclTokenUpsert", { tokens: [{ ...manager, AccessorID: uuid("8") }] });
  await policy("b");
  replication.start();
  await until(() => rulesOf("b") !== undefined);
  expect(rulesOf("a")).toBeDefined();
  expect(status().Kept).toEqual(["policy a", `token ${manager.AccessorID} (Bootstrap Token)`]);
});

test("a namespace that cannot be deleted is reported, and holds up no other", async () => {
  await put("/v1/namespace/old", { Name: "old" });
  replication.start();
  await until(() => status().UpToDate);
  await near.context.propose("jobRegister", {
    job: canonicalizeJob({ ID: "web", Namespace: "old", TaskGroups: [] }, { region: "global" }),
    evaluation: null,
  });
  far.apply("namespaceDelete", { names: ["old"] });
  await until(() => status().Error.startsWith("namespace old: "));
  expect(status().FailingSinceMs).toBeGreaterThan(0);
  await put("/v1/namespace/new", { Name: "new" });
  await until(() => near.state.get("namespaces", "new"));
});

test("a token that cannot be deleted in the authoritative region is blocked, and is not copied again", async () => {
  const { AccessorID, SecretID } = await put("/v1/acl/token", { Type: "management", Global: true });
  replication.start();
  await until(() => status().UpToDate);
  const refusal = await near.ask("DELETE", `/v1/acl/token/${AccessorID}`, undefined, root);
  expect([refusal.status, refusal.text]).toEqual([502, expect.stringContaining("blocked in region global")]);
  await put(`/v1/acl/token/${AccessorID}`, { AccessorID, Name: "changed", Type: "management", Global: true });
  const later = await put("/v1/acl/token", { Type: "management", Global: true });
  await until(() => near.state.get("aclTokens", later.AccessorID));
  expect((await near.ask("GET", "/v1/jobs", undefined, { "x-nomad-token": SecretID })).status).toBe(403);
});

/** Makes `far` a region that was promoted when it had the same copy as this one, which is promoted too. */
async function promoteBoth(): Promise<void> {
  await until(() => status().UpToDate);
  replication.stop();
  const { Seen } = replicationRecord(near.state);
  far.apply("metaSet", { key: "cluster", value: "winner" });
  for (const server of [far, near])
    server.apply("metaSet", {
      key: "replication",
      value: { SourceID: "", Seen, CopiedUntil: server.state.index, Kept: {} },
    });
}

test("the loser of two promotions keeps its own changes and deletions, and takes the winner's", async () => {
  for (const name of ["here", "there"]) await policy(name);
  const { AccessorID } = await put("/v1/acl/token", { Type: "management", Global: true });
  replication.start();
  await promoteBoth();
  const template = near.state.get("aclPolicies", "here");
  near.apply("aclPolicyUpsert", {
    policies: [
      { ...template, Rules: "own" },
      { ...template, Name: "new" },
    ],
  });
  near.apply("aclTokenDelete", { accessorIDs: [AccessorID] });
  await put(`/v1/acl/token/${AccessorID}`, { AccessorID, Name: "renamed", Type: "management", Global: true });
  far.apply("aclPolicyDelete", { names: ["there"] });
  await policy("theirs");
  replication.start();
  await until(() => rulesOf("theirs") !== undefined && rulesOf("there") === undefined);
  expect(status().Kept).toEqual(["policy here", "policy new", `token ${AccessorID}, which was deleted here`]);
});
