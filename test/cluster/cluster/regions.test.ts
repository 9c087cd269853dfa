import { writeFileSync } from "node:fs";

import { afterEach, expect, test } from "@jest/globals";

import { until } from "../../support/until.js";
import { type AgentPlan, Processes } from "../../support/processes/processes.js";

/** What operators do to servers and regions, with real processes. "Frozen" is SIGSTOP: connections are accepted, and nothing is answered. */
const running: Processes[] = [];
afterEach(() => Promise.all(running.splice(0).map((cluster) => cluster.dispose())));

async function layOut(plan: readonly AgentPlan[], options?: Parameters<typeof Processes.layOut>[1]) {
  const cluster = await Processes.layOut(plan, options);
  running.push(cluster);
  return cluster;
}

const servers = (region: string, ...names: string[]): AgentPlan[] =>
  names.map((name) => ({ name, region, role: "server" }));

interface Member {
  readonly Name: string;
  readonly Status: string;
}

async function members(cluster: Processes, at: string): Promise<Record<string, string>> {
  const { Members } = await cluster.json<{ Members: Member[] }>(at, "/v1/agent/members");
  return Object.fromEntries(Members.map(({ Name, Status }) => [Name, Status]));
}

async function voters(cluster: Processes, at: string): Promise<string> {
  const { Servers } = await cluster.json<{ Servers: { Node: string; Voter: boolean }[] }>(
    at,
    "/v1/operator/raft/configuration",
  );
  return Servers.flatMap(({ Node, Voter }) => (Voter ? [Node] : []))
    .sort()
    .join();
}

/** The agent's process is started again with another configuration: another machine at the same address, or the same one renamed. */
function startAs(cluster: Processes, agent: string, changes: object): void {
  const { file, config } = cluster.agent(agent);
  writeFileSync(file, JSON.stringify({ ...config, ...changes }));
  cluster.start(agent);
}

const write = (cluster: Processes, at: string, value: string) =>
  cluster.json(at, "/v1/var/who", { method: "PUT", body: { Path: "who", Items: { value } } });
const read = async (cluster: Processes, at: string): Promise<string | undefined> =>
  (await cluster.json<{ Items: { value?: string } }>(at, "/v1/var/who")).Items.value;

test("two clusters whose region has the same name stay two, over restarts too, and joining them says what to do", async () => {
  const clusters = [await layOut(servers("global", "s1")), await layOut(servers("global", "s1"))] as const;
  const [a, b] = clusters;
  for (const [nth, cluster] of clusters.entries()) {
    cluster.startAll();
    await cluster.waitForLeader("global");
    await until(() => write(cluster, "s1", `of cluster ${nth}`), "a variable");
  }
  const join = `/v1/agent/join?address=${encodeURIComponent(b.agent("s1").serf)}`;
  const answer = await a.request("s1", join, { method: "PUT" });
  expect(answer.text).toContain(
    "another cluster of region global: to add that server here, stop it, move its data_dir",
  );
  for (const cluster of [a, b, a]) {
    await cluster.kill("s1", "SIGTERM");
    cluster.start("s1");
    await cluster.waitForLeader("global");
  }
  for (const [nth, cluster] of clusters.entries()) {
    expect(await until(() => read(cluster, "s1"), "the variable")).toBe(`of cluster ${nth}`);
    expect(await members(cluster, "s1")).toEqual({ "s1.global": "alive" });
  }
});

test("a server that is replaced at its address takes the vote with it, and the next loss stops nothing", async () => {
  const cluster = await layOut([...servers("eu", "eu-1", "eu-2", "eu-3"), ...servers("us", "us-1")]);
  cluster.startAll();
  await cluster.waitForLeader("eu");
  await until(async () => Object.keys(await members(cluster, "eu-1")).length === 4, "all to know each other");
  await cluster.kill("eu-3", "SIGKILL");
  startAs(cluster, "eu-3", { name: "eu-3b", data_dir: `${cluster.agent("eu-3").dataDir}b` });
  await until(async () => (await voters(cluster, "eu-1")) === "eu-1.eu,eu-2.eu,eu-3b.eu", "the new server's vote");
  await until(async () => (await members(cluster, "us-1"))["eu-3.eu"] === "left", "the old one to have left");
  // A region with another name: the old one leaves by itself.
  await cluster.kill("us-1", "SIGTERM");
  startAs(cluster, "us-1", { region: "west" });
  await until(async () => {
    const regions = await cluster.json<string[]>("eu-1", "/v1/regions");
    return regions.join() === "eu,west";
  }, "region us to be gone");
  await cluster.kill("eu-2", "SIGKILL");
  await until(() => write(cluster, "eu-1", "still here"), "a write after another loss");
});

test("no request waits for a frozen region or server, and each says in the end what happened", async () => {
  const cluster = await layOut([...servers("eu", "eu-1"), ...servers("us", "us-1", "us-2", "us-3")]);
  cluster.startAll();
  for (const region of ["eu", "us"]) await cluster.waitForLeader(region);
  await until(async () => Object.keys(await members(cluster, "eu-1")).length === 4, "all to know each other");
  const leader = await cluster.waitForLeader("us");
  const follower = ["us-1", "us-2", "us-3"].find((name) => name !== leader) as string;
  const LIMIT_MS = 30_000;
  const readJobs = () => cluster.request("eu-1", "/v1/jobs?region=us", { timeoutMs: LIMIT_MS });
  // Connections that are kept are used again.
  await Promise.all(Array.from({ length: 12 }, readJobs));
  cluster.signal(follower, "SIGSTOP");
  const reads = await Promise.all(Array.from({ length: 12 }, readJobs));
  expect(reads.map(({ status }) => status)).toEqual(reads.map(() => 200));
  for (const name of ["us-1", "us-2", "us-3"]) cluster.signal(name, "SIGSTOP");
  const writeThere = () =>
    cluster.request("eu-1", "/v1/var/who?region=us", {
      ...{ method: "PUT", timeoutMs: LIMIT_MS, body: { Path: "who", Items: { value: "x" } } },
    });
  const [first, stopped] = await Promise.all([writeThere(), readJobs()]);
  expect([first.status, first.text]).toEqual([500, expect.stringContaining("may or may not have been done")]);
  expect([stopped.status, stopped.text]).toEqual([502, expect.stringContaining("No server of region us answers")]);
  // By now it is known that nobody answers: nothing is sent that could be done later.
  const late = await writeThere();
  expect([late.status, late.text]).toEqual([502, expect.stringContaining("No server of region us answers")]);
  for (const name of ["us-1", "us-2", "us-3"]) cluster.signal(name, "SIGCONT");
  await until(async () => (await readJobs()).status === 200, "region us to be back");
});

test("a region whose servers were paused goes on with the tasks that it has", async () => {
  const heartbeats = { min_heartbeat_ttl: "1s", heartbeat_grace: "1s" };
  const plan: AgentPlan[] = [...servers("us", "us-1"), { name: "node", region: "us", role: "client" }];
  const cluster = await layOut(plan);
  const { config, file } = cluster.agent("us-1");
  const { server } = config as { server: object };
  writeFileSync(file, JSON.stringify({ ...config, server: { ...server, ...heartbeats } }));
  cluster.startAll();
  await cluster.waitForNodes("us-1", 1);
  const Tasks = [{ Name: "t", Driver: "mock_driver", Config: { run_for: "1h" } }];
  const Job = { ID: "steady", Datacenters: ["*"], TaskGroups: [{ Name: "g", Count: 2, Tasks }] };
  await cluster.json("us-1", "/v1/jobs", { method: "PUT", body: { Job } });
  const allocations = async () =>
    (await cluster.json<{ ID: string; ClientStatus: string }[]>("us-1", "/v1/job/steady/allocations"))
      .map(({ ID, ClientStatus }) => `${ID} ${ClientStatus}`)
      .sort();
  await until(async () => (await allocations()).filter((text) => text.endsWith("running")).length === 2, "two tasks");
  const before = await allocations();
  cluster.signal("us-1", "SIGSTOP");
  // What is tested is a pause, longer than all deadlines.
  await new Promise((resolve) => setTimeout(resolve, 9000));
  cluster.signal("us-1", "SIGCONT");
  await until(() => cluster.log("us-1").includes("stood still"), "the server to notice");
  await cluster.waitForNodes("us-1", 1);
  expect(await allocations()).toEqual(before);
  expect(cluster.log("us-1")).not.toContain("missed its heartbeat");
});

test("a deleted token ends everywhere, whichever server of its region is frozen", async () => {
  const SECRET = "3f2a1b4c-0d5e-4f6a-8b7c-9d0e1f2a3b4c";
  const cluster = await layOut([...servers("eu", "eu-1", "eu-2", "eu-3"), ...servers("us", "us-1")], {
    config: { acl: { enabled: true, replication_token: SECRET } },
    server: { authoritative_region: "eu" },
  });
  cluster.startAll();
  const ask = async (at: string, method: string, path: string, token: string, body?: object) => {
    const response = await fetch(`http://${cluster.agent(at).http}${path}`, {
      ...{ method, headers: { "X-Nomad-Token": token }, signal: AbortSignal.timeout(60_000) },
      ...(body && { body: JSON.stringify(body) }),
    });
    return { status: response.status, text: await response.text() };
  };
  await until(async () => {
    const { status, text } = await ask("eu-1", "PUT", "/v1/acl/bootstrap", "", { BootstrapSecret: SECRET });
    return status === 200 || text.includes("already done");
  }, "the first token");
  const leader = await until(async () => {
    const { status, text } = await ask("eu-1", "GET", "/v1/status/leader", SECRET);
    return status === 200 && cluster.agents.find(({ rpc }) => rpc === JSON.parse(text))?.name;
  }, "the leader of eu");
  for (const frozen of ["eu-1", "eu-2", "eu-3"].filter((name) => name !== leader)) {
    const made = await until(async () => {
      const body = { Name: "leaver", Type: "management", Global: true };
      const { status, text } = await ask(leader, "PUT", "/v1/acl/token", SECRET, body);
      return status === 200 && (JSON.parse(text) as { SecretID: string; AccessorID: string });
    }, "a token");
    const inOther = async () => (await ask("us-1", "GET", "/v1/nodes", made.SecretID)).status;
    await until(async () => (await inOther()) === 200, "the token in the other region");
    cluster.signal(frozen, "SIGSTOP");
    await until(
      async () => (await ask(leader, "DELETE", `/v1/acl/token/${made.AccessorID}`, SECRET)).status === 200,
      "the token to be deleted",
    );
    await until(async () => (await inOther()) === 403, `the token to end in us while ${frozen} is frozen`, 60_000);
    cluster.signal(frozen, "SIGCONT");
  }
});
