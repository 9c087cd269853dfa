import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { afterAll, beforeAll, expect } from "@jest/globals";

import { type AgentPlan, Processes } from "../../support/processes/processes.js";
import { buildReleased, RELEASES_OF_THIS_TIER, withoutReleased } from "../../support/processes/released.js";
import { statusError, until } from "../../support/until.js";
import { unlessMissing } from "../../support/prerequisite.js";

const SERVERS = ["one", "two", "three"] as const;
/** Regions of one server each, whose logs have a request that the released version accepts and is ended or stalled by. */
const POISONED = ["deep", "tree", "count"] as const;
/** More than a call takes as arguments, on a stack of this size; on Node's own it takes 130,000 keys, and a test for longer. */
const KEYS = 40_000;
const SMALL_STACK = ["--stack-size=246"];
const KEYS_PER_TRANSACTION = 128;

/** Half of the stack that Node has, and code that V8 has not optimized: what can fail for want of stack does so at once. */
const NARROW = ["--stack-size=492", "--no-opt"];

let directory: string;
const programs = new Map<string, string>();
beforeAll(async () => {
  if (withoutReleased !== undefined) return;
  directory = mkdtempSync(join(tmpdir(), "steppe-released-"));
  for (const commit of RELEASES_OF_THIS_TIER)
    programs.set(commit, await buildReleased(commit, join(directory, commit)));
});
afterAll(() => {
  if (withoutReleased === undefined) rmSync(directory, { recursive: true, force: true });
});

function upgradeTest(name: string, run: (released: string) => Promise<void>, from = RELEASES_OF_THIS_TIER): void {
  for (const commit of from.filter((one) => RELEASES_OF_THIS_TIER.includes(one)))
    unlessMissing(withoutReleased).test(`from ${commit}: ${name}`, () => run(programs.get(commit) as string));
}

const jobOf = (
  id: string,
  { count = 1, config = { run_for: "1h" } as object, driver = "mock_driver", memoryMB = 10 } = {},
) => ({
  Job: {
    ...{ ID: id, Name: id, Type: "service", Datacenters: ["dc1"] },
    TaskGroups: [
      {
        ...{ Name: "g", Count: count, EphemeralDisk: { SizeMB: 110 } },
        Tasks: [{ Name: "t", Driver: driver, Config: config, Resources: { CPU: 10, MemoryMB: memoryMB } }],
      },
    ],
  },
});

interface Alloc {
  readonly ID: string;
  readonly ClientStatus: string;
  readonly TaskStates: Readonly<Record<string, { readonly StartedAt: string; readonly Restarts: number }>> | null;
}

const runningOf = async (cluster: Processes, server: string, job: string): Promise<string[]> =>
  (await cluster.json<Alloc[]>(server, `/v1/job/${job}/allocations`))
    .filter(({ ClientStatus }) => ClientStatus === "running")
    .map(({ ID, TaskStates }) => `${ID} ${TaskStates?.["t"]?.StartedAt} ${TaskStates?.["t"]?.Restarts}`)
    .sort();

async function send(url: string, method: string, body: unknown): Promise<string> {
  const response = await fetch(url, { method, body: typeof body === "string" ? body : JSON.stringify(body) });
  const text = await response.text();
  if (response.status !== 200) throw statusError(`${method} ${url}`, response.status, text.slice(0, 300));
  return text;
}

/** A write of each kind through this server. */
async function writeThrough(cluster: Processes, server: string, round: string): Promise<void> {
  const { http, consul } = cluster.agent(server);
  const name = `${round}-${server}`;
  await send(`http://${http}/v1/jobs`, "PUT", jobOf(name));
  await send(`http://${http}/v1/jobs`, "PUT", jobOf(name, { count: 2 }));
  await send(`http://${http}/v1/var/${name}`, "PUT", { Items: { k: "v" } });
  await send(`http://${http}/v1/namespace/${name}`, "PUT", { Name: name, Description: "d" });
  await send(`http://${http}/v1/node/pool/${name}`, "PUT", { Name: name });
  await send(`http://${consul}/v1/kv/${name}`, "PUT", "value");
  const operations = [{ KV: { Verb: "set", Key: `${name}/t`, Value: "dg==" } }, { KV: { Verb: "get-tree", Key: "" } }];
  await send(`http://${consul}/v1/txn`, "PUT", operations);
  const Service = { ID: "s", Service: "s", Port: 80 };
  await send(`http://${consul}/v1/catalog/register`, "PUT", { Node: name, Address: "127.0.0.1", Service });
  await send(`http://${consul}/v1/session/create`, "PUT", { Node: name, NodeChecks: [], TTL: "1h" });
  await send(`http://${consul}/v1/config`, "PUT", { Kind: "service-defaults", Name: name, Protocol: "http" });
  const Sources = [{ Name: "web", Action: "deny" }];
  await send(`http://${consul}/v1/config`, "PUT", { Kind: "service-intentions", Name: name, Sources });
  const native = { ID: "n", Service: name, Connect: { Native: true } };
  await send(`http://${consul}/v1/catalog/register`, "PUT", { Node: name, Address: "127.0.0.1", Service: native });
  await send(`http://${consul}/v1/catalog/deregister`, "PUT", { Node: name, ServiceID: "n" });
}

async function requireEqualStates(cluster: Processes): Promise<void> {
  await until(async () => {
    const states = SERVERS.map((name) => cluster.json<{ Index: number; Hash: string }>(name, "/v1/status/state"));
    return new Set((await Promise.all(states)).map(({ Index, Hash }) => `${Index} ${Hash}`)).size === 1;
  }, "equal states on all servers");
}

const mixedBuilds = async (cluster: Processes): Promise<string> =>
  (await cluster.json<{ MixedBuilds?: string }>("one", "/v1/agent/members")).MixedBuilds ?? "";

async function lead(cluster: Processes, name: string): Promise<void> {
  await until(async () => {
    if ((await cluster.waitForLeader("global")) === name) return true;
    const address = cluster.agent(name).rpc;
    await cluster.request("one", `/v1/operator/raft/transfer-leadership?address=${address}`, { method: "PUT" });
    return false;
  }, `${name} to lead`);
}

upgradeTest("servers are upgraded one by one, whichever version leads, and tasks run on", async (released) => {
  const cluster = await Processes.layOut(
    [
      ...SERVERS.map((name) => ({ name, region: "global", role: "server" as const })),
      { name: "node", region: "global", role: "client" },
    ],
    { server: { heartbeat_grace: "5m" } },
  );
  const upgrade = async (name: string): Promise<void> => {
    await cluster.kill(name, "SIGTERM");
    cluster.start(name);
  };
  const meshAnswer = async (path: string): Promise<string> =>
    (await fetch(`http://${cluster.agent("one").consul}/v1/connect/${path}`)).text();
  // The releases before 71f135ec have no mesh.
  const hasMesh = !["b0c3332", "06cd51e"].some((commit) => released === programs.get(commit));
  const rootsWhileMixed = hasMesh ? "BEGIN CERTIFICATE" : "upgrade all servers of the region first";
  const version = JSON.parse(readFileSync(join(released, "../../package.json"), "utf8")).version.replaceAll(".", "\\.");
  try {
    for (const { name } of cluster.agents) cluster.start(name, { program: released });
    await cluster.waitForLeader("global");
    await cluster.waitForNodes("one", 1);
    const sleeps = jobOf("sleeps", { count: 3, driver: "raw_exec", config: { command: "sleep", args: ["86400"] } });
    await send(`http://${cluster.agent("one").http}/v1/jobs`, "PUT", sleeps);
    const before = await until(async () => {
      const running = await runningOf(cluster, "one", "sleeps");
      return running.length === 3 && running;
    }, "three tasks that run");

    for (const [done, server] of SERVERS.entries()) {
      await upgrade(server);
      await cluster.waitForLeader("global");
      for (const leader of SERVERS.slice(Math.max(0, done), done + 2)) {
        await lead(cluster, leader);
        for (const through of SERVERS) await writeThrough(cluster, through, `${done}-${leader}`);
        await requireEqualStates(cluster);
        if (done === 0 && leader === server) expect(await meshAnswer("ca/roots")).toContain(rootsWhileMixed);
      }
    }
    // The intention that an old server has stored is in effect.
    expect(await meshAnswer("intentions/check?source=web&destination=0-two-two")).toContain('"Allowed":false');
    await until(async () => (await meshAnswer("ca/roots")).includes("BEGIN CERTIFICATE"), "the mesh's root");
    await until(
      async () => new RegExp(`: ${version} \\(1 node\\), \\S+ \\(3 servers\\)$`).test(await mixedBuilds(cluster)),
      "one old node",
    );
    await upgrade("node");
    await until(async () => (await mixedBuilds(cluster)) === "", "one build on all agents");
    await until(
      async () => (await runningOf(cluster, "two", "2-three-two")).length === 2,
      "tasks of the last job to run on the upgraded node",
    );
    expect(await runningOf(cluster, "three", "sleeps")).toEqual(before);
    for (const name of SERVERS) expect(cluster.log(name)).not.toMatch(/a bug in Steppe|cannot be applied/);
  } finally {
    await cluster.dispose();
  }
});

upgradeTest("a cluster with ACLs goes on while it is upgraded, with the nodes that it has", async (released) => {
  const config = { acl: { enabled: true } };
  const cluster = await Processes.layOut(
    [
      ...SERVERS.map((name) => ({ name, region: "global", role: "server" as const, config })),
      ...["node", "stranger"].map((name) => ({ name, region: "global", role: "client" as const, config })),
    ],
    // Introductions as they are by default. That an agent takes long to start on a busy machine is no matter here.
    { server: { client_introduction: undefined, heartbeat_grace: "5m" } },
  );
  const management = async (path: string, body: object): Promise<string> =>
    (await cluster.json<{ SecretID: string }>("one", path, { method: "PUT", body })).SecretID;
  let [root, team] = ["", ""];
  /** A member of the team has a job run, through each server. */
  const work = async (round: string): Promise<void> => {
    cluster.token = team;
    for (const server of SERVERS) {
      const { status, text } = await cluster.request(server, "/v1/jobs", {
        ...{ method: "PUT", body: jobOf(`${round}-${server}`) },
      });
      expect([status, text]).toEqual([200, text]);
      await until(
        async () => (await runningOf(cluster, server, `${round}-${server}`)).length === 1,
        `a job of ${round}`,
      );
    }
    cluster.token = root;
    await cluster.waitForNodes("one", 1);
  };
  try {
    for (const name of SERVERS) cluster.start(name, { program: released });
    await cluster.waitForLeader("global");
    cluster.token = root = await management("/v1/acl/bootstrap", {});
    const introduce = () =>
      cluster.json<{ JWT: string }>("one", "/v1/acl/identity/client-introduction-token", { method: "PUT", body: {} });
    // b0c3332 let nodes join without an introduction.
    const env = released === programs.get("b0c3332") ? {} : { NOMAD_CLIENT_INTRO_TOKEN: (await until(introduce)).JWT };
    cluster.start("node", { program: released, env });
    const Rules = 'namespace "default" { policy = "write" }';
    await cluster.request("one", "/v1/acl/policy/team", { method: "PUT", body: { Name: "team", Rules } });
    team = await management("/v1/acl/token", { Name: "team", Type: "client", Policies: ["team"] });
    await cluster.waitForNodes("one", 1);
    const sleeps = jobOf("sleeps", { count: 2, driver: "raw_exec", config: { command: "sleep", args: ["86400"] } });
    await cluster.request("one", "/v1/jobs", { method: "PUT", body: sleeps });
    const before = await until(async () => {
      const running = await runningOf(cluster, "one", "sleeps");
      return running.length === 2 && running;
    }, "two tasks that run");
    await work("before");
    for (const name of [...SERVERS, "node"]) {
      await cluster.kill(name, "SIGTERM");
      cluster.start(name);
      await cluster.waitForLeader("global");
      await work(`after-${name}`);
    }
    expect(await runningOf(cluster, "one", "sleeps")).toEqual(before);
    // A new node is to prove that it may join.
    cluster.start("stranger");
    await until(() => Promise.resolve(/introduc/.test(cluster.log("stranger"))), "its refusal");
    await cluster.waitForNodes("one", 1);
  } finally {
    await cluster.dispose();
  }
});

async function recoverFromPoison(released: string): Promise<void> {
  const plan: AgentPlan[] = POISONED.map((name) => ({ name, region: name, role: "server" }));
  const cluster = await Processes.layOut([...plan, { name: "node", region: "count", role: "client" }]);
  const nested = JSON.parse("[".repeat(3000) + "1" + "]".repeat(3000)) as unknown;
  const poison = {
    deep: async () => {
      // The second comes to be compared with the first.
      for (let i = 0; i < 2; i++)
        await cluster.request("deep", "/v1/jobs", { method: "PUT", body: jobOf("deep", { config: { nested } }) });
    },
    tree: async () => {
      const { consul } = cluster.agent("tree");
      const transactions = Array.from({ length: Math.ceil(KEYS / KEYS_PER_TRANSACTION) }, (_, nth) =>
        Array.from({ length: KEYS_PER_TRANSACTION }, (_, i) => ({
          KV: { Verb: "set", Key: `app/${nth * KEYS_PER_TRANSACTION + i}`, Value: "eA==" },
        })),
      );
      const writers = Array.from({ length: 8 }, async () => {
        for (let next = transactions.pop(); next !== undefined; next = transactions.pop())
          await send(`http://${consul}/v1/txn`, "PUT", next);
      });
      await Promise.all(writers);
      await send(`http://${consul}/v1/txn`, "PUT", [{ KV: { Verb: "get-tree", Key: "app/" } }]);
    },
    count: async () => {
      await cluster.waitForNodes("count", 1);
      // It must not take the room of the job that is placed later.
      const body = jobOf("count", { count: 1e9, memoryMB: 1e9 });
      await cluster.request("count", "/v1/jobs", { method: "PUT", body });
    },
  };
  try {
    for (const name of POISONED) cluster.start(name, { program: released, flags: name === "tree" ? SMALL_STACK : [] });
    cluster.start("node");
    for (const name of POISONED) await cluster.waitForLeader(name);
    await Promise.allSettled([poison.deep(), poison.tree(), poison.count()]);
    expect(await cluster.ended("tree")).toBe(1);
    // Whether this one ends at the request or when it applies it again depends on what V8 has optimized.
    for (const name of ["deep", "count"]) await cluster.kill(name, "SIGKILL");
    cluster.start("deep", { program: released, flags: NARROW });
    expect(await cluster.ended("deep")).toBe(1);

    cluster.start("deep", { flags: NARROW });
    cluster.start("tree", { flags: SMALL_STACK });
    cluster.start("count");
    for (const name of POISONED) await cluster.waitForLeader(name);
    for (const name of POISONED) await send(`http://${cluster.agent(name).http}/v1/jobs`, "PUT", jobOf("small"));
    await until(async () => (await runningOf(cluster, "count", "small")).length === 1, "a small job to run");
    await send(`http://${cluster.agent("deep").http}/v1/job/deep?purge=true`, "DELETE", "");
  } finally {
    await cluster.dispose();
  }
}

upgradeTest("a server that one request has ended or stalled comes up with this version", recoverFromPoison, [
  "b0c3332",
]);
