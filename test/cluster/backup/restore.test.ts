import { existsSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { expect, test } from "@jest/globals";

import { freePorts } from "../../support/ports.js";
import { until } from "../../support/until.js";
import { cluster, destroy, layOut, server, terminal } from "../../support/processes/restored-cluster.js";

const SNAPSHOT = "/v1/operator/snapshot";

async function gauge(name: string): Promise<number> {
  const { Gauges } = await cluster.json<{ Gauges: { Name: string; Value: number }[] }>("s1", "/v1/metrics");
  return Gauges.find(({ Name }) => Name === name)?.Value ?? NaN;
}

test("a node with tasks joins another cluster only when it is adopted, and an idle one at once", async () => {
  await layOut([server("s1"), { name: "n1", region: "global", role: "client" }]);
  cluster.startAll();
  const task = { Name: "t", Driver: "raw_exec", Config: { command: "/bin/sleep", args: ["600"] } };
  const body = { Job: { ID: "web", Type: "system", TaskGroups: [{ Name: "g", Tasks: [task] }] } };
  await until(() => cluster.json("s1", "/v1/jobs", { method: "PUT", body }));
  const { ID } = await until(async () => {
    const all = await cluster.json<{ ID: string; ClientStatus: string }[]>("s1", "/v1/allocations");
    return all.find(({ ClientStatus }) => ClientStatus === "running");
  });
  const directory = join(cluster.agent("n1").dataDir, "alloc", ID);
  const stored = join(cluster.agent("n1").dataDir, "client/cluster-id");
  const oldID = await until(() => readFileSync(stored, "utf8"));
  const requestedAdoption = async () =>
    /node adopt ([\w-]+)/.exec((await cluster.request("n1", "/v1/agent/health")).text);

  await destroy("s1");
  cluster.start("s1");
  expect((await until(requestedAdoption))[1]).toBe(oldID);
  // An agent that was upgraded during the outage has no stored ID, and must not obey either.
  await cluster.kill("n1", "SIGKILL");
  rmSync(stored);
  cluster.start("n1");
  const [, id = ""] = await until(requestedAdoption);
  expect([await cluster.json("s1", "/v1/nodes"), existsSync(directory)]).toEqual([[], true]);

  await terminal.type(`steppe node adopt ${id}`);
  await cluster.waitForNodes("s1", 1);
  await until(() => !existsSync(directory), "the old allocation to be deleted");

  await destroy("s1");
  cluster.start("s1");
  await cluster.waitForNodes("s1", 1);
});

test("a node refuses the calls of a copy of its cluster that was restored from a snapshot", async () => {
  await layOut([server("s1"), { name: "n1", region: "global", role: "client" }]);
  cluster.startAll();
  await cluster.waitForNodes("s1", 1);
  const [{ ID }] = await cluster.json<{ ID: string }[]>("s1", "/v1/nodes");
  const { file, config, dataDir } = cluster.agent("n1");
  await until(() => readFileSync(join(dataDir, "client/raft-cluster-id"), "utf8"));
  const unused = `127.0.0.1:${await freePorts()}`;
  const getStatistics = () => cluster.request("s1", `/v1/client/stats?node_id=${ID}`);
  const setServers = () =>
    cluster.request("s1", `/v1/agent/servers?node_id=${ID}&address=${unused}`, { method: "PUT" });
  expect((await getStatistics()).status).toBe(200);
  const snapshot = await (await fetch(`http://${cluster.agent("s1").http}${SNAPSHOT}`)).arrayBuffer();

  // The node must not reach the copy, which gets the address of the original.
  await cluster.kill("n1", "SIGKILL");
  writeFileSync(file, JSON.stringify({ ...config, client: { ...config.client, servers: [unused] } }));
  await destroy("s1");
  cluster.start("s1");
  await cluster.waitForLeader("global");
  await until(
    async () => (await fetch(`http://${cluster.agent("s1").http}${SNAPSHOT}`, { method: "PUT", body: snapshot })).ok,
  );
  cluster.start("n1");
  for (const call of [getStatistics, setServers])
    await until(async () => {
      const { status, text } = await call();
      expect(status).not.toBe(200);
      return status === 421 && text.includes("belongs to another cluster");
    });

  await cluster.kill("n1", "SIGKILL");
  writeFileSync(file, JSON.stringify(config));
  cluster.start("n1");
  await until(async () => (await getStatistics()).status === 200);
});

test("a state of 40% of the heap is restored, and one above the limit is refused", async () => {
  const HEAP_MIB = 224;
  await layOut([server("s1")]);
  const start = async (): Promise<void> => {
    cluster.start("s1", { flags: [`--max-old-space-size=${HEAP_MIB}`] });
    await cluster.waitForLeader("global");
  };
  await start();
  const { http, consul } = cluster.agent("s1");
  const valueOf = (number: number): Buffer => Buffer.alloc(500_000, `${number}`);
  let keys = 0;
  const fillTo = async (bytes: number): Promise<void> => {
    while ((await gauge("steppe.state.size_bytes")) < bytes) {
      const response = await fetch(`http://${consul}/v1/kv/${keys}`, { method: "PUT", body: valueOf(keys++) });
      expect(await response.text()).toContain("true");
    }
  };
  const saveAndRestore = async (): Promise<[number, string]> => {
    const body = await (await fetch(`http://${http}${SNAPSHOT}`)).arrayBuffer();
    const response = await fetch(`http://${http}${SNAPSHOT}`, { method: "PUT", body });
    return [response.status, await response.text()];
  };

  await fillTo(0.4 * HEAP_MIB * 2 ** 20);
  expect(await saveAndRestore()).toEqual([200, ""]);
  // The restart replays the restore from the log.
  await cluster.kill("s1", "SIGKILL");
  await start();
  const read = await fetch(`http://${consul}/v1/kv/7?raw`);
  expect(Buffer.from(await read.arrayBuffer()).equals(valueOf(7))).toBe(true);

  await fillTo((await gauge("steppe.state.limit_bytes")) + 2 ** 20);
  const lastIndex = await gauge("nomad.raft.lastIndex");
  expect(await saveAndRestore()).toEqual([507, expect.stringContaining("Give the servers more memory")]);
  // The leader writes a few entries of its own after a start. The snapshot would be more than a hundred.
  expect(await gauge("nomad.raft.lastIndex")).toBeLessThan(lastIndex + 20);

  // A server measures its state soon after its start, and then rarely.
  await cluster.kill("s1", "SIGKILL");
  await start();
  await until(async () => (await cluster.request("s1", "/v1/problems")).text.includes("s1 needs more memory"));
});

test("a restore whose leader dies behind a follower says what to do", async () => {
  const names = ["s1", "s2", "s3"];
  await layOut(names.map(server));
  cluster.startAll();
  const leader = await cluster.waitForLeader("global");
  const address = `-address http://${cluster.agent(names.find((name) => name !== leader)!).http}`;
  await terminal.type(`steppe operator snapshot save ${address} state.snap`);
  // The upload stays incomplete until the leader has opened its file, and has been killed.
  const pid = cluster.pid(leader);
  const upload = `head -c -20 state.snap; until ls -l /proc/${pid}/fd | grep -q archives; do sleep 0.1; done; kill -9 ${pid}`;
  const printed = await terminal.type(`{ ${upload}; } | steppe operator snapshot restore ${address} - 2>&1 || true`);
  expect(printed).toMatch(/lost during the restore.*Restore again/);
});
