import { afterAll, beforeAll, expect, test } from "@jest/globals";

import { Processes } from "../../support/processes/processes.js";
import { until } from "../../support/until.js";

interface Deployment {
  ID: string;
  JobVersion: number;
  Status: string;
  StatusDescription: string;
  ModifyIndex: number;
  TaskGroups: Record<string, { HealthyAllocs: number; DesiredTotal: number }>;
}

const REGIONS = ["west", "east"] as const;
type Region = (typeof REGIONS)[number];

let cluster: Processes;

/** Two regions of one server and one client each. */
beforeAll(async () => {
  const agents = REGIONS.flatMap((region) =>
    (["server", "client"] as const).map((role) => ({ name: `${region}-${role}`, region, role })),
  );
  cluster = await Processes.layOut(agents);
  cluster.startAll();
  for (const region of REGIONS) await cluster.waitForLeader(region);
  for (const region of REGIONS) await cluster.waitForNodes(`${region}-server`, 1);
  await until(
    async () => (await cluster.json<string[]>("west-server", "/v1/regions")).length === REGIONS.length,
    "two regions that know each other",
  );
});

afterAll(() => cluster.dispose());

const job = (id: string, config: object, onFailure = "", minHealthyNs = 1e8) => ({
  Job: {
    ID: id,
    Name: id,
    Type: "service",
    Update: {
      MaxParallel: 2,
      MinHealthyTime: minHealthyNs,
      HealthyDeadline: 6e10,
      ProgressDeadline: 0,
      HealthCheck: "task_states",
    },
    Multiregion: {
      Strategy: { MaxParallel: 1, OnFailure: onFailure },
      Regions: [
        { Name: "west", Count: 1 },
        { Name: "east", Count: 2 },
      ],
    },
    TaskGroups: [
      {
        Name: "g",
        Count: 0,
        RestartPolicy: { Attempts: 0, Mode: "fail" },
        Tasks: [{ Name: "t", Driver: "mock_driver", Config: config, Resources: { CPU: 20, MemoryMB: 16 } }],
      },
    ],
  },
});

const register = (body: object): Promise<unknown> => cluster.json("west-server", "/v1/jobs", { method: "PUT", body });

/** The latest deployment of a job in a region; asked for in the other one, so that it is forwarded. */
const deployment = (region: Region, id: string): Promise<Deployment | null> =>
  cluster.json("west-server", `/v1/job/${id}/deployment?region=${region}`);

async function ended(id: string): Promise<Record<Region, Deployment>> {
  const all = await until(async () => {
    const [west, east] = [await deployment("west", id), await deployment("east", id)];
    const over = [west, east].every((one) => one !== null && ["successful", "failed"].includes(one.Status));
    return over ? { west, east } : undefined;
  }, `the deployments of ${id} to end`);
  return all as Record<Region, Deployment>;
}

test("a deployment spans both regions: one after the other, and successful together", async () => {
  await register(job("spread", { run_for: "1h" }));
  let eastBeganEarly = false;
  const watching = until(async () => {
    const [east, west] = [await deployment("east", "spread"), await deployment("west", "spread")];
    // West tells east to begin before it writes down that its own part is done: what counts is that it is.
    const westHealthy = Object.values(west?.TaskGroups ?? {}).every(
      (group) => group.HealthyAllocs >= group.DesiredTotal,
    );
    if (east?.Status === "running" && west?.Status === "running" && !westHealthy) eastBeganEarly = true;
    return west?.Status === "successful";
  }, "west to succeed");
  const { west, east } = await ended("spread");
  await watching;
  expect([west.Status, east.Status, eastBeganEarly]).toEqual(["successful", "successful", false]);
  const counts = await Promise.all(
    REGIONS.map(async (region) => {
      const path = `/v1/job/spread/allocations?region=${region}`;
      return (await cluster.json<{ ClientStatus: string }[]>("east-server", path)).length;
    }),
  );
  expect(counts).toEqual([1, 2]);
});

test("a version that fails in the first region is never placed in the second", async () => {
  await register(job("broken", { run_for: "20ms", exit_code: 1 }));
  const { west, east } = await ended("broken");
  expect([west.Status, east.Status]).toEqual(["failed", "failed"]);
  expect(east.StatusDescription).toBe("Failed because of an error in peer region");
  expect(await cluster.json("west-server", "/v1/job/broken/allocations?region=east")).toEqual([]);
});

test("with fail_local the other region waits until somebody unblocks it", async () => {
  await register(job("local", { run_for: "1h" }, "fail_local", 2e9));
  await until(async () => (await deployment("west", "local"))?.Status === "running", "west to run");
  const west = (await deployment("west", "local")) as Deployment;
  await cluster.json("west-server", `/v1/deployment/fail/${west.ID}`, {
    method: "PUT",
    body: { DeploymentID: west.ID },
  });
  const east = await until(async () => {
    const found = await deployment("east", "local");
    return found?.Status === "blocked" && found;
  }, "east to have done its part");
  expect(east.StatusDescription).toBe("Deployment is complete but waiting for peer region");
  const unblock = `/v1/deployment/unblock/${east.ID}?region=east`;
  await cluster.json("west-server", unblock, { method: "PUT", body: { DeploymentID: east.ID } });
  expect((await deployment("east", "local"))?.Status).toBe("successful");
});

test("one stop ends it in both regions", async () => {
  await cluster.json("east-server", "/v1/job/spread?global=true", { method: "DELETE" });
  await until(async () => {
    const lists = REGIONS.map((region) =>
      cluster.json<{ ClientStatus: string }[]>("west-server", `/v1/job/spread/allocations?region=${region}`),
    );
    return (await Promise.all(lists)).flat().every(({ ClientStatus }) => ClientStatus === "complete");
  }, "everything to stop");
});

/** What the documented strategies say, where a region that fails goes back to the version before by itself. */
const REVERTING: readonly {
  readonly onFailure: string;
  readonly failsIn: Region;
  readonly ends: Readonly<Record<Region, string>>;
}[] = [
  { onFailure: "fail_all", failsIn: "east", ends: { west: "failed", east: "failed" } },
  { onFailure: "fail_all", failsIn: "west", ends: { west: "failed", east: "failed" } },
  { onFailure: "", failsIn: "west", ends: { west: "failed", east: "failed" } },
  { onFailure: "fail_local", failsIn: "west", ends: { west: "failed", east: "blocked" } },
];

test.each(REVERTING)("with auto_revert, $onFailure, and $failsIn that fails: $ends", async (wanted) => {
  const { onFailure, failsIn, ends } = wanted;
  const id = `revert-${onFailure}-${failsIn}`;
  const version = (config: object) => {
    const { Job } = job(id, config, onFailure);
    return { Job: { ...Job, Update: { ...Job.Update, AutoRevert: true } } };
  };
  await register(version({ run_for: "1h" }));
  await ended(id);
  const failing = version({ run_for: "1h", stdout_string: "new" });
  await register(failing);
  const statusIn = async (region: Region): Promise<string | undefined> => {
    const all = await cluster.json<Deployment[]>("west-server", `/v1/job/${id}/deployments?region=${region}`);
    return all.find(({ JobVersion }) => JobVersion === 1)?.Status;
  };
  // Somebody marks it as failed where it is to fail, as soon as it runs there.
  const running = await until(async () => {
    const found = await deployment(failsIn, id);
    return found?.JobVersion === 1 && found.Status === "running" && found;
  }, `version 1 to run in ${failsIn}`);
  await cluster.json("west-server", `/v1/deployment/fail/${running.ID}?region=${failsIn}`, {
    ...{ method: "PUT", body: { DeploymentID: running.ID } },
  });
  for (const region of REGIONS)
    await until(async () => (await statusIn(region)) === ends[region], `${region} to be ${ends[region]}`);
  // Who has failed runs the text from before.
  const { TaskGroups } = await cluster.json<{ TaskGroups: { Tasks: { Config: object }[] }[] }>(
    "west-server",
    `/v1/job/${id}?region=${failsIn}`,
  );
  expect(TaskGroups[0]?.Tasks[0]?.Config).toEqual({ run_for: "1h" });
});

test("a stop of all regions stops what it can, and names the region that did not hear of it", async () => {
  await register(job("halted", { run_for: "1h" }));
  await ended("halted");
  await cluster.kill("east-server", "SIGKILL");
  const stop = () => cluster.request("west-server", "/v1/job/halted?global=true&purge=true", { method: "DELETE" });
  const answer = await stop();
  expect([answer.status, answer.text]).toEqual([502, expect.stringMatching(/stopped in region west.*Region east/)]);
  expect(await cluster.json("west-server", "/v1/job/halted")).toMatchObject({ Stop: true });
  cluster.start("east-server");
  await until(async () => (await stop()).status === 200, "the same command to succeed");
  for (const region of REGIONS)
    await until(
      async () => (await cluster.request("west-server", `/v1/job/halted?region=${region}`)).status === 404,
      `the job to be gone in ${region}`,
    );
});
