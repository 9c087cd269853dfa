// Real servers: the list from a follower and without a leader, the metric, snapshots, and alerts across an election.
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { gunzipSync } from "node:zlib";

import { afterAll, beforeAll, expect, test } from "@jest/globals";
import type { ProblemList } from "@steppe/structs";
import { type Cluster, type ClusterAgent, createCluster } from "@steppe/testing";

import { Receiver, URL_SECRET } from "../../support/problems/receiver.js";
import { notYet, until } from "../../support/until.js";

let cluster: Cluster;
let receiver: Receiver;
let directory: string;

beforeAll(async () => {
  directory = join(mkdtempSync(join(tmpdir(), "steppe-problems-")), "backups");
  // A file is in the way of the snapshots.
  writeFileSync(directory, "");
  const configuration = { server: { snapshots: { interval: "1h", directory } } };
  [cluster, receiver] = await Promise.all([createCluster({ servers: 3, nodes: 0, configuration }), Receiver.start()]);
});

afterAll(() => Promise.all([cluster?.stop(), receiver?.stop()]));

const listed = async ({ api }: ClusterAgent): Promise<string> =>
  (await api.get<ProblemList>("/v1/problems")).data.Problems.map(({ ID }) => ID).join(" ");

/** Lets the agents' time pass until the condition holds. */
const advanceUntil = (check: () => boolean | Promise<boolean>, seen: () => unknown) =>
  until(async () => {
    await cluster.clock.advance(5000);
    return (await check()) || notYet(JSON.stringify(await seen()));
  });

const untilListed = (agent: ClusterAgent, ids: string) =>
  advanceUntil(
    async () => (await listed(agent)) === ids,
    () => listed(agent),
  );

const untilSent = (start: string) =>
  advanceUntil(
    () => receiver.alerts.some((line) => line.startsWith(start)),
    () => receiver.alerts,
  );

async function metric({ address }: ClusterAgent, kind: string): Promise<number> {
  const lines = (await (await fetch(`${address}/v1/metrics?format=prometheus`)).text()).split("\n");
  const series = lines.filter((line) => line.startsWith("steppe_problems{") && line.includes(`kind="${kind}"`));
  return series.length === 0 ? NaN : series.reduce((sum, line) => sum + Number(line.split(" ").at(-1)), 0);
}

test("every server shows the leader's list, with what each server reports of its snapshots", async () => {
  const all = "snapshot snapshot/server-1 snapshot/server-2 snapshot/server-3";
  for (const server of cluster.servers) await untilListed(server, all);
  const leader = await cluster.leader();
  expect([await metric(leader, "snapshot"), await metric(leader, "job")]).toEqual([4, 0]);
  rmSync(directory);
  await untilListed(leader, "snapshot");
});

test("a snapshot does not reveal the URLs", async () => {
  await cluster.api.put("/v1/alerts", { Webhook: receiver.webhook, Heartbeat: receiver.heartbeat, Format: "ntfy" });
  const archive = gunzipSync(await (await fetch(`${cluster.address}/v1/operator/snapshot`)).arrayBuffer());
  expect([archive.includes('"alerts"'), archive.includes(URL_SECRET)]).toEqual([true, false]);
  await untilSent("WARNING: No recovery key opens the snapshots");
});

test("a new leader sends that the old one is dead, and the last server that it has no leader", async () => {
  const first = await cluster.leader();
  await first.stop();
  const second = await cluster.leader();
  // Gossip and Raft use the real clock.
  await until(async () => (await listed(second)).includes(first.name), "the server to be found dead");
  await untilSent(`CRITICAL: Server ${first.name} does not respond`);
  const [last] = cluster.servers.filter((server) => server !== first && server !== second);
  await second.stop();
  const dead = [first, second].map(({ name }) => `server/${name}`).sort();
  await until(async () => (await listed(last)) === `quorum ${dead.join(" ")} snapshot`, "the list without a leader");
  expect(await metric(last, "quorum")).toBe(1);
  await untilSent(`CRITICAL: Server ${last.name} has no leader, and reaches 1 of 3 servers`);
  await Promise.all([first.start(), second.start()]);
  await until(async () => (await listed(last)) === "snapshot", "all servers to be back");
  await untilSent(`ENDED: Server ${last.name} has no leader`);
  await untilSent(`ENDED: Server ${first.name} does not respond`);
  expect(receiver.alerts.filter((line) => line.includes("recovery key"))).toHaveLength(1);
});
