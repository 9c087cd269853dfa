import { afterEach, expect, test } from "@jest/globals";
import { QuorumAlert } from "@steppe/leader";
import { ALERTS_KEY } from "@steppe/structs";

import { URL_SECRET } from "../../../../test/support/problems/receiver.js";
import { quorumProblem } from "../../src/problems/problem-list.js";
import { ProblemCluster, serviceJob } from "./problem-cluster.js";

const FAILS = "The leader's loop drainer fails";
let site: ProblemCluster;

async function start(options = {}): Promise<ProblemCluster> {
  site = await ProblemCluster.start(options);
  await site.setUpAlerts();
  return site;
}

afterEach(() => site.stop());

test("a problem is sent once after two minutes, without its detail, and again at its end", async () => {
  const { receiver, cluster } = await start();
  expect(receiver.messages[0].body).toContain("This is a test");
  site.loopErrors = { drainer: "password=hunter2" };
  await site.pass(115);
  expect(await site.problems()).toMatchObject([{ ID: "loop/drainer", Detail: "password=hunter2" }]);
  expect(receiver.alerts).toEqual([]);
  await site.pass(300);
  expect(receiver.alerts).toEqual([`WARNING: ${FAILS}`]);
  expect(JSON.stringify([receiver.messages, [...cluster.server.state.scan("problems")]])).not.toContain("hunter2");
  // A pause of less than a minute is no end.
  site.loopErrors = {};
  await site.pass(45);
  site.loopErrors = { drainer: "again" };
  await site.pass(10);
  site.loopErrors = {};
  await site.pass(55);
  expect(receiver.alerts).toHaveLength(1);
  await site.pass(15);
  expect(receiver.alerts).toEqual([`WARNING: ${FAILS}`, `ENDED: ${FAILS}`]);
  expect(cluster.server.state.count("problems")).toBe(0);
  expect(receiver.beats).toHaveLength(1 + 9);
});

test("a problem that lasts is sent again every day, also by another leader", async () => {
  const { receiver, cluster } = await start();
  const sent = (): string[] => receiver.alerts.filter((line) => line.endsWith(FAILS));
  const skipHours = async (hours: number): Promise<void> => {
    cluster.loops.stop();
    cluster.clock.advance(hours * 3_600_000);
    site.elect();
    await site.pass(60);
  };
  site.loopErrors = { drainer: "no" };
  await site.pass(130);
  for (const [hours, count] of [
    [23, 1],
    [1, 2],
    [23, 2],
    [1, 3],
  ]) {
    await skipHours(hours);
    expect(sent()).toHaveLength(count);
  }
  site.loopErrors = {};
  await site.pass(90);
  await skipHours(25);
  expect(sent()).toEqual(["WARNING", "STILL WARNING", "STILL WARNING", "ENDED"].map((label) => `${label}: ${FAILS}`));
});

test("a shorter problem is never sent, and leaves no record", async () => {
  const { receiver, cluster } = await start();
  site.loopErrors = { drainer: "no" };
  await site.pass(100);
  site.loopErrors = {};
  await site.pass(100);
  expect([receiver.alerts, cluster.server.state.count("problems")]).toEqual([[], 0]);
});

test("a problem is sent again when it worsens, and when it improves for more than a moment", async () => {
  const { receiver, cluster } = await start();
  const expiring = async (days: number, seconds = 140): Promise<void> => {
    for (let step = 0; step < seconds / 10; step++) {
      const TimeMs = cluster.clock.nowMs();
      const [{ ID }] = cluster.server.state.scan("nodes");
      site.monitor.noteReport(ID, { TimeMs, CertificateExpiryMs: TimeMs + days * 86_400_000 });
      await site.pass(10);
    }
  };
  const alerts = () => receiver.alerts.map((line) => line.split(" expires")[0]);
  for (const [days, seconds] of [[20], [2], [20, 50], [2]]) await expiring(days, seconds);
  expect(alerts()).toEqual(["WARNING: The certificate of node-a", "NOW CRITICAL: The certificate of node-a"]);
  for (const [days, seconds] of [[20], [2, 100], [20]]) await expiring(days, seconds);
  expect(alerts().slice(2)).toEqual(["NOW WARNING: The certificate of node-a"]);
  await expiring(2);
  expect(alerts().slice(3)).toEqual(["NOW CRITICAL: The certificate of node-a"]);
  // A new leader has no report of the node yet, which proves nothing.
  site.elect();
  await site.pass(200);
  expect(receiver.alerts).toHaveLength(4);
});

test("a machine that reports again must be well for a minute before its problem ends", async () => {
  const { receiver, cluster } = await start();
  const [{ ID }] = cluster.server.state.scan("nodes");
  site.monitor.noteReport(ID, { TimeMs: cluster.clock.nowMs(), CertificateExpiryMs: cluster.clock.nowMs() + 1e9 });
  await site.pass(130);
  site.elect();
  await site.pass(200);
  // A server's first report after its start has no measurements yet.
  site.monitor.noteReport(ID, { TimeMs: cluster.clock.nowMs() });
  await site.pass(50);
  expect(receiver.alerts).toHaveLength(1);
  await site.pass(20);
  expect(receiver.alerts.slice(1)).toEqual([expect.stringMatching(/^ENDED: The certificate/)]);
});

test("elections keep a problem's start, and neither lose nor repeat its alerts", async () => {
  const { receiver, cluster } = await start();
  await cluster.register(serviceJob("huge", { MemoryMB: 1e6 }));
  const [{ SinceMs }] = await site.problems();
  for (let election = 0; election < 5; election++) {
    await site.pass(35);
    site.elect();
  }
  expect(await site.problems()).toMatchObject([{ SinceMs }]);
  expect(receiver.alerts).toEqual(["CRITICAL: Job huge cannot be placed (0 of 1 healthy)"]);
  await cluster.ok("DELETE", "/v1/job/huge");
  site.elect();
  await site.pass(100);
  expect(receiver.alerts.slice(1)).toEqual(["ENDED: Job huge cannot be placed (0 of 1 healthy)"]);
});

test("what begins and ends while the webhook fails is sent afterwards, and the heartbeat stops meanwhile", async () => {
  const { receiver } = await start();
  receiver.status.webhook = 503;
  site.loopErrors = { drainer: "no" };
  await site.pass(140);
  const beats = receiver.beats.length;
  site.loopErrors = {};
  await site.pass(130);
  expect(await site.summaries()).toEqual([
    "warning: Alerts are not delivered: the webhook has responded with status 503",
  ]);
  expect([receiver.beats.length, site.warnings]).toEqual([
    beats,
    ["alerts: the webhook has responded with status 503"],
  ]);
  site.elect();
  await site.pass(10);
  receiver.status.webhook = 200;
  await site.pass(70);
  expect([receiver.alerts, await site.problems()]).toEqual([[`ENDED: ${FAILS}`], []]);
  expect(receiver.beats.length).toBeGreaterThan(beats);
});

test("a problem that returns is sent anew if the receiver may have got its end", async () => {
  const { receiver } = await start();
  site.loopErrors = { drainer: "no" };
  await site.pass(130);
  // A proxy's timeout does not tell whether the message has arrived.
  receiver.status.webhook = 504;
  site.loopErrors = {};
  await site.pass(80);
  site.loopErrors = { drainer: "again" };
  await site.pass(10);
  receiver.status.webhook = 200;
  await site.pass(100);
  expect(receiver.alerts).toHaveLength(1);
  await site.pass(200);
  expect(receiver.alerts).toEqual([`WARNING: ${FAILS}`, `WARNING: ${FAILS}`]);
});

test("a problem that returns just after its end was sent gets its two minutes", async () => {
  const { receiver } = await start();
  site.loopErrors = { drainer: "no" };
  await site.pass(130);
  site.loopErrors = {};
  while (receiver.alerts.length < 2) await site.pass(5);
  site.loopErrors = { drainer: "again" };
  await site.pass(100);
  expect(receiver.alerts).toHaveLength(2);
});

test("a heartbeat that fails is a problem", async () => {
  const { receiver } = await start();
  receiver.status.heartbeat = 404;
  await site.pass(140);
  expect(receiver.alerts).toEqual([
    "WARNING: The heartbeat is not delivered: the heartbeat URL has responded with status 404",
  ]);
});

test("a server without a leader sends that itself, and the end also after its restart", async () => {
  const { receiver, cluster } = await start();
  const { context } = cluster.server;
  let stored: string | undefined;
  const file = { read: () => Promise.resolve(stored), write: (text: string) => Promise.resolve(void (stored = text)) };
  const run = async (seconds: number, hasLeader: boolean): Promise<void> => {
    const alert = new QuorumAlert(context, file);
    for (let passed = 0; passed < seconds; passed += 20) {
      await alert.step(hasLeader ? undefined : quorumProblem(context, 0), new AbortController().signal);
      cluster.clock.advance(20_000);
    }
  };
  cluster.loops.stop();
  await run(110, false);
  expect(receiver.alerts).toEqual([]);
  await run(200, false);
  await run(200, false);
  cluster.clock.advance(86_400_000);
  await run(200, false);
  await run(60, true);
  expect(receiver.alerts.map((line) => line.split(",")[0])).toEqual([
    "CRITICAL: Server golden has no leader",
    "STILL CRITICAL: Server golden has no leader",
    "ENDED: Server golden has no leader",
  ]);
});

test("the URLs are stored encrypted, follow a rotation of the keys, and appear in no response", async () => {
  const { receiver, cluster } = await start();
  const { server } = cluster;
  const before = server.state.get("alerts", ALERTS_KEY)!;
  expect(JSON.stringify(before) + Buffer.from(before.Data, "base64").toString()).not.toContain(URL_SECRET);
  receiver.status.webhook = 302;
  const bodies = [{}, { Webhook: `ftp://x/${URL_SECRET}` }, { Heartbeat: URL_SECRET }, { Format: "mail" }];
  const refusals: string[] = [];
  for (const body of bodies) {
    const { status, text } = await server.ask("PUT", "/v1/alerts", body);
    refusals.push(`${status} ${text}`);
  }
  expect(refusals).toEqual([
    "400 the webhook has responded with status 302. Nothing was changed",
    "400 the webhook must be an http or https URL of at most 2048 characters",
    "400 the heartbeat must be an http or https URL of at most 2048 characters",
    expect.stringMatching(/^400 .*slack/),
  ]);
  expect(server.state.get("alerts", ALERTS_KEY)).toBe(before);
  receiver.status.webhook = 204;
  await server.makeRootKey();
  await site.pass(5);
  expect(server.state.get("alerts", ALERTS_KEY)?.KeyID).toBe(server.context.keyring.active().KeyID);
  expect(await cluster.ok("PUT", "/v1/alerts", { RemoveHeartbeat: true })).toEqual({
    Format: "ntfy",
    HasHeartbeat: false,
  });
  await cluster.ok("DELETE", "/v1/alerts");
  expect((await server.ask("PUT", "/v1/alerts", {})).text).toContain("no webhook is stored");
});

test("with an older server in the region the list works, and nothing is written or sent", async () => {
  site = await ProblemCluster.start({ logVersion: 7 });
  const { cluster, receiver } = site;
  site.loopErrors = { drainer: "no" };
  await site.pass(40);
  expect([await site.summaries(), cluster.server.state.count("problems")]).toEqual([[`warning: ${FAILS}`], 0]);
  const { status } = await cluster.server.ask("PUT", "/v1/alerts", { Webhook: receiver.webhook });
  expect([status, receiver.messages]).toEqual([503, []]);
});

test("a restore neither repeats an alert that is newer than the snapshot, nor loses its end", async () => {
  const { receiver, cluster } = await start();
  const { raw: snapshot } = await cluster.server.get("/v1/operator/snapshot");
  await cluster.register(serviceJob("huge", { MemoryMB: 1e6 }));
  site.loopErrors = { drainer: "no" };
  await site.pass(150);
  expect(receiver.alerts).toHaveLength(2);
  await cluster.ok("PUT", "/v1/operator/snapshot", snapshot);
  site.elect();
  await site.pass(200);
  expect(receiver.alerts.slice(2)).toEqual(["ENDED: Job huge cannot be placed (0 of 1 healthy)"]);
});
