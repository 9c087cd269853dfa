// The life of one cluster whose certificates live for 20 seconds. Each test continues where the previous one ended.
import { X509Certificate } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { afterAll, beforeAll, expect, test } from "@jest/globals";

import { notYet, until } from "../../support/until.js";
import { livingPids, sleepingJob, startedPids } from "../../support/processes/shell-tasks.js";
import { LocalMachine } from "../../support/processes/local-machines.js";

const machines = [];
let a, b, c, node, desk, firstRoot, pids, allocation;

async function create(name, port?) {
  machines.push(await LocalMachine.create(name, port));
  return machines.at(-1);
}

const statuses = async (server) =>
  Object.fromEntries((await server.json("/v1/cluster/machines")).map(({ Name, Status }) => [Name, Status]));
/** The server calls the node for this, so both must have valid certificates. */
const reachesNode = (server) => until(() => server.json(`/v1/client/fs/ls/${allocation.ID}`), "the node's files");
const hasRootOf = (machine, server) =>
  new X509Certificate(machine.certificate.Chain).issuer === new X509Certificate(server.file("ca.pem")).subject;
const healthyVoters = (server, count) =>
  until(async () => {
    const { Servers } = await server.json("/v1/operator/autopilot/health");
    return Servers.length === count && Servers.every(({ Voter, Healthy }) => Voter && Healthy);
  }, `${count} healthy voters`);

beforeAll(async () => {
  [a, b, c, node, desk] = [
    await create("a"),
    await create("b"),
    await create("c"),
    await create("node"),
    await create("desk"),
  ];
  await a.setUp("init -certificate-ttl=20s");
  // The node joins first, so its configuration names only the first server.
  await node.setUp(`join ${await a.token("node")}`);
  const token = await a.token("server -uses=2");
  await Promise.all([b, c].map((server) => server.setUp(`join ${token}`)));
  await desk.run(`context add main ${await b.run("cluster invite -quiet -management desk")}`);
  firstRoot = a.file("ca.pem");
  pids = { directory: node.home };
  const group = 'constraint {\nattribute = "${node.unique.name}"\nvalue = "node"\n}';
  writeFileSync(join(desk.home, "job.hcl"), sleepingJob(pids, "work", { group }));
  await desk.run("job run -detach job.hcl");
  await desk.run("var put app password=secret");
  allocation = await until(async () => (await a.json("/v1/allocations")).find((one) => one.ClientStatus === "running"));
  await until(() => node.certificate.Servers.length === 3, "the node to store all servers");
});

afterAll(() => Promise.all(machines.map((machine) => machine.dispose())));

test("machines that have missed two rotations, and whose certificates have expired, return by themselves", async () => {
  const leader = (await a.json("/v1/operator/raft/configuration")).Servers.find((server) => server.Leader);
  const [outdated, current] = leader.Node === "c.global" ? [b, c] : [c, b];
  await Promise.all([outdated.kill(), node.kill()]);
  await until(() => a.json("/v1/cluster/authority/rotate", "PUT"));
  const { RootCertificates } = await until(() => a.json("/v1/cluster/authority/rotate", "PUT"));
  await until(
    () => new X509Certificate(current.file("ca.pem")).subject === new X509Certificate(RootCertificates).subject,
  );
  await until(() => a.json("/v1/operator/keyring/rotate?full=true", "PUT"));
  await Promise.all([a.kill(), current.kill()]);
  await until(() => [a, b, c, node].every(({ certificate }) => certificate.ExpiryTimeMs < Date.now()), "the expiry");
  // The first server stays off, so the election needs the outdated one.
  for (const machine of [node, outdated, current]) machine.start();
  await until(() => outdated.json("/v1/var/returned", "PUT", { Items: { a: "1" } }), "a write");
  await reachesNode(outdated);
  await until(
    () => hasRootOf(node, current) && !node.file("ca.pem").includes(firstRoot),
    "the node to have the new root",
  );
  expect((await current.send("/v1/agent/health", { ca: firstRoot })).text).toContain("server");
  expect(await desk.run("var get -item=password app")).toBe("secret");
  a.start();
  await healthyVoters(a, 3);
});

test("a context stops trusting a replaced root", async () => {
  const file = join(desk.home, ".config/steppe/contexts/main.json");
  writeFileSync(file, readFileSync(file, "utf8").replace(/"lastMs": \d+/, '"lastMs": 0'));
  await until(
    async () => (await desk.run("node status")) && readFileSync(file.replace(/json$/, "pem"), "utf8") !== firstRoot,
  );
  expect(readFileSync(file.replace(/json$/, "pem"), "utf8")).toBe(a.file("ca.pem"));
});

test("a node replaces a damaged certificate, and keeps its task", async () => {
  await node.kill();
  writeFileSync(join(node.dataDir, "tls/certificate.json"), '{"Chain": "-----BEGIN');
  node.start();
  await reachesNode(a);
  expect(livingPids(pids, "work")).toEqual(startedPids(pids, "work").slice(0, 1));
});

test("a removed leader stops, and neither a restart nor a restore brings it back", async () => {
  await desk.run("operator snapshot save state.snap");
  const leaders = async () => (await a.json("/v1/operator/raft/configuration")).Servers.filter(({ Leader }) => Leader);
  await until(() => a.json(`/v1/operator/raft/transfer-leadership?address=127.0.0.1:${c.port + 1}`, "PUT"));
  await until(async () => (await leaders())[0]?.Node === "c.global");
  await healthyVoters(a, 3);
  await a.run("cluster remove c");
  await until(() => c.exitCode === 0, "the removed agent to exit");
  await a.run(`operator snapshot restore ${desk.home}/state.snap`);
  c.start();
  await until(() => c.exitCode === 0, "the removed agent to exit again");
  expect(c.log).toContain("was removed from the cluster");
  await expect(c.run(`cluster join ${c.flags} ${await a.token("server")}`)).rejects.toThrow("was removed");
  expect((await a.send("/v1/jobs", { headers: { "x-nomad-token": c.file("token").trim() } })).status).toBe(403);
  await healthyVoters(a, 2);
  await until(async () => (await a.json("/v1/nodes")).length === 3, "its node to be purged");
});

test("the snapshot and the recovery key restore into a new machine, which the node and the desk accept", async () => {
  const late = await create("late");
  await late.setUp(`join ${await a.token("node")}`);
  await Promise.all([a.kill(), b.kill()]);
  const key = join(a.home, "steppe-recovery.key");
  a = await create("new", a.port);
  await a.setUp(`init -recovery-key=${key}`);
  await a.run(`operator snapshot restore -key=${key} ${desk.home}/state.snap`);
  expect(await a.run("var get -item=password app")).toBe("secret");
  await until(() => hasRootOf(node, a), "the node to renew at the new server");
  // The node refuses the new cluster's calls until it has registered there.
  const headers = { "x-nomad-token": a.file("token").trim() };
  await until(async () => (await a.send(`/v1/client/fs/ls/${allocation.ID}`, { headers })).status === 200);
  await reachesNode(a);
  expect(await until(() => desk.run("var get -item=password app").catch(notYet))).toBe("secret");
  expect(livingPids(pids, "work")).toEqual(startedPids(pids, "work").slice(0, 1));

  // This node joined after the snapshot.
  await late.run(`cluster join ${late.flags} ${await a.token("node")}`);
  await until(async () => (await statuses(a)).late === "ready", "the late node");
  expect(await statuses(a)).toEqual({
    a: "removed",
    b: "removed",
    c: "removed",
    new: "alive",
    node: "ready",
    late: "ready",
  });
});

test("a node with a task is removed only by force, and then stops the task", async () => {
  await expect(a.run("cluster remove node")).rejects.toThrow("still runs allocations");
  await expect(a.run("cluster remove new")).rejects.toThrow("no majority");
  await a.run("cluster remove -force node");
  await until(() => node.exitCode === 0, "the removed agent to exit");
  expect(livingPids(pids, "work")).toEqual([]);
  expect((await a.json("/v1/nodes")).map(({ Name }) => Name).sort()).toEqual(["late", "new"]);
});
