import { readdirSync, readFileSync } from "node:fs";
import { fileURLToPath } from "node:url";

import { afterAll, beforeAll, describe, expect, test } from "@jest/globals";

import { findEngine } from "../../../packages/drivers/test/docker/engine-socket.js";
import { type AgentPlan, Processes } from "../../support/processes/processes.js";
import { until } from "../../support/until.js";
import { unlessMissing } from "../../support/prerequisite.js";

/** The jobs of cluster/jobs, each run for real on one server with two nodes. */
const DIRECTORY = fileURLToPath(new URL("../../../cluster/jobs/", import.meta.url));
const PLAN: AgentPlan[] = [
  { name: "server", region: "global", role: "server" },
  { name: "node-1", region: "global", role: "client" },
  { name: "node-2", region: "global", role: "client" },
];

interface SampleJob {
  ID: string;
  Type: string;
  Periodic?: object;
  ParameterizedJob?: object;
  TaskGroups: {
    Name: string;
    Count: number;
    Tasks: { Driver: string; Env?: Record<string, string>; Config: object }[];
  }[];
}
interface Allocation {
  ID: string;
  NodeName: string;
  JobVersion: number;
  ClientStatus: string;
  DesiredStatus: string;
  DeploymentStatus: { Healthy: boolean | null; Canary: boolean } | null;
  TaskStates: Record<
    string,
    { State: string; Restarts: number; FinishedAt: string | null; Events: { DisplayMessage: string }[] | null }
  > | null;
}
interface Deployment {
  ID: string;
  Status: string;
  StatusDescription: string;
  JobVersion: number;
}

const samples = new Map(
  readdirSync(DIRECTORY)
    .filter((file) => file.endsWith(".json"))
    .map((file) => (JSON.parse(readFileSync(DIRECTORY + file, "utf8")) as { Job: SampleJob }).Job)
    .map((job) => [job.ID, job]),
);
const sample = (id: string): SampleJob => structuredClone(samples.get(id)) as SampleJob;

let cluster: Processes;
beforeAll(async () => {
  // A node agent is killed and restarted. However long that takes, its node must not be lost.
  const heartbeats = { min_heartbeat_ttl: "2s", heartbeat_grace: "1h" };
  cluster = await Processes.layOut(PLAN, { server: heartbeats });
  cluster.startAll();
  await cluster.waitForLeader("global");
  await cluster.waitForNodes("server", 2);
});
afterAll(() => cluster.dispose());

const json = <T>(path: string, options?: { method?: string; body?: unknown }): Promise<T> =>
  cluster.json<T>("server", path, options);
const register = (Job: SampleJob) => json<{ EvalID: string }>("/v1/jobs", { method: "PUT", body: { Job } });
const allocsOf = (id: string) => json<Allocation[]>(`/v1/job/${id}/allocations`);
const deploymentOf = (id: string) => json<Deployment | null>(`/v1/job/${id}/deployment`);
const stop = (id: string) => json(`/v1/job/${id}?purge=true`, { method: "DELETE" });
const wanted = (alloc: Allocation): boolean => alloc.DesiredStatus === "run" && alloc.ClientStatus === "running";

async function running(id: string, count: number): Promise<Allocation[]> {
  return until(async () => {
    const allocs = (await allocsOf(id)).filter(wanted);
    return allocs.length === count && allocs;
  }, `${count} running of ${id}`);
}

const inState = (id: string, task: string, state: string) =>
  until(
    async () => (await allocsOf(id)).some((alloc) => wanted(alloc) && alloc.TaskStates?.[task]?.State === state),
    `task ${task} of ${id} ${state}`,
  );

const complete = (id: string, count = 1) =>
  until(async () => {
    const allocs = await allocsOf(id);
    return allocs.filter(({ ClientStatus }) => ClientStatus === "complete").length === count && allocs;
  }, `${count} complete of ${id}`);

const deployed = (id: string, version: number) =>
  until(async () => {
    const deployment = await deploymentOf(id);
    return deployment?.JobVersion === version && deployment.Status === "successful";
  }, `version ${version} of ${id} deployed`);

/** The job with its servers' next version. */
function nextVersion(id: string, version: string): SampleJob {
  const job = sample(id);
  for (const { Tasks } of job.TaskGroups) for (const task of Tasks) task.Env = { VERSION: version };
  return job;
}

async function addressOf(alloc: Allocation): Promise<{ HostIP: string; Value: number }> {
  const full = await json<{ AllocatedResources: { Shared: { Ports: { HostIP: string; Value: number }[] } } }>(
    `/v1/allocation/${alloc.ID}`,
  );
  return full.AllocatedResources.Shared.Ports[0] ?? { HostIP: "", Value: 0 };
}
const portOf = async (alloc: Allocation): Promise<number> => (await addressOf(alloc)).Value;

test("there are at least fifteen, and all are valid", async () => {
  expect(samples.size).toBeGreaterThanOrEqual(15);
  for (const Job of samples.values())
    expect(await json("/v1/validate/job", { method: "PUT", body: { Job } })).toMatchObject({ ValidationErrors: null });
});

describe("services", () => {
  test.each(["hello", "migrate-first", "sidecar", "scaled", "apart", "linux-only", "patient", "log-shipper"])(
    "%s runs",
    async (id) => {
      await register(sample(id));
      const allocs = await running(id, id === "log-shipper" ? 2 : (sample(id).TaskGroups[0]?.Count ?? 0));
      if (id === "apart" || id === "log-shipper") expect(new Set(allocs.map(({ NodeName }) => NodeName)).size).toBe(2);
      // The allocation runs from its first task on.
      if (id === "migrate-first") await inState(id, "migrate", "dead");
      if (id === "sidecar") await inState(id, "proxy", "running");
      if (id === "scaled") {
        await deployed(id, 0);
        const body = { Count: 4, Target: { Group: "workers" }, Message: "busy" };
        await json(`/v1/job/${id}/scale`, { method: "PUT", body });
        await running(id, 4);
      }
      await stop(id);
    },
  );
});

test("configured: waits for its settings, hears of their changes by a signal or a restart, and has a token of its own", async () => {
  const set = (greeting: string, colour: string) => {
    const body = { Path: "nomad/jobs/configured", Items: { greeting, colour } };
    return json("/v1/var/nomad/jobs/configured", { method: "PUT", body });
  };
  await register(sample("configured"));
  const waiting = await until(async () => {
    const [alloc] = await allocsOf("configured");
    const events = alloc?.TaskStates?.["app"]?.Events ?? [];
    return events.some(({ DisplayMessage: text }) => text.includes("nomad.var.block(nomad/jobs/configured")) && alloc;
  }, "a word about what it waits for");
  const seen = (lines: readonly string[]) =>
    until(
      async () => {
        const answer = await cluster.request("server", `/v1/client/fs/cat/${waiting.ID}?path=alloc/data/seen`);
        return answer.text === `${lines.join("\n")}\n`;
      },
      lines.at(-1) ?? "",
    );
  await set("hello", "blue");
  await running("configured", 1);
  await seen(["blue greeting=hello peers=none"]);
  await set("bye", "blue");
  await seen(["blue greeting=hello peers=none", "blue greeting=bye peers=none"]);
  await set("bye", "red");
  await seen(["blue greeting=hello peers=none", "blue greeting=bye peers=none", "red greeting=bye peers=none"]);
  await stop("configured");
});

const engine = await findEngine();

unlessMissing("missing" in engine ? engine.missing : undefined).describe("containers", () => {
  test("cache: answers on its port; outlives its agent; its container goes with it", async () => {
    await register(sample("cache"));
    const [alloc] = await running("cache", 1);
    if (alloc === undefined) throw new Error("it runs");
    const { HostIP, Value } = await addressOf(alloc);
    const url = `http://${HostIP}:${Value}/key`;
    await until(async () => (await fetch(url, { method: "PUT", body: "kept" })).ok, "its first answer");
    await cluster.kill(alloc.NodeName, "SIGKILL");
    expect(await (await fetch(url)).text()).toBe("kept");
    cluster.start(alloc.NodeName);
    const logs = `/v1/client/fs/logs/${alloc.ID}?task=store&type=stdout&plain=true`;
    await until(async () => {
      const answer = await cluster.request("server", logs);
      return answer.status === 200 && answer.text === `ready for ${alloc.ID}\n`;
    }, "its output, once, through the agent that came back");
    await until(async () => {
      const { ResourceUsage: usage } = await json<{ ResourceUsage: { MemoryStats: { RSS: number } } }>(
        `/v1/client/allocation/${alloc.ID}/stats`,
      );
      return usage.MemoryStats.RSS > 2 ** 20;
    }, "its use of memory, through the agent that has found it again");
    await stop("cache");
    await until(
      () =>
        fetch(url).then(
          () => false,
          () => true,
        ),
      "its end",
    );
  });

  test("thumbnails: batch work in containers, whose results are in the shared directory", async () => {
    await register(sample("thumbnails"));
    const allocs = await complete("thumbnails", 2);
    const files = allocs.map(({ ID }) => cluster.request("server", `/v1/client/fs/cat/${ID}?path=alloc/data/small`));
    expect((await Promise.all(files)).map(({ text }) => text).sort()).toEqual(["picture-0\n", "picture-1\n"]);
  });
});

test("a job that is stopped without its shutdown delay ends at once", async () => {
  const job = { ...sample("hello"), ID: "unhurried" };
  for (const group of job.TaskGroups) Object.assign(group, { ShutdownDelay: 3600e9 });
  await register(job);
  await running("unhurried", job.TaskGroups[0]?.Count ?? 0);
  await json("/v1/job/unhurried?no_shutdown_delay=true", { method: "DELETE" });
  await until(
    async () => (await allocsOf("unhurried")).every(({ ClientStatus }) => ClientStatus === "complete"),
    "their ends, long before the delay's",
  );
});

describe("batch work", () => {
  test.each(["report", "stubborn"])("%s ends well", async (id) => {
    await register(sample(id));
    const [alloc] = await complete(id);
    if (id === "stubborn") expect(alloc?.TaskStates?.["try"]?.Restarts).toBe(2);
  });

  test("node-cleanup: once on every node", async () => {
    await register(sample("node-cleanup"));
    await complete("node-cleanup", 2);
  });

  test("fan-out: all five hundred", async () => {
    await register(sample("fan-out"));
    await complete("fan-out", 500);
  });

  test("backup: launched by force, as a job of its own", async () => {
    await register(sample("backup"));
    await json("/v1/job/backup/periodic/force", { method: "PUT" });
    const [child] = await json<{ ID: string }[]>("/v1/jobs?prefix=backup%2F");
    expect(child?.ID).toMatch(/^backup\/periodic-\d+$/);
    await complete(child?.ID ?? "");
  });

  test("transcode: dispatched with a film", async () => {
    await register(sample("transcode"));
    const body = { Meta: { film: "metropolis" } };
    const { DispatchedJobID } = await json<{ DispatchedJobID: string }>("/v1/job/transcode/dispatch", {
      method: "PUT",
      body,
    });
    await complete(DispatchedJobID);
    expect(await json("/v1/job/transcode/summary")).toMatchObject({ Children: { Dead: 1 } });
  });
});

describe("roll-outs", () => {
  test("web answers on its ports", async () => {
    await register(sample("web"));
    for (const alloc of await running("web", 2)) {
      const port = await portOf(alloc);
      const text = await until(async () => (await fetch(`http://127.0.0.1:${port}/`)).text(), "an answer");
      expect(text).toBe(`1 ${alloc.ID}`);
    }
    await stop("web");
  });

  test("canary: one of the new version beside the old ones, until it is promoted", async () => {
    await register(sample("canary"));
    await deployed("canary", 0);
    await register(nextVersion("canary", "2"));
    await until(
      async () =>
        (await allocsOf("canary")).some(
          (alloc) => wanted(alloc) && alloc.DeploymentStatus?.Healthy === true && alloc.DeploymentStatus.Canary,
        ),
      "a healthy canary",
    );
    expect((await allocsOf("canary")).filter(wanted)).toHaveLength(3);
    const deployment = await deploymentOf("canary");
    const body = { DeploymentID: deployment?.ID, All: true };
    await json(`/v1/deployment/promote/${deployment?.ID}`, { method: "PUT", body });
    await deployed("canary", 1);
    const left = await running("canary", 2);
    expect(left.every(({ JobVersion }) => JobVersion === 1)).toBe(true);
    await stop("canary");
  });

  test("blue-green: the new version takes over on its own", async () => {
    await register(sample("blue-green"));
    await deployed("blue-green", 0);
    await register(nextVersion("blue-green", "2"));
    await deployed("blue-green", 1);
    const left = await running("blue-green", 2);
    expect(left.every(({ JobVersion }) => JobVersion === 1)).toBe(true);
    await stop("blue-green");
  });
});

/** Requests, one after the other, to the instances that the API says are running; whatever fails is kept. */
class Load {
  readonly failures: string[] = [];
  readonly versions = new Set<string>();
  sent = 0;
  #ports: number[] = [];
  #stopped = false;
  readonly #done: Promise<unknown>;

  constructor(readonly id: string) {
    this.#done = Promise.all([this.#refresh(), this.#send(), this.#send()]);
  }

  stop(): Promise<unknown> {
    this.#stopped = true;
    return this.#done;
  }

  async #refresh(): Promise<void> {
    const known = new Map<string, number>();
    while (!this.#stopped) {
      const allocs = (await allocsOf(this.id)).filter(
        (alloc) => wanted(alloc) && alloc.DeploymentStatus?.Healthy === true,
      );
      for (const alloc of allocs) if (!known.has(alloc.ID)) known.set(alloc.ID, await portOf(alloc));
      this.#ports = allocs.map(({ ID }) => known.get(ID) ?? 0);
      await new Promise((resolve) => setTimeout(resolve, 50));
    }
  }

  async #send(): Promise<void> {
    while (!this.#stopped) {
      const port = this.#ports[this.sent % Math.max(this.#ports.length, 1)];
      if (port !== undefined) {
        this.sent++;
        try {
          const answer = await fetch(`http://127.0.0.1:${port}/`);
          this.versions.add((await answer.text()).split(" ")[0] ?? "");
        } catch (error) {
          this.failures.push(`${port}: ${String((error as Error).cause ?? error)}`);
        }
      }
      await new Promise((resolve) => setTimeout(resolve, 10));
    }
  }
}

describe("ten instances under load", () => {
  test("a rolling update loses no request, and a bad version is taken back", async () => {
    await register(sample("rolling"));
    await deployed("rolling", 0);
    const load = new Load("rolling");
    await until(() => Promise.resolve(load.sent > 20), "load");
    await register(nextVersion("rolling", "2"));
    await deployed("rolling", 1);
    const bad = nextVersion("rolling", "3");
    for (const { Tasks } of bad.TaskGroups)
      for (const task of Tasks) task.Config = { command: "/bin/sh", args: ["-c", "sleep 0.2; exit 1"] };
    await register(bad);
    await deployed("rolling", 3);
    await load.stop();
    const deployments = await json<Deployment[]>("/v1/job/rolling/deployments");
    expect(deployments.find(({ JobVersion }) => JobVersion === 2)).toMatchObject({
      Status: "failed",
      StatusDescription: "Failed due to unhealthy allocations - rolling back to job version 1",
    });
    expect(load.failures).toEqual([]);
    expect([...load.versions].sort()).toEqual(["1", "2"]);
  });

  test("a drain moves them within its deadline and never goes under the healthy minimum", async () => {
    const nodes = await json<{ ID: string; Name: string }[]>("/v1/nodes");
    const node = nodes.find(({ Name }) => Name === "node-1");
    const body = { DrainSpec: { Deadline: 120e9 } };
    await json(`/v1/node/${node?.ID}/drain`, { method: "PUT", body });
    let least = 10;
    await until(async () => {
      const healthy = (await allocsOf("rolling")).filter(
        (alloc) => wanted(alloc) && alloc.DeploymentStatus?.Healthy === true,
      );
      least = Math.min(least, healthy.length);
      return (await json<{ Drain: boolean }>(`/v1/node/${node?.ID}`)).Drain === false && healthy.length === 10;
    }, "the drain's end");
    // migrate.max_parallel is 2.
    expect(least).toBeGreaterThanOrEqual(8);
    expect(least).toBeLessThan(10);
    const allocs = await running("rolling", 10);
    expect(allocs.every(({ NodeName }) => NodeName === "node-2")).toBe(true);
  });
});
