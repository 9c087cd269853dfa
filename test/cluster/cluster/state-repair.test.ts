import { existsSync, rmSync } from "node:fs";
import { join } from "node:path";

import { afterAll, beforeAll, expect, test } from "@jest/globals";
import { seededRandom } from "@steppe/shared";
import { openRowStore } from "@steppe/storage";

import { SEED } from "../../support/search.js";
import { until } from "../../support/until.js";
import { DamagedServer, DAMAGES, SHORT_LOG } from "../../support/processes/damaged-server.js";
import { Processes } from "../../support/processes/processes.js";

// test/soak/cluster/damage-sweep.test.ts damages every file of the data directory.

let server: DamagedServer;

beforeAll(async () => {
  server = await DamagedServer.start();
  await server.waitForCompaction();
});

afterAll(() => server.cluster.dispose());

const serverIDs = async () =>
  (await server.cluster.json("server-1", "/v1/operator/raft/configuration")).Servers.map(({ ID }) => ID);

test("a server with a damaged state and a compacted log copies the state from the leader, and keeps its ID", async () => {
  const before = await serverIDs();
  await server.writeAndStop();
  const { refused, log } = await server.startAfter(() => rmSync(join(server.dataDir, "state", "CURRENT")));
  expect(refused).toBe(false);
  expect(log).toMatch(/rebuilding the state from the leader[^]*serves nothing until[^]*rebuilt the state/);
  expect(await serverIDs()).toEqual(before);
});

test.each([
  ["state/N.log", "cut short", false],
  ["lock/MANIFEST-N", "flipped", false],
  // It holds no entry if the log has just been compacted.
  ["raft/N.log", "cut short", expect.any(Boolean)],
  ["node-id", "missing", true],
])("%s is %s: the server never serves a wrong value", async (kind, damage, refuses) => {
  await server.writeAndStop();
  const { refused } = await server.startAfter(() => DAMAGES[damage](server.files().get(kind)[0], seededRandom(SEED)));
  expect(refused).toEqual(refuses);
});

test("a state that differs shows in health, metrics and the log, and removing it repairs the server", async () => {
  // With a short log, the leader could repair the state with a snapshot before it is compared.
  // The leader compares the state of a restarted server at once, whatever the interval.
  const longLog = { raft_snapshot_threshold: 24_576, raft_trailing_logs: 8192 };
  await server.cluster.dispose();
  server = await DamagedServer.start({ ...longLog, state_comparison_interval: "1h" });
  const { cluster, name, dataDir } = server;
  await server.writeAndStop();
  expect(cluster.log("server-1")).not.toContain("differs");
  // The row has a valid checksum, so only the other servers can tell that it is wrong.
  const rows = await openRowStore(join(dataDir, "state"));
  const { appliedIndex, tableIndexes } = rows.load();
  await rows.write([{ table: "meta", key: "stray", value: '{"Key":"stray"}' }], appliedIndex, tableIndexes);
  await rows.close();
  cluster.start(name);
  const health = (of: string) => cluster.request(of, "/v1/agent/health");
  await until(async () => (await health(name)).text.match(/differs from that of server-.\.global, /), "the alarm");
  await until(async () => (await server.gauge("server-1", "steppe_state_differing_servers")) === 1, "the metric");
  expect([(await health(name)).status, await server.gauge(name, "steppe_state_differing_servers")]).toEqual([500, 2]);
  await until(async () => (await health("server-1")).status === 200, "server-1 to be healthy");
  await until(
    async () => (await cluster.request("server-1", "/v1/operator/autopilot/health")).status === 429,
    "autopilot",
  );
  await until(
    () => /the state differs from that of server-3.global .* in meta/.test(cluster.log("server-1")),
    "the log",
  );

  await cluster.kill(name, "SIGTERM");
  await server.startAfter(() => rmSync(join(dataDir, "state"), { recursive: true }));
  await until(async () => (await server.gauge("server-1", "steppe_state_differing_servers")) === 0, "the alarm to end");
});

test("the only server of a cluster refuses, keeps its files, and names the way out", async () => {
  const cluster = await Processes.layOut([{ name: "only", region: "global", role: "server" }], { server: SHORT_LOG });
  try {
    cluster.start("only");
    await cluster.waitForLeader("global");
    await new DamagedServer(cluster, "only").waitForCompaction();
    await cluster.kill("only", "SIGTERM");
    const { dataDir } = cluster.agent("only");
    rmSync(join(dataDir, "state", "CURRENT"));
    cluster.start("only");
    expect(await cluster.ended("only")).toBe(1);
    await until(() => /is damaged: .*the only server, .*restore a snapshot/.test(cluster.log("only")), "the advice");
    expect(existsSync(join(dataDir, "state.damaged"))).toBe(false);
  } finally {
    await cluster.dispose();
  }
});
