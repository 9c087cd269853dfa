// Tags: never-repeat
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { connect } from "node:tls";

import { afterAll, beforeAll, expect, test } from "@jest/globals";

import { LocalMachine } from "../../support/processes/local-machines.js";
import { until } from "../../support/until.js";

const machines: LocalMachine[] = [];
let us, eu, ap, everywhere;

async function region(name, settings = {}) {
  const machine = await LocalMachine.create(name);
  machines.push(machine);
  writeFileSync(join(machine.configDir, "more.json"), JSON.stringify(settings));
  await machine.setUp(`init -region=${name}`);
  return machine;
}

const status = async (machine, path, { SecretID } = everywhere) =>
  (await machine.send(path, { headers: { "x-nomad-token": SecretID } })).status;
const answers = (machine, path, expected, token?) =>
  until(async () => (await status(machine, path, token)) === expected, `${expected} for ${path} in ${machine.name}`);
const policy = (machine, Name, right = "read") =>
  machine.json(`/v1/acl/policy/${Name}`, "PUT", { Name, Rules: `namespace "default" { policy = "${right}" }` });
const globalToken = (machine, Name) => machine.json("/v1/acl/token", "PUT", { Name, Type: "management", Global: true });
const replication = (machine) => machine.json("/v1/cluster/replication");
const federate = async (joiner, authority) => joiner.run(`cluster federate ${await authority.token("region")}`);

beforeAll(async () => {
  [us, eu] = [await region("us"), await region("eu")];
  // A server chooses its own names, so this region's authority certifies a server of the first region.
  ap = await region("ap", { tls: { additional_names: ["server.us.nomad"] } });
  everywhere = await globalToken(us, "everywhere");
});

afterAll(() => Promise.all(machines.map((machine) => machine.dispose())));

test("a working cluster joins without losing anything, once its policies agree", async () => {
  await Promise.all([policy(us, "dev"), policy(eu, "dev", "write"), policy(eu, "team"), policy(eu, "anonymous")]);
  await eu.json("/v1/namespace/billing", "PUT", { Name: "billing" });
  const [own, token] = [await globalToken(eu, "own"), await us.token("region")];
  await expect(us.run(`cluster federate ${token}`)).rejects.toThrow("this cluster has made the token");
  await expect(eu.run(`cluster federate ${token}`)).rejects.toThrow("policy anonymous\n  policy dev\n");
  expect([await us.json("/v1/cluster/regions"), await eu.json("/v1/cluster/regions")]).toEqual([[], []]);
  expect(await status(us, "/v1/namespace/billing")).toBe(404);

  await Promise.all([policy(eu, "dev"), eu.json("/v1/acl/policy/anonymous", "DELETE"), policy(us, "ops")]);
  for (const [machine, name] of [
    [us, "team"],
    [eu, "ops"],
  ]) {
    const { AccessorID } = await machine.json("/v1/acl/token", "PUT", { Type: "client", Policies: [name] });
    await expect(eu.run(`cluster federate ${token}`)).rejects.toThrow(
      `of region ${machine.name} names the policy ${name}`,
    );
    await machine.json(`/v1/acl/token/${AccessorID}`, "DELETE");
  }
  expect(await eu.run(`cluster federate ${token}`)).toMatch(/namespace billing\s+policy team[^]*only:\s+own/);
  for (const machine of [us, eu]) expect(await status(machine, "/v1/acl/policy/team")).toBe(200);
  expect([await status(eu, "/v1/jobs", own), await status(us, "/v1/jobs", own)]).toEqual([200, 403]);
  await answers(us, "/v1/nodes?region=eu", 200);
  await answers(eu, "/v1/nodes?region=us", 200);
  await expect(eu.run("namespace apply more")).rejects.toThrow("valid only in region eu");

  const before = await us.json("/v1/cluster/regions");
  expect(await eu.run(`cluster federate ${token}`)).toContain("are federated");
  expect(await us.json("/v1/cluster/regions")).toEqual(before);
  expect(await replication(eu)).toMatchObject({ UpToDate: true, Kept: [] });
  await expect(ap.run(`cluster federate ${token}`)).rejects.toThrow("already been used");
});

test("a third region meets the second", async () => {
  await expect(eu.token("region")).rejects.toThrow("region us is the authoritative one");
  await expect(federate(eu, ap)).rejects.toThrow("already federated with us");
  await policy(ap, "third");
  const { AccessorID } = await eu.json("/v1/acl/token", "PUT", { Type: "client", Policies: ["third"] });
  await expect(federate(ap, us)).rejects.toThrow(`${AccessorID} of region eu names the policy third`);
  await eu.json(`/v1/acl/token/${AccessorID}`, "DELETE");
  await federate(ap, us);
  await answers(ap, "/v1/nodes?region=eu", 200);
  await answers(eu, "/v1/nodes?region=ap", 200);
  expect((await us.json("/v1/agent/keyring/list")).NumNodes).toBe(1);
});

test("a multiregion job is rolled out without a replication token, and a region catches up with its stop", async () => {
  const Tasks = [{ Name: "t", Driver: "mock_driver", Config: { run_for: "1h" }, Resources: { CPU: 20, MemoryMB: 16 } }];
  const Multiregion = { Strategy: { MaxParallel: 1 }, Regions: [{ Name: "us" }, { Name: "ap" }] };
  const Job = { ID: "wide", Multiregion, Update: { MinHealthyTime: 1e8 }, TaskGroups: [{ Name: "g", Tasks }] };
  writeFileSync(join(us.home, "wide.json"), JSON.stringify({ Job }));
  await expect(us.run("job run -json wide.json")).rejects.toThrow("403");
  await us.run(`job run -token=${everywhere.SecretID} -json wide.json`);
  await until(async () => (await ap.json("/v1/job/wide/deployment")).Status === "successful", "the rollout");
  await ap.kill();
  await expect(us.run(`job stop -token=${everywhere.SecretID} -global -purge wide`)).rejects.toThrow("region ap");
  ap.start();
  for (const machine of [ap, us]) await answers(machine, "/v1/job/wide", 404);
});

test("a region's certificate counts for nothing but its own gossip, and lends anonymous callers no right", async () => {
  const identity = { cert: ap.certificate.Chain, key: ap.file("key.pem") };
  const reply = (port, message) => {
    const socket = connect({ host: "127.0.0.1", port, ca: us.file("ca.pem"), ...identity });
    socket.write(`${JSON.stringify(message)}\n`);
    const ended = once(socket, "close").then(() => "closed");
    return Promise.race([once(socket, "data").then(String), ended])
      .catch(() => "closed")
      .finally(() => socket.destroy());
  };
  expect(await reply(us.port + 2, { type: "ping", from: "ap.ap" })).toContain('"from":"us.us"');
  expect(await reply(us.port + 2, { type: "ping", from: "other.us" })).toBe("closed");
  expect(await reply(us.port + 2, { type: "keys", operation: "list", key: "" })).toBe("closed");
  await expect(us.send("/v1/regions", { ...identity, port: us.port + 1 })).rejects.toThrow();
  expect((await us.send("/v1/regions", identity)).status).toBe(403);
  expect((await ap.send("/v1/acl/replication/tokens?region=us")).status).toBe(403);
});

test("another region's snapshot is refused, though neither has a job", async () => {
  await eu.run("operator snapshot save eu.snap");
  await expect(us.run(`operator snapshot restore ${eu.home}/eu.snap`)).rejects.toThrow('of the region "eu"');
});

test("a blocked or deleted token stays deleted through a restore of the authority", async () => {
  const [deleted, token] = [await globalToken(us, "deleted"), await globalToken(us, "leaked")];
  await answers(eu, "/v1/jobs", 200, token);
  await us.run("operator snapshot save us.snap");
  await us.run(`acl token delete ${deleted.AccessorID}`);
  await eu.run(`acl token block ${token.AccessorID}`);
  await answers(us, "/v1/jobs", 403, token);
  await us.run("operator snapshot restore us.snap");
  await answers(ap, "/v1/jobs", 200, await globalToken(us, "afterwards"));
  for (const machine of [us, eu, ap])
    for (const each of [token, deleted]) expect(await status(machine, "/v1/jobs", each)).toBe(403);
});

test("an authority that is restored into a new server is alone, until one region federates with it again", async () => {
  const deleted = await globalToken(us, "deleted");
  await us.run("operator snapshot save us.snap");
  await us.run(`acl token delete ${deleted.AccessorID}`);
  await until(
    async () => JSON.stringify(await eu.json("/v1/cluster/regions")).includes(deleted.AccessorID),
    "the block",
  );
  const { home } = us;
  await us.kill();
  us = await region("us");
  await us.run(`operator snapshot restore -key=${home}/steppe-recovery.key ${home}/us.snap`);
  expect(await us.json("/v1/regions")).toEqual(["us"]);
  await federate(eu, us);
  await policy(us, "restored");
  for (const machine of [eu, ap]) await answers(machine, "/v1/acl/policy/restored", 200);
  for (const machine of [us, eu, ap]) expect(await status(machine, "/v1/jobs", deleted)).toBe(403);
});

test("an old authority follows the promoted region, and keeps only what that one has never seen", async () => {
  const blocked = await globalToken(us, "blocked");
  const [revokedThere, revokedHere] = [await globalToken(us, "there"), await globalToken(us, "here")];
  for (const machine of [eu, ap]) await answers(machine, "/v1/jobs", 200, revokedHere);
  await expect(eu.run("cluster region promote")).rejects.toThrow("still responds");
  await Promise.all([eu.kill(), ap.kill()]);
  await policy(us, "unseen");
  await us.run(`acl token block ${blocked.AccessorID}`);
  await us.json(`/v1/acl/token/${revokedHere.AccessorID}`, "DELETE");
  await us.kill();
  eu.start();
  await answers(eu, "/v1/jobs", 200);
  expect(await status(eu, "/v1/job/web?region=us")).toBe(502);
  await eu.run("cluster region promote");
  await eu.json(`/v1/acl/token/${revokedThere.AccessorID}`, "DELETE");
  await policy(eu, "later");
  for (const machine of [us, ap]) machine.start();
  for (const machine of [us, ap]) {
    await answers(machine, "/v1/acl/policy/later", 200);
    await answers(machine, "/v1/jobs", 403, revokedThere);
  }
  for (const machine of [eu, ap])
    for (const token of [blocked, revokedHere]) await answers(machine, "/v1/jobs", 403, token);
  expect([await status(us, "/v1/jobs", revokedHere), await status(eu, "/v1/acl/policy/unseen")]).toEqual([403, 404]);
  expect(await us.run("cluster region list")).toContain("policy unseen");
  await expect(us.run("cluster health")).rejects.toThrow("differ from those of region eu");
  await until(async () => (await replication(us)).Kept.join() === "policy unseen", "one kept object");
  await us.run("cluster region accept -yes");
  await answers(us, "/v1/acl/policy/unseen", 404);
});

test("a removed region gets nothing more from any region, and can join again", async () => {
  await expect(ap.run("cluster region remove -force eu")).rejects.toThrow("is the authoritative one");
  await expect(ap.run("cluster region remove us")).rejects.toThrow("still responds");
  await ap.run("cluster region remove -force us");
  for (const machine of [eu, ap]) await until(async () => (await machine.json("/v1/regions")).join() === "ap,eu");
  const secret = await globalToken(eu, "secret");
  await answers(ap, "/v1/jobs", 200, secret);
  await until(async () => (await replication(us)).Error !== "", "the removed region's error");
  expect(await status(us, "/v1/jobs", secret)).toBe(403);
  await federate(us, eu);
  expect(await status(us, "/v1/jobs", secret)).toBe(200);
  await answers(ap, "/v1/nodes?region=us", 200);
});

test("a region that has gone on alone follows the deletions of tokens when it joins again", async () => {
  const [earlier, later] = [await globalToken(eu, "earlier"), await globalToken(eu, "later")];
  await answers(ap, "/v1/jobs", 200, later);
  await eu.run("cluster region remove -force ap");
  await until(async () => (await us.json("/v1/regions")).join() === "eu,us");
  for (const words of ["promote -force", "remove -force eu", "remove -force us"])
    await ap.run(`cluster region ${words}`);
  await eu.run(`acl token delete ${earlier.AccessorID}`);
  const own = await globalToken(ap, "own");
  await policy(eu, "meanwhile");
  const { AccessorID } = await ap.json("/v1/acl/token", "PUT", { Type: "client", Policies: ["meanwhile"] });
  await expect(federate(ap, eu)).rejects.toThrow("of region ap names the policy meanwhile");
  await ap.json(`/v1/acl/token/${AccessorID}`, "DELETE");
  await federate(ap, eu);
  await answers(ap, "/v1/jobs", 200, await globalToken(eu, "new"));
  expect(await ap.json(`/v1/acl/token/${later.AccessorID}`)).toMatchObject({ Global: true });
  await eu.run(`acl token delete ${later.AccessorID}`);
  for (const token of [earlier, later]) await answers(ap, "/v1/jobs", 403, token);
  expect([await status(ap, "/v1/jobs", own), await status(eu, "/v1/jobs", own)]).toEqual([200, 403]);
});
