import { copyFileSync, existsSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";

import { afterEach, expect, test } from "@jest/globals";

import { Terminal } from "../../support/manual/terminal.js";
import { unlessMissing } from "../../support/prerequisite.js";
import { until } from "../../support/until.js";
import { type AgentPlan, Processes } from "../../support/processes/processes.js";
import { buildReleased, withoutReleased } from "../../support/processes/released.js";

const server = (name: string): AgentPlan => ({ name, region: "global", role: "server" });
const SNAPSHOT = "/v1/operator/snapshot";

let cluster: Processes;
let terminal: Terminal;

async function layOut(plan: readonly AgentPlan[]): Promise<void> {
  cluster = await Processes.layOut(plan, { server: { min_heartbeat_ttl: "2s", heartbeat_grace: "2m" } });
  terminal = new Terminal({ directory: cluster.directory, env: { NOMAD_ADDR: `http://${cluster.agent("s1").http}` } });
}

async function destroy(...names: string[]): Promise<void> {
  for (const name of names) {
    await cluster.kill(name, "SIGKILL");
    rmSync(cluster.agent(name).dataDir, { recursive: true });
  }
}

async function gauge(name: string): Promise<number> {
  const { Gauges } = await cluster.json<{ Gauges: { Name: string; Value: number }[] }>("s1", "/v1/metrics");
  return Gauges.find(({ Name }) => Name === name)?.Value ?? NaN;
}

afterEach(async () => {
  await terminal[Symbol.asyncDispose]();
  await cluster.dispose();
});

unlessMissing(withoutReleased).test("a snapshot and a server.key of 06cd51e restore into three servers", async () => {
  const names = ["s1", "s2", "s3"];
  await layOut(names.map(server));
  const program = await buildReleased("06cd51e", join(cluster.directory, "released"));
  for (const name of names) cluster.start(name, { program });
  await until(() => cluster.json("s1", "/v1/var/a", { method: "PUT", body: { Items: { v: "secret" } } }));
  const isReadableOnAll = async (): Promise<void> => {
    for (const name of names)
      expect(await until(() => cluster.json(name, "/v1/var/a?stale"))).toMatchObject({ Items: { v: "secret" } });
  };
  await isReadableOnAll();
  await terminal.type("steppe operator snapshot save old.snap; cp s1/keystore/server.key old.key");

  await destroy(...names);
  cluster.startAll();
  const leader = await cluster.waitForLeader("global");
  const follower = names.find((name) => name !== leader) ?? "";
  const restore = `steppe operator snapshot restore -address http://${cluster.agent(follower).http}`;
  expect(await terminal.type(`${restore} old.snap`)).toContain("cannot open 1 root keys, with 1 variables");
  // The way that the release's manual describes, on a server that does not lead.
  copyFileSync(join(cluster.directory, "old.key"), join(cluster.agent(follower).dataDir, "keystore/old.key"));
  await cluster.kill(follower, "SIGTERM");
  cluster.start(follower);
  await isReadableOnAll();

  await destroy(...names);
  cluster.startAll();
  await cluster.waitForLeader("global");
  expect(await terminal.type(`${restore} -key old.key old.snap`)).toBe("Snapshot Restored\n");
  await isReadableOnAll();
});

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
});
