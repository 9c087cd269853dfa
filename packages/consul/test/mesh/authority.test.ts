import { generateKeyPairSync, X509Certificate } from "node:crypto";
import { once } from "node:events";
import type { AddressInfo } from "node:net";
import { connect, createServer } from "node:tls";

import { afterEach, expect, test } from "@jest/globals";
import { tableNames } from "@steppe/state";
import { canonicalizeJob, type MeshLeaf, type MeshRoots, nodeToken } from "@steppe/structs";

import { until } from "../../../../test/support/until.js";
import { jobInput, secretOf, uuid } from "../../../nomad/test/handlers/fixture.js";
import { ManualClock } from "../../../shared/test/manual-clock.js";
import { maintainAuthority } from "../../src/mesh/authority.js";
import { TestConsul } from "../fixture.js";

const HOUR_MS = 3_600_000;
const LEAF = "/v1/agent/connect/ca/leaf";
let consul: TestConsul;

async function start(options: ConstructorParameters<typeof TestConsul>[0] = {}): Promise<void> {
  consul = new TestConsul(options);
  await consul.server.makeRootKey();
}
afterEach(() => consul.stop());

const leafOf = (service: string, token = "") => consul.json<MeshLeaf>("GET", `${LEAF}/${service}`, undefined, token);
const roots = () => consul.json<MeshRoots>("GET", "/v1/connect/ca/roots");
const rotate = (query = "") => consul.json<MeshRoots>("PUT", `/v1/connect/ca/rotate${query}`);
const configure = (Config: object, more = {}) =>
  consul.ask("PUT", "/v1/connect/ca/configuration", { Provider: "consul", Config, ...more });

/** Whether OpenSSL accepts the leaf of a server, if it trusts these roots. */
async function isAccepted({ CertPEM: cert, PrivateKeyPEM: key }: MeshLeaf, { Roots }: MeshRoots): Promise<boolean> {
  const server = createServer({ cert, key }, (socket) => socket.end()).listen(0, "127.0.0.1");
  await once(server, "listening");
  const ca = Roots.map(({ RootCert }) => RootCert);
  const { port } = server.address() as AddressInfo;
  const socket = connect({ host: "127.0.0.1", port, ca, checkServerIdentity: () => undefined });
  const accepted = await once(socket, "secureConnect").then(
    () => true,
    () => false,
  );
  socket.destroy();
  await once(server.close(), "close");
  return accepted;
}

test("a peer that has missed rotations and one that has not accept each other, until the roots are revoked", async () => {
  await start();
  const [oldLeaf, oldRoots] = [await leafOf("web"), await roots()];
  await rotate();
  const newRoots = await rotate();
  const newLeaf = await leafOf("web");
  expect(newLeaf.CertPEM.match(/BEGIN/g)).toHaveLength(3);
  expect([await isAccepted(newLeaf, oldRoots), await isAccepted(oldLeaf, newRoots)]).toEqual([true, true]);

  const onlyRoot = await rotate("?revoke");
  expect(onlyRoot.TrustDomain).toBe(oldRoots.TrustDomain);
  const lastLeaf = await leafOf("web");
  expect([await isAccepted(newLeaf, onlyRoot), await isAccepted(lastLeaf, newRoots)]).toEqual([false, false]);
  expect(await isAccepted(lastLeaf, onlyRoot)).toBe(true);
});

test("a waiting request gets a new leaf after a rotation and before expiry, and roots rotate and retire in time", async () => {
  const clock = new ManualClock();
  await start({ clock });
  await configure({ LeafCertTTL: "10h", RotationPeriod: "100h" });
  const next = (leaf: MeshLeaf) => leafOf(`web?index=${leaf.ModifyIndex}&wait=10m`);
  const first = await leafOf("web");
  const waiting = next(first);
  await clock.pass(1000);
  await rotate();
  const second = await waiting;
  expect(second.PrivateKeyPEM).not.toBe(first.PrivateKeyPEM);
  expect(second.ModifyIndex).toBeGreaterThan(first.ModifyIndex);
  // A client that comes from another server has another index, and does not wait.
  expect(await next({ ...second, ModifyIndex: second.ModifyIndex + 5 })).toEqual(second);

  clock.advance(5.9 * HOUR_MS);
  expect(await leafOf("web")).toEqual(second);
  clock.advance(3.1 * HOUR_MS);
  expect((await next(second)).SerialNumber).not.toBe(second.SerialNumber);

  // Leaves of ten hours are still in use when the lifetime is shortened.
  await configure({ LeafCertTTL: "1h", RotationPeriod: "100h" });
  const rootsAfter = async (hours: number) => {
    clock.advance(hours * HOUR_MS);
    await maintainAuthority(consul.server.context);
    return (await roots()).Roots.map(({ IntermediateCerts }) => IntermediateCerts?.length ?? 0);
  };
  expect(await rootsAfter(0.9)).toEqual([1, 0]);
  expect(await rootsAfter(0.2)).toEqual([0]);
  expect(await rootsAfter(89)).toEqual([0]);
  expect(await rootsAfter(1)).toEqual([1, 0]);
  expect(await rootsAfter(9)).toEqual([1, 0]);
  expect(await rootsAfter(2)).toEqual([0]);
});

test("a given key becomes the root's once, and is neither shown nor stored in the clear", async () => {
  await start();
  const before = await leafOf("web").then(roots);
  const { privateKey } = generateKeyPairSync("ec", { namedCurve: "P-256" });
  const PrivateKey = privateKey.export({ type: "pkcs8", format: "pem" }).toString();
  for (let time = 0; time < 2; time++) await configure({ PrivateKey }, { ForceWithoutCrossSigning: true });
  const { Roots } = await roots();
  expect(Roots).toMatchObject([{ Active: true, IntermediateCerts: null }, { ID: before.ActiveRootID }]);
  expect(new X509Certificate(Roots[0].RootCert).checkPrivateKey(privateKey)).toBe(true);
  const shown = (await consul.ask("GET", "/v1/connect/ca/configuration")).text;
  expect(shown + JSON.stringify([...consul.server.state.scan("meshAuthority")])).not.toMatch(
    /PRIVATE KEY|"PrivateKey"/,
  );
});

test("wrong settings and names are refused with the reason", async () => {
  await start();
  const p384 = generateKeyPairSync("ec", { namedCurve: "P-384" }).privateKey.export({ type: "sec1", format: "pem" });
  const cases: [object, string][] = [
    [{ LeafCertTTL: "soon" }, "LeafCertTTL must be a duration"],
    [{ LeafCertTTL: "10m" }, "between 1h and 8760h"],
    [{ RotationPeriod: "-1h" }, "RotationPeriod must be between"],
    [{ RootCertTTL: "100h" }, "four times"],
    [{ PrivateKey: "secret" }, "P-256 key in PEM"],
    [{ PrivateKey: p384 }, "P-256 key in PEM"],
    [{ PrivateKeyType: "rsa" }, 'must be "ec"'],
    [{ RootCert: "pem" }, "RootCert is not supported"],
    [{ Address: "vault" }, 'invalid config key "Config.Address"'],
  ];
  for (const [config, reason] of cases)
    expect(await configure(config)).toMatchObject({ status: 400, text: expect.stringContaining(reason) });
  expect(consul.server.state.count("meshAuthority")).toBe(0);
  for (const name of ["*", "a".repeat(257)]) expect((await consul.ask("GET", `${LEAF}/${name}`)).status).toBe(400);
  const { subjectAltName = "" } = new X509Certificate((await leafOf(encodeURIComponent("a,CN=b ü"))).CertPEM);
  expect(subjectAltName).toMatch(/\/svc\/a%2CCN%3Db%20%C3%BC$/);
});

test("a node or a task gets only the leaves of its running allocation, and a key of its own", async () => {
  await start({ acl: true });
  const { server } = consul;
  const [node, otherNode, allocID] = [uuid("a"), uuid("b"), uuid("c")];
  for (const id of [node, otherNode]) await server.addNode(id);
  const Services = [
    { Name: "${NOMAD_JOB_NAME}-api", Connect: { Native: true }, TaskName: "t" },
    { Name: "zone-${node.datacenter}", Connect: { Native: true }, TaskName: "t" },
    { Name: "plain" },
  ];
  const Tasks = ["t", "other"].map((Name) => ({ Name, Driver: "mock_driver" }));
  const job = canonicalizeJob(jobInput("shop", { TaskGroups: [{ Name: "g", Tasks, Services }] }), { nowNs: 1e18 });
  server.apply("jobRegister", { job, nowNs: 1e18 } as never);
  server.place(server.state.get("jobs", "default\0shop")!, allocID, node);
  const alloc = server.state.get("allocations", allocID)!;
  const taskToken = async (task: string) => (await server.context.identities.sign(alloc, task, ""))!.jwt;
  const tokens = [node, otherNode].map((id) => nodeToken(id, `secret-of-${id}`));
  tokens.push(await taskToken("t"), await taskToken("other"), "");
  const statuses = (service: string) =>
    Promise.all(tokens.map(async (token) => (await consul.ask("GET", `${LEAF}/${service}`, undefined, token)).status));
  expect(await statuses("shop-api")).toEqual([200, 403, 200, 403, 403]);
  expect(await statuses("zone-dc1")).toEqual([200, 403, 403, 403, 403]);
  for (const name of ["plain", "bank-api"]) expect(await statuses(name)).toEqual([403, 403, 403, 403, 403]);
  const [nodesLeaf, tasksLeaf] = [await leafOf("shop-api", tokens[0]), await leafOf("shop-api", tokens[2])];
  expect(nodesLeaf.PrivateKeyPEM).not.toBe(tasksLeaf.PrivateKeyPEM);
  const stored = tableNames.map((table) => JSON.stringify([...server.state.scan(table)])).join();
  expect(stored).toContain(allocID);
  expect(stored).not.toContain(nodesLeaf.PrivateKeyPEM.split("\n")[1]);
  const write = await consul.ask(
    "PUT",
    "/v1/connect/intentions/exact?source=a&destination=shop-api",
    { Action: "allow" },
    tokens[0],
  );
  expect(write.status).toBe(403);

  // A request that was already waiting when the allocation ended gets no further leaf.
  const waiting = consul.ask("GET", `${LEAF}/shop-api?index=${nodesLeaf.ModifyIndex}`, undefined, tokens[0]);
  await server.ask(
    "PUT",
    `/v1/node/${node}/allocations`,
    { Allocs: [{ ID: allocID, ClientStatus: "complete" }] },
    secretOf(node),
  );
  await until(() => server.state.get("allocations", allocID)?.ClientStatus === "complete", "the allocation's end");
  const { SecretID } = await consul.json<{ SecretID: string }>("PUT", "/v1/acl/bootstrap");
  await consul.json("PUT", "/v1/connect/ca/rotate", undefined, SecretID);
  expect((await waiting).status).toBe(403);
  expect(await statuses("shop-api")).toEqual([403, 403, 403, 403, 403]);
});
