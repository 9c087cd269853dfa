import { existsSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";

import { afterAll, afterEach, beforeAll, describe, expect, test } from "@jest/globals";

import { THREE_SERVERS } from "../../../cluster/topology.mjs";
import { type AgentPlan, Processes } from "../../support/processes/processes.js";
import { until } from "../../support/until.js";

/**
 * What dies in the middle of a deployment: the leader, a node agent, a whole node with its processes. The deployment completes; nothing is
 * started twice for one allocation; in the end there runs what is wanted and nothing else, by the word of the servers and of the kernel.
 */
const COUNT = 6;
/** No other process on this machine sleeps for so long. */
const SLEEP = String(80_000 + (process.pid % 9000));

const SERVERS = (THREE_SERVERS as AgentPlan[]).map(({ name }) => name);
const NODES = ["node-1", "node-2", "node-3"];

interface Allocation {
  ID: string;
  Name: string;
  NodeName: string;
  JobVersion: number;
  ClientStatus: string;
  DesiredStatus: string;
}

interface Deployment {
  JobVersion: number;
  Status: string;
  TaskGroups: Record<string, { HealthyAllocs: number }>;
}

let cluster: Processes;
let version = -1;

beforeAll(async () => {
  const plan: AgentPlan[] = [
    ...(THREE_SERVERS as AgentPlan[]),
    ...NODES.map((name) => ({ name, region: "global", role: "client" as const })),
  ];
  cluster = await Processes.layOut(plan, {
    // A node that dies is missed within seconds rather than half a minute.
    server: { min_heartbeat_ttl: "2s", heartbeat_grace: "2s", max_heartbeats_per_second: 50 },
  });
  cluster.startAll();
  await cluster.waitForLeader("global");
  await nodesReady(3);
});

afterEach(async () => {
  for (const { name } of cluster.agents) if (!cluster.isRunning(name)) cluster.start(name);
  await cluster.waitForLeader("global");
  await nodesReady(3);
});

afterAll(async () => {
  await anyServer("/v1/job/sleepers?purge=true", { method: "DELETE" }).catch(() => undefined);
  await until(() => Promise.resolve(sleepers().length === 0), "the end of all tasks").catch(() => undefined);
  await cluster.dispose();
  for (const { pid } of sleepers()) process.kill(pid, "SIGKILL");
});

/** Asks whichever server is there, until one answers. */
function anyServer<T>(path: string, options?: { method?: string; body?: unknown }): Promise<T> {
  let turn = 0;
  return until(async () => {
    const alive = SERVERS.filter((name) => cluster.isRunning(name));
    return { value: await cluster.json<T>(alive[turn++ % alive.length] as string, path, options) };
  }, path).then(({ value }) => value);
}

const nodesReady = (count: number): Promise<unknown> =>
  until(async () => {
    const nodes = await anyServer<{ Status: string }[]>("/v1/nodes");
    return nodes.filter(({ Status }) => Status === "ready").length === count;
  }, `${count} ready nodes`);

const startsFile = (): string => join(cluster.directory, "starts");
/** The allocations whose tasks were started, in order; one that was started twice is there twice. */
const starts = (): string[] =>
  existsSync(startsFile()) ? readFileSync(startsFile(), "utf8").split("\n").slice(0, -1) : [];

/** The tasks that run by what the kernel says: process and allocation. */
function sleepers(): { pid: number; alloc: string }[] {
  const found: { pid: number; alloc: string }[] = [];
  for (const name of readdirSync("/proc").filter((entry) => /^\d+$/.test(entry))) {
    try {
      if (readFileSync(`/proc/${name}/cmdline`, "utf8") !== `sleep\0${SLEEP}\0`) continue;
      const alloc = /NOMAD_ALLOC_ID=([0-9a-f-]{36})/.exec(readFileSync(`/proc/${name}/environ`, "utf8"))?.[1];
      if (alloc !== undefined) found.push({ pid: Number(name), alloc });
    } catch {
      // It ended while we looked.
    }
  }
  return found;
}

const ENDED: readonly string[] = ["complete", "failed", "lost"];
const allocations = () => anyServer<Allocation[]>("/v1/job/sleepers/allocations");
const wanted = (alloc: Allocation): boolean => alloc.DesiredStatus === "run" && alloc.ClientStatus === "running";

/** Registers the next version; resolves when some of its allocations are healthy, and others are still to come. */
async function deployHalfway(): Promise<void> {
  version++;
  await anyServer("/v1/jobs", {
    method: "PUT",
    body: {
      Job: {
        ID: "sleepers",
        Name: "sleepers",
        Type: "service",
        Update: {
          ...{ MaxParallel: 1, HealthCheck: "task_states", MinHealthyTime: 4e8, HealthyDeadline: 6e10 },
          ProgressDeadline: 3e11,
        },
        TaskGroups: [
          {
            Name: "g",
            Count: COUNT,
            Tasks: [
              {
                Name: "t",
                Driver: "raw_exec",
                KillTimeout: 1e9,
                Env: { VERSION: String(version), STARTS: startsFile() },
                Config: {
                  command: "/bin/sh",
                  args: ["-c", `echo "$NOMAD_ALLOC_ID" >> "$STARTS"; exec sleep ${SLEEP}`],
                },
                Resources: { CPU: 20, MemoryMB: 16 },
              },
            ],
          },
        ],
      },
    },
  });
  if (version === 0) return;
  await until(async () => {
    const deployment = await anyServer<Deployment | null>("/v1/job/sleepers/deployment");
    return deployment?.JobVersion === version && (deployment.TaskGroups["g"]?.HealthyAllocs ?? 0) >= 2;
  }, `two healthy allocations of version ${version}`);
}

/** The deployment is done, and what runs is what is wanted: by the servers and by the kernel. */
async function settled(): Promise<void> {
  await until(async () => {
    const deployment = await anyServer<Deployment | null>("/v1/job/sleepers/deployment");
    return deployment?.JobVersion === version && deployment.Status === "successful";
  }, `version ${version} deployed`);
  const live = await until(async () => {
    const found = (await allocations()).filter(wanted);
    const running = sleepers().map(({ alloc }) => alloc);
    const same = running.length === COUNT && found.every(({ ID }) => running.includes(ID));
    return found.length === COUNT && same && found;
  }, "six wanted allocations, each with its one process, and no other process");
  expect(new Set(live.map(({ JobVersion }) => JobVersion))).toEqual(new Set([version]));
  expect(live.map(({ Name }) => Name).sort()).toEqual(Array.from({ length: COUNT }, (_, i) => `sleepers.g[${i}]`));
  const started = starts();
  expect(new Set(started).size).toBe(started.length);
  // Nothing is forgotten: whatever was started is known, and has ended or is wanted.
  await until(async () => {
    const known = new Map((await allocations()).map((alloc) => [alloc.ID, alloc]));
    return started.every((id) => {
      const alloc = known.get(id);
      return alloc !== undefined && (wanted(alloc) || ENDED.includes(alloc.ClientStatus));
    });
  }, "a word about each allocation that was started");
}

describe("in the middle of a deployment", () => {
  test("the first version is there", async () => {
    await deployHalfway();
    await settled();
  });

  test("the leader dies: another one goes on where it was", async () => {
    const leader = await cluster.waitForLeader("global");
    await deployHalfway();
    await cluster.kill(leader, "SIGKILL");
    await settled();
    expect(await cluster.waitForLeader("global")).not.toBe(leader);
  });

  test("a node agent dies and comes back: its tasks run on, and none is started again", async () => {
    await deployHalfway();
    const node = (await allocations()).find((alloc) => wanted(alloc) && alloc.JobVersion === version)?.NodeName ?? "";
    const before = new Map(sleepers().map(({ alloc, pid }) => [alloc, pid]));
    await cluster.kill(node, "SIGKILL");
    expect(sleepers().length).toBeGreaterThanOrEqual(before.size - 1);
    cluster.start(node);
    await settled();
    for (const { alloc, pid } of sleepers())
      if (before.has(alloc)) expect([alloc, before.get(alloc)]).toEqual([alloc, pid]);
  });

  test("a whole node dies with its processes: what it had runs elsewhere", async () => {
    await deployHalfway();
    const victims = (await allocations()).filter((alloc) => alloc.DesiredStatus === "run");
    const node = victims.find(wanted)?.NodeName ?? "";
    const ids = new Set(victims.filter(({ NodeName }) => NodeName === node).map(({ ID }) => ID));
    await cluster.kill(node, "SIGKILL");
    for (const { pid, alloc } of sleepers()) if (ids.has(alloc)) process.kill(pid, "SIGKILL");
    await settled();
    expect((await allocations()).filter((alloc) => wanted(alloc) && alloc.NodeName === node)).toEqual([]);
    const lost = (await allocations()).filter(({ ID }) => ids.has(ID));
    expect(lost.every(({ DesiredStatus }) => DesiredStatus === "stop")).toBe(true);
  });
});
