// Reads from `eu` while one server of `us` is of no use, although gossip reaches it.
import { execFile } from "node:child_process";
import { Resolver } from "node:dns/promises";
import { join } from "node:path";
import { promisify } from "node:util";

import { afterAll, afterEach, beforeAll, expect, test } from "@jest/globals";

import { Network } from "../../support/nemesis/network.js";
import { type AgentPlan, Processes, steppe } from "../../support/processes/processes.js";
import { Link } from "../../support/reads/link.js";
import { until } from "../../support/until.js";

const US = ["us-1", "us-2", "us-3"];
const links = new Map([...US, "new"].map((name) => [name, new Link()]));
let network: Network;
let cluster: Processes;
let leader: string;

const others = (name: string): string[] => US.filter((other) => other !== name);
const write = (at: string, value: string) =>
  cluster.json<{ ModifyIndex: number }>(at, "/v1/var/x", { method: "PUT", body: { Items: { value } } });
const times = <T>(count: number, make: () => Promise<T>): Promise<T[]> =>
  Promise.all(Array.from({ length: count }, make));

/** The distinct statuses of 30 reads of each kind. The timeout is far below that of a forwarded request. */
async function statuses(): Promise<number[]> {
  const read = (query: string) =>
    times(30, () => cluster.request("eu-1", `/v1/var/x?region=us${query}`, { timeoutMs: 20_000 }));
  const replies = await Promise.all(["", "&stale", "&consistent", "&index=1"].map(read));
  return [...new Set(replies.flat().map(({ status }) => status))];
}

beforeAll(async () => {
  network = await Network.open([...links.keys()]);
  const plan: AgentPlan[] = [{ name: "eu-1", region: "eu", role: "server" }];
  for (const [name, link] of links) {
    const config = {
      advertise: { rpc: network.addressOf(name), http: await link.listen() },
      server: { enabled: true, bootstrap_expect: 3 },
    };
    plan.push({ name, region: "us", role: "server", config });
  }
  cluster = await Processes.layOut(plan);
  network.connectTo(cluster.agents);
  for (const [name, link] of links) link.target = cluster.agent(name).http;
  await Promise.all(["eu-1", ...US].map(startAndJoin));
  leader = await cluster.waitForLeader("us");
  await until(() => write(leader, "first"));
  await until(async () => String(await statuses()) === "200");
});

async function startAndJoin(name: string): Promise<void> {
  cluster.start(name);
  const path = `/v1/agent/join?address=${cluster.agent(name === "us-1" ? "us-2" : "us-1").serf}`;
  await until(async () => (await cluster.json<{ num_joined: number }>(name, path, { method: "PUT" })).num_joined);
}

afterEach(async () => {
  network.heal();
  for (const link of links.values()) Object.assign(link, { delayMs: 0, drops: false });
  leader = await cluster.waitForLeader("us");
});

afterAll(async () => {
  await cluster.dispose();
  await network.close();
  for (const link of links.values()) link.close();
});

test("on a slow link a read costs one round trip", async () => {
  const roundTripMs = 600;
  for (const link of links.values()) link.delayMs = roundTripMs / 2;
  const trips = [];
  for (let count = 0; count < 7; count++) {
    const startMs = performance.now();
    await cluster.json("eu-1", "/v1/var/x?region=us&counted");
    trips.push(Math.floor((performance.now() - startMs) / roundTripMs));
  }
  const carriers = [...links.values()].flatMap(({ counted }) => counted);
  expect([trips.sort()[3], carriers.length]).toEqual([1, 7]);
  expect(new Set(carriers).size).toBeLessThanOrEqual(US.length);
});

test("reads avoid a follower that is cut off from its own region", async () => {
  const [follower = ""] = others(leader);
  network.partition([follower], others(follower));
  expect(await statuses()).toEqual([200]);
  const stale = await times(30, () => cluster.request("eu-1", "/v1/var/x?region=us&stale"));
  expect(new Set(stale.map(({ headers }) => headers.get("x-nomad-knownleader")))).toEqual(new Set(["true"]));
});

test("the watchers at a leader that is cut off see the next change, or fail if they have asked it directly", async () => {
  const path = `/v1/var/x?region=us&index=${(await write(leader, "second")).ModifyIndex}&wait=10m`;
  const [direct, forwarded] = [cluster.request(leader, path), times(30, () => cluster.request("eu-1", path))];
  await statuses();
  network.partition([leader], others(leader));
  await until(() => write(others(leader)[0] ?? "", "third"));
  for (const { text } of await forwarded) expect(text).toContain("third");
  expect(await direct).toMatchObject({ status: 500, text: "No cluster leader" });
});

test("reads avoid a server whose HTTP port is silent", async () => {
  (links.get(leader) as Link).drops = true;
  expect(await statuses()).toEqual([200]);
});

test("a new server invents nothing, before and while it catches up, and then answers alone", async () => {
  const body = JSON.stringify({ Node: "db", Address: "192.0.2.1", Service: { Service: "db" } });
  await fetch(`http://${cluster.agent(leader).consul}/v1/catalog/register`, { method: "PUT", body });
  for (let count = 0; count < 100; count++) await write(leader, `${count}`.padEnd(50_000));
  await write(leader, "last");
  network.partition(["new"], US);
  await startAndJoin("new");
  await until(async () => (await cluster.request("eu-1", "/v1/agent/members")).text.includes("new.us"));
  expect(await statuses()).toEqual([200]);
  const resolver = new Resolver();
  resolver.setServers([cluster.agent("eu-1").dns]);
  expect((await times(24, () => resolver.resolve4("db.service.us.consul"))).flat()).toHaveLength(24);
  const flags = [`-address=http://${cluster.agent("new").http}`, "-stale", join(cluster.directory, "empty.snap")];
  const saved = promisify(execFile)(process.execPath, [steppe, "operator", "snapshot", "save", ...flags]);
  await expect(saved).rejects.toThrow("sent this server the state yet");

  network.heal();
  const read = () => cluster.request("new", "/v1/var/x?stale");
  await until(async () => {
    const { status, text, headers } = await read();
    // It fails with 503 for the moment in which it has the state, but not the root key.
    if (status !== 500 && status !== 503) expect(text).toContain("last");
    // The leader's responses have 0.
    return Number(headers.get("x-nomad-lastcontact")) > 0;
  });
  network.partition(["new"], US);
  await cluster.kill("new", "SIGTERM");
  cluster.start("new");
  expect((await until(read)).text).toContain("last");
  await cluster.kill("new", "SIGKILL");
});
