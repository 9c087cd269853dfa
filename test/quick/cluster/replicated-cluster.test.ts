// The product's main job with real processes: three servers, a node, and a second region. Each test builds on the last.
import { readFileSync } from "node:fs";

import { afterAll, beforeAll, expect, test } from "@jest/globals";

import { type Answer, Processes } from "../../support/processes/processes.js";
import { statusError, until } from "../../support/until.js";

const SERVERS = ["one", "two", "three"];
const hello = readFileSync(new URL("../../../cluster/jobs/hello.json", import.meta.url), "utf8");

let cluster: Processes;

beforeAll(async () => {
  // A server that is down for long on a busy machine must keep its vote.
  const config = { autopilot: { cleanup_dead_servers: false } };
  cluster = await Processes.layOut(
    [
      ...SERVERS.map((name) => ({ name, region: "global", role: "server" as const, config })),
      { name: "eu", region: "eu", role: "server" },
      { name: "node", region: "global", role: "client" },
    ],
    { client: { network_interface: "lo" } },
  );
  cluster.startAll();
  await cluster.waitForNodes("one", 1);
});
afterAll(() => cluster.dispose());

/** Retries while a region has no leader, which can happen at any time on a busy machine. */
function succeed(server: string, path: string, options?: { method: string; body: unknown }): Promise<Answer> {
  return until(async () => {
    const answer = await cluster.request(server, path, options);
    if (answer.status !== 200) throw statusError(path, answer.status, answer.text);
    return answer;
  }, `${path} at ${server}`);
}

const readJobID = ({ text }: Answer) => (JSON.parse(text) as { ID: string }).ID;

function waitForRunning(server: string): Promise<string> {
  return until(async () => {
    const allocations = await cluster.json<{ ID: string; ClientStatus: string }[]>(server, "/v1/job/hello/allocations");
    return allocations.find(({ ClientStatus }) => ClientStatus === "running")?.ID;
  }, "a running allocation");
}

async function findFollower(): Promise<string> {
  const leader = await cluster.waitForLeader("global");
  return SERVERS.find((name) => name !== leader) as string;
}

let allocation: string;

test("a job that is sent to a follower is placed and runs", async () => {
  await succeed(await findFollower(), "/v1/jobs", { method: "PUT", body: hello });
  allocation = await waitForRunning("one");
  const logs = `/v1/client/fs/logs/${allocation}?task=greet&type=stdout&plain=true`;
  await until(async () => (await succeed("two", logs)).text.includes(`hello from ${allocation} on node`), "its output");
});

test.each(["", "?consistent"])("every server gives the leader's state for /v1/job/hello%s", async (query) => {
  for (const server of SERVERS) {
    const answer = await succeed(server, `/v1/job/hello${query}`);
    expect(readJobID(answer)).toBe("hello");
    expect(answer.headers.get("X-Nomad-KnownLeader")).toBe("true");
    expect(answer.headers.get("X-Nomad-LastContact")).toBe("0");
    expect(Number(answer.headers.get("X-Nomad-Index"))).toBeGreaterThan(1);
  }
});

test("a follower serves ?stale itself, and says when it last heard from the leader", async () => {
  const answer = await until(async () => {
    const stale = await succeed(await findFollower(), "/v1/job/hello?stale");
    const { headers } = stale;
    return headers.get("X-Nomad-KnownLeader") === "true" && Number(headers.get("X-Nomad-LastContact")) > 0 && stale;
  }, "a stale read with a known leader");
  expect(readJobID(answer)).toBe("hello");
});

test("?region is forwarded, and each region has its own state", async () => {
  expect(readJobID(await succeed("eu", "/v1/job/hello?region=global"))).toBe("hello");
  expect((await succeed("one", "/v1/jobs?region=eu")).text).toBe("[]");
  expect(await cluster.json("eu", "/v1/regions")).toEqual(["eu", "global"]);
});

test("after kill -9 of the leader, another server leads and takes writes", async () => {
  const killed = await cluster.waitForLeader("global");
  await cluster.kill(killed, "SIGKILL");
  const leader = await cluster.waitForLeader("global");
  expect(leader).not.toBe(killed);
  await succeed(leader, "/v1/var/failover", { method: "PUT", body: { Items: { written: "after the kill" } } });
  expect(await waitForRunning(leader)).toBe(allocation);
});

test("without a majority ?stale is still served, and says that no leader is known", async () => {
  const leader = await cluster.waitForLeader("global");
  const last = SERVERS.find((name) => name !== leader && cluster.isRunning(name)) as string;
  await cluster.kill(leader, "SIGKILL");
  const answer = await until(async () => {
    const stale = await succeed(last, "/v1/job/hello?stale");
    return stale.headers.get("X-Nomad-KnownLeader") === "false" && stale;
  }, "a stale read without a leader");
  expect(readJobID(answer)).toBe("hello");
});

test("after kill -9 of all servers, they restart from LevelDB with every write", async () => {
  for (const name of SERVERS) await cluster.kill(name, "SIGKILL");
  for (const name of SERVERS) cluster.start(name);
  for (const name of SERVERS) {
    const { text } = await succeed(name, "/v1/var/failover?consistent");
    expect(JSON.parse(text)).toMatchObject({ Items: { written: "after the kill" } });
  }
  expect(await waitForRunning("one")).toBe(allocation);
});
