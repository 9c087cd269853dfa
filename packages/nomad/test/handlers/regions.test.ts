import { sign } from "node:crypto";

import { beforeEach, expect, test } from "@jest/globals";
import {
  generateMachineKey,
  issueCertificate,
  machineAuthorityOf,
  publicKeyText,
  regionCredential,
  signCertificateRequest,
  trustedRoots,
} from "@steppe/access";
import { MachineManager, rotateMachineAuthority, updateRegion, updateRegions } from "@steppe/leader";
import { systemClock } from "@steppe/shared";
import { newRegion, removedRegion } from "@steppe/state";

import { blockToken } from "../../src/handlers/regions/regions.js";
import { compareOfferedRows, gainedRights, missingNames } from "../../src/handlers/regions/shared-rows.js";
import { TestServer, uuid } from "./fixture.js";

const TOKENS = "/v1/acl/replication/tokens";
const machineKey = generateMachineKey();
let eu, receiver, nowMs;

const status = async (credential, path = TOKENS, method = "GET") =>
  (await receiver.ask(method, path, undefined, { "x-nomad-token": credential })).status;

beforeEach(async () => {
  nowMs = Date.UTC(2030, 0);
  const clock = { ...systemClock, nowMs: () => nowMs };
  const managedTls = { certificateTtlMs: 60_000, publicKey: publicKeyText(machineKey) };
  [eu, receiver] = [new TestServer(clock, { context: { managedTls } }), new TestServer(clock, { acl: true })];
  eu.context.config.region = "eu";
  await eu.makeRootKey();
  await new MachineManager(eu.context).reconcile();
  const Roots = trustedRoots(machineAuthorityOf(eu.state), nowMs);
  const rows = ["ap", "eu", "global"].map((name) => ({
    ...newRegion(name),
    ClusterID: name,
    Roots: name === "eu" ? Roots : "other",
  }));
  for (const { context } of [eu, receiver]) await updateRegions(context, () => rows);
});

test("a region's credential replicates and reads jobs, and nothing else", async () => {
  const credential = regionCredential(eu.context, "global");
  for (const path of [TOKENS, "/v1/jobs", "/v1/vars"]) expect(await status(credential, path)).toBe(200);
  for (const path of ["/v1/var/a", "/v1/nodes", "/v1/acl/tokens"]) expect(await status(credential, path)).toBe(403);
  expect(await status(credential, "/v1/job/web", "DELETE")).toBe(403);
});

test("it is accepted after eight rotations that the receiver has missed", async () => {
  for (let count = 0; count < 8; count++) await rotateMachineAuthority(eu.context);
  expect(await status(regionCredential(eu.context, "global"))).toBe(200);
});

test("it ends after an hour, and with the region's removal", async () => {
  const first = regionCredential(eu.context, "global");
  nowMs += 3_600_000;
  const second = regionCredential(eu.context, "global");
  expect([await status(first), await status(second)]).toEqual([403, 200]);
  await updateRegion(receiver.context, "eu", removedRegion);
  expect(await status(second)).toBe(403);
});

test("one for a third region, in another's name, or signed by a machine is refused", async () => {
  const [prefix, encoded] = regionCredential(eu.context, "global").split(".");
  const { Chain } = await issueCertificate(eu.context, signCertificateRequest(machineKey, eu.context.config.id, []));
  const byMachine = (changes) => {
    const claims = JSON.stringify({ ...JSON.parse(Buffer.from(encoded, "base64url").toString()), ...changes });
    const signed = `${prefix}.${Buffer.from(claims).toString("base64url")}`;
    return `${signed}.${sign("sha256", Buffer.from(signed), machineKey).toString("base64url")}`;
  };
  const asAp = regionCredential({ ...eu.context, config: { region: "ap" } }, "global");
  for (const credential of [
    regionCredential(eu.context, "ap"),
    asAp,
    byMachine({}),
    byMachine({ Chain }),
    `${prefix}.`,
  ])
    expect(await status(credential)).toBe(403);
});

test("a joiner's roles clash by name, and its tokens are never taken", () => {
  receiver.apply("aclRoleUpsert", { roles: [{ ID: "1", Name: "ops", Policies: [] }] });
  const roles = [
    { ID: "2", Name: "ops" },
    { ID: "3", Name: "dev" },
  ];
  const { missing, clashes } = compareOfferedRows(receiver.state, {
    roles,
    tokens: [{ AccessorID: "t", Global: true }],
  });
  expect([missing.flatMap(({ rows }) => rows), clashes]).toEqual([[roles[1]], ["role 2 (ops)"]]);
});

test("a token, role or binding rule would gain what it names, if only the other cluster has that", () => {
  receiver.apply("aclPolicyUpsert", { policies: [{ Name: "both" }] });
  receiver.apply("aclTokenUpsert", { tokens: [{ AccessorID: "t", SecretID: "s", Policies: ["a", "both", "none"] }] });
  receiver.apply("aclRoleUpsert", {
    roles: [{ ID: "1", Name: "ops", Policies: [{ Name: "b" }] }],
    checkPolicies: false,
  });
  receiver.apply("authMethodUpsert", { methods: [{ Name: "m" }] });
  receiver.apply("bindingRuleUpsert", { rules: [{ ID: "r", AuthMethod: "m", BindType: "role", BindName: "c" }] });
  const rows = { policies: ["a", "b", "c", "both"].map((Name) => ({ Name })), roles: [{ Name: "c" }] };
  expect(gainedRights("us", missingNames(receiver.state), rows)).toEqual([
    "token t of region us names the policy a",
    "role ops of region us names the policy b",
    "binding rule r of region us names the role c",
  ]);
});

test("the IDs of a deleted global token can be used again, but not those of a blocked one", async () => {
  receiver.apply("metaSet", { key: "log-versions", value: { a: 8 } });
  const root = { "x-nomad-token": (await receiver.ask("PUT", "/v1/acl/bootstrap")).json.SecretID };
  const token = { AccessorID: uuid("a"), SecretID: uuid("b"), Type: "client", Policies: ["p"], Global: true };
  const send = async (method, body?) =>
    (await receiver.ask(method, `/v1/acl/token/${token.AccessorID}`, body, root)).status;
  expect([await send("PUT", token), await send("DELETE"), await send("GET")]).toEqual([200, 200, 404]);
  expect(receiver.state.get("regions", "global").BlockedTokens).toMatchObject([{ AccessorID: token.AccessorID }]);
  nowMs++;
  await send("PUT", token);
  await updateRegion(receiver.context, "global", (row) => ({ ...row, Epoch: 1 }));
  expect(await send("GET")).toBe(200);
  await blockToken(receiver.context, token.AccessorID);
  expect([await send("GET"), await send("PUT", token)]).toEqual([404, 400]);
});
