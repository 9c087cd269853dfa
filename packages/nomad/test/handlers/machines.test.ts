import { randomUUID, X509Certificate } from "node:crypto";

import { beforeEach, expect, test } from "@jest/globals";
import { AclSystem, generateMachineKey, publicKeyText, signCertificateRequest } from "@steppe/access";
import { MachineManager } from "@steppe/leader";
import { makeRequest, Pipeline } from "@steppe/pipeline";
import { systemClock } from "@steppe/shared";
import { decode, MACHINE_ATTRIBUTE, NodeSchema } from "@steppe/structs";

import { handlers } from "../../src/handlers/index.js";
import { withMachine } from "../../src/handlers/machines/machines.js";
import { checkIntroduction } from "../../src/handlers/nodes/node-introductions.js";
import { canonical, secretOf, TestServer, uuid } from "./fixture.js";

const DAY_MS = 86_400_000;
const ownKey = generateMachineKey();
let server, nowMs, manager;

const reconcile = () => manager.reconcile();
const put = (path, body = {}) => server.ask("PUT", `/v1/cluster/${path}`, body);
const list = async (path) => (await server.get(`/v1/cluster/${path}`)).json;
const newToken = async (fields = {}) => (await put("tokens", { Role: "node", ...fields })).json;

function applicant({ Secret, Role }, { id = randomUUID(), names = [] } = {}) {
  const key = generateMachineKey();
  return {
    Secret,
    Role,
    Name: "m",
    Address: "10.0.0.9",
    PublicKey: publicKeyText(key),
    Request: signCertificateRequest(key, id, names),
  };
}

beforeEach(async () => {
  nowMs = Date.UTC(2030, 0);
  const managedTls = {
    certificateTtlMs: DAY_MS,
    publicKey: publicKeyText(ownKey),
    gossipKey: () => "gossip",
  };
  server = new TestServer(
    { ...systemClock, nowMs: () => nowMs, monotonicMs: () => nowMs },
    { context: { managedTls } },
  );
  manager = new MachineManager(server.context);
  await server.makeRootKey();
  await reconcile();
});

test("of machines that join at once with one token, one is admitted, and may repeat that after the expiry", async () => {
  const { Secret, ...token } = await newToken({ NodePool: "edge" });
  const applicants = [1, 2, 3].map(() => applicant({ Secret, ...token }));
  const statuses = await Promise.all(applicants.map(async (body) => (await put("join", body)).status));
  expect(statuses.toSorted()).toEqual([200, 403, 403]);
  nowMs += DAY_MS;
  expect((await put("join", applicants[statuses.indexOf(200)])).status).toBe(200);
  expect(await list("tokens")).toEqual([{ ...token, Uses: 1, ModifyIndex: expect.any(Number) }]);
});

test("only a server gets the gossip key, and the names that it asks for", async () => {
  const names = ["server.global.nomad", "steppe.example", "10.0.0.1"];
  const joined = async (Role) => {
    const { Certificate, GossipKey } = (await put("join", applicant(await newToken({ Role }), { names }))).json;
    return [GossipKey, names.filter((name) => new X509Certificate(Certificate.Chain).subjectAltName.includes(name))];
  };
  expect(await joined("node")).toEqual(["", []]);
  expect(await joined("server")).toEqual(["gossip", names]);
});

test("only a machine's own key gives its place to a successor, with a token for the new role", async () => {
  const [key, id] = [generateMachineKey(), randomUUID()];
  const proof = { PublicKey: publicKeyText(key), Request: signCertificateRequest(key, id, []) };
  await put("join", { ...applicant(await newToken({ NodePool: "edge" })), ...proof });
  const next = applicant(await newToken({ Role: "server" }));
  const names = [`${next.Request.MachineID}.successor`];
  const Predecessor = signCertificateRequest(key, id, names);
  expect((await put("join", { ...next, Predecessor })).text).toContain("once all servers are upgraded");
  await server.context.propose("metaSet", { key: "log-versions", value: { server: 8 } });
  for (const forged of [proof.Request, signCertificateRequest(ownKey, id, names)])
    expect((await put("join", { ...next, Predecessor: forged })).status).toBe(400);
  expect((await put("join", { ...next, Predecessor, Secret: (await newToken()).Secret })).status).toBe(403);
  for (const _ of ["first", "repeated"]) expect((await put("join", { ...next, Predecessor })).status).toBe(200);
  const rows = (await list("machines")).filter(({ Name }) => Name === "m");
  expect(rows).toMatchObject([{ ID: next.Request.MachineID, Role: "server", NodePool: "edge" }]);
  expect((await put("certificate", proof.Request)).status).toBe(403);
});

test("another key gets neither a machine's certificate nor its ID", async () => {
  const body = applicant(await newToken(), { id: server.context.config.id });
  expect((await put("certificate", body.Request)).status).toBe(403);
  expect((await put("join", body)).status).toBe(409);
  expect((await put("join", { ...applicant(body), PublicKey: body.PublicKey })).status).toBe(400);
  expect(await list("tokens")).toMatchObject([{ Uses: 0 }]);
});

test("a node registers with its machine's certificate, in its token's pool, until the machine is removed", async () => {
  const body = applicant(await newToken({ NodePool: "edge" }));
  await put("join", body);
  const names = [`${body.Request.MachineID}.machine.steppe`];
  const config = { ...server.context.config, introduction: { enforcement: "strict" } };
  const enter = (NodePool) =>
    checkIntroduction(
      { ...server.context, config },
      { node: { ID: "n", NodePool } },
      { IntroductionToken: "", Identity: "" },
      names,
    );
  await expect(enter("edge")).resolves.toBeUndefined();
  await expect(enter("other")).rejects.toThrow("introduction");
  expect(() => withMachine(server.context, {}, ["client.global.nomad"])).toThrow("no valid certificate");
  expect(Object.values(withMachine(server.context, {}, names).Attributes)).toEqual([body.Request.MachineID]);
  await server.ask("DELETE", `/v1/cluster/machine/${body.Request.MachineID}`);
  expect(() => withMachine(server.context, {}, names)).toThrow("was removed");
  expect((await put("certificate", body.Request)).status).toBe(410);
});

test("a machine stays in its reserved pool as a new node too, and an introduction moves the machine itself", async () => {
  await server.ask("PUT", "/v1/node/pools", { Name: "pool-a", Namespaces: ["a"] });
  const body = applicant(await newToken({ NodePool: "pool-a" }));
  await put("join", body);
  const certifiedNames = [`${body.Request.MachineID}.machine.steppe`, "client.global.nomad"];
  const pipeline = new Pipeline({ context: server.context, handlers });
  const register = async (ID, NodePool, IntroductionToken = "") => {
    const Node = { ID, Name: "m", Datacenter: "dc1", NodePool, SecretID: secretOf(ID)["x-steppe-node-secret"] };
    const request = { method: "PUT", url: `/v1/node/${ID}/register`, headers: secretOf(ID), certifiedNames };
    const content = Buffer.from(JSON.stringify({ Node, IntroductionToken }));
    return (await pipeline.handle(makeRequest({ ...request, body: content }))).status;
  };
  const introduction = async (NodePool) =>
    (await server.ask("PUT", "/v1/acl/identity/client-introduction-token", { NodePool })).json.JWT;
  server.context.config.introduction.enforcement = "warn";
  expect([await register(uuid("1"), "default"), await register(uuid("1"), "pool-a")]).toEqual([403, 200]);
  expect(await register(uuid("2"), "default")).toBe(403);
  expect(await register(uuid("1"), "default", await introduction("default"))).toBe(200);
  expect([await register(uuid("2"), "pool-a"), await register(uuid("2"), "default")]).toEqual([403, 200]);
  // The node that it has left behind in the other pool is no way back.
  expect(await register(uuid("2"), "pool-a", await introduction("pool-a"))).toBe(200);
  expect([await register(uuid("1"), "default"), await register(uuid("3"), "default")]).toEqual([403, 403]);
  expect((await list("machines")).find(({ Name }) => Name === "m").NodePool).toBe("pool-a");
});

test("the certificate of a removed machine does not pass deny_anonymous", async () => {
  const body = applicant(await newToken());
  await put("join", body);
  const { context } = server;
  const access = new AclSystem({ ...context, verifier: undefined });
  const strict = { ...context, acl: { ...context.acl, deniesAnonymous: true } };
  const pipeline = new Pipeline({ context: strict, handlers, access });
  const certifiedNames = [`${body.Request.MachineID}.machine.steppe`];
  const status = async () => (await pipeline.handle(makeRequest({ url: "/v1/status/peers", certifiedNames }))).status;
  expect(await status()).toBe(200);
  await server.ask("DELETE", `/v1/cluster/machine/${body.Request.MachineID}`);
  expect(await status()).toBe(403);
});

test("over the years the root is replaced, and only ephemeral machines and expired tokens are forgotten", async () => {
  for (const Ephemeral of [true, false]) await put("join", applicant(await newToken({ Ephemeral })));
  nowMs += 2 * DAY_MS;
  await reconcile();
  // Their nodes may have been purged a moment ago.
  expect(await list("machines")).toHaveLength(3);
  const { ActiveRootID } = await list("authority");
  nowMs += 4 * 365 * DAY_MS;
  await reconcile();
  expect(await list("machines")).toMatchObject([{ Ephemeral: false }, { Ephemeral: false }]);
  expect([await list("tokens"), (await list("authority")).ActiveRootID]).toEqual([[], ActiveRootID]);
  nowMs += 366 * DAY_MS;
  await reconcile();
  expect((await list("authority")).ActiveRootID).not.toBe(ActiveRootID);
  // The years may have been a clock's mistake.
  expect(Date.parse(new X509Certificate((await list("authority")).RootCertificates).validFrom)).toBeLessThan(
    Date.UTC(2020, 0),
  );
});

test("a root is known through eight rotations", async () => {
  const { ActiveRootID } = await list("authority");
  const statuses = [];
  while (statuses.length < 9) {
    await put("authority/rotate");
    statuses.push((await server.get(`/v1/cluster/root/${ActiveRootID}`)).status);
  }
  expect(statuses).toEqual([...Array(8).fill(200), 404]);
});

test("the root key that encrypts the authority cannot be removed, even by force", async () => {
  const { KeyID } = server.context.keyring.active();
  await server.ask("PUT", "/v1/operator/keyring/rotate");
  expect((await server.ask("DELETE", `/v1/operator/keyring/key/${KeyID}?force=true`)).text).toContain(
    "certificate authority",
  );
});

test("the replayed request of a running server does not get the gossip key", async () => {
  const Request = signCertificateRequest(ownKey, server.context.config.id, []);
  const body = { ...applicant({ Secret: "", Role: "server" }), PublicKey: publicKeyText(ownKey), Request };
  expect((await put("join", body)).json.GossipKey).toBe("");
});

test.each(["ready", "down"])("a machine that is %s and has a volume is removed only by force", async (Status) => {
  const id = uuid("7");
  await put("join", applicant(await newToken(), { id }));
  const node = decode(NodeSchema, { ID: uuid("8"), Status, Attributes: { [MACHINE_ATTRIBUTE]: id } });
  server.apply("nodeRegister", { node, nowMs, evaluations: [] });
  const volume = { ID: uuid("9"), Namespace: "default", Name: "db", NodeID: node.ID, HostPath: "/volumes/9" };
  server.apply("hostVolumeUpsert", { volume });
  const refusal = await server.ask("DELETE", `/v1/cluster/machine/${id}`);
  expect(refusal).toMatchObject({ status: 409, text: expect.stringContaining("default/db  /volumes/9") });
  expect((await server.ask("DELETE", `/v1/cluster/machine/${id}?force=true`)).status).toBe(200);
});

test("the refusal to remove a busy machine names the drain to begin, or the one to wait for", async () => {
  const id = uuid("7");
  await put("join", applicant(await newToken(), { id }));
  const node = decode(NodeSchema, { ID: uuid("8"), Status: "ready", Attributes: { [MACHINE_ATTRIBUTE]: id } });
  server.apply("nodeRegister", { node, nowMs, evaluations: [] });
  server.apply("jobRegister", { job: canonical("web"), evaluation: null });
  server.place(server.state.get("jobs", "default\0web"), uuid("a"), node.ID);
  const remove = async () => (await server.ask("DELETE", `/v1/cluster/machine/${id}`)).text;
  expect(await remove()).toContain("node drain -enable");
  await server.ask("PUT", `/v1/node/${node.ID}/drain`, { DrainSpec: { Deadline: 3600e9 } });
  expect(await remove()).toContain("node drain -monitor");
});
