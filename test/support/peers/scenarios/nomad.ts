import { until } from "../../until.js";
import type { Scenario } from "../scenario.js";
import type { Target } from "../target.js";

interface Allocation {
  readonly Name: string;
  readonly DesiredStatus: string;
  readonly ClientStatus: string;
}

function makeJob(ID: string, { job = {}, group = {}, config = { run_for: "1h" } as object } = {}) {
  const task = { Name: "t", Driver: "mock_driver", Config: config, Resources: { CPU: 10, MemoryMB: 10 } };
  return { Job: { ID, Name: ID, Type: "service", TaskGroups: [{ Name: "g", Tasks: [task], ...group }], ...job } };
}

/** Waits until so many allocations of the job have this status. Returns a line for each of the job's allocations. */
function waitForAllocations(target: Target, job: string, count: number, status: string): Promise<string[]> {
  return until(async () => {
    const allocations = await target.json<Allocation[]>(`GET /v1/job/${job}/allocations`);
    if (allocations.filter(({ ClientStatus }) => ClientStatus === status).length !== count) return undefined;
    return allocations.map((one) => `${one.Name} ${one.DesiredStatus} ${one.ClientStatus}`).sort();
  }, `${count} allocations of ${job} that are ${status}`);
}

export const NOMAD_SCENARIOS: readonly Scenario[] = [
  {
    name: "scaling a service down stops the allocations with the highest indexes",
    async run(target) {
      await target.json("PUT /v1/jobs", makeJob("scaled", { group: { Count: 3, Update: { MaxParallel: 0 } } }));
      await waitForAllocations(target, "scaled", 3, "running");
      await target.json("PUT /v1/job/scaled/scale", { Count: 1, Target: { Group: "g" } });
      return waitForAllocations(target, "scaled", 2, "complete");
    },
    expected: ["scaled.g[0] run running", "scaled.g[1] stop complete", "scaled.g[2] stop complete"],
  },
  {
    name: "a batch job that has finished is dead",
    async run(target) {
      await target.json("PUT /v1/jobs", makeJob("once", { job: { Type: "batch" }, config: { run_for: "10ms" } }));
      const allocations = await waitForAllocations(target, "once", 1, "complete");
      return [allocations, (await target.json<{ Status: string }>("GET /v1/job/once")).Status];
    },
    expected: [["once.g[0] run complete"], "dead"],
  },
  {
    name: "only a changed job gets a new version",
    async run(target) {
      const versions = [];
      for (const owner of ["a", "a", "b"]) {
        await target.json("PUT /v1/jobs", makeJob("versioned", { job: { Meta: { owner } }, group: { Count: 0 } }));
        versions.push((await target.json<{ Version: number }>("GET /v1/job/versioned")).Version);
      }
      return versions;
    },
    expected: [0, 0, 1],
  },
  {
    name: "a variable that is written with a wrong index keeps its value",
    async run(target) {
      const write = async (value: string) =>
        (await target.request("PUT /v1/var/cas?cas=0", { Items: { value } })).status;
      const statuses = [await write("first"), await write("second")];
      return [statuses, (await target.json<{ Items: object }>("GET /v1/var/cas")).Items];
    },
    expected: [[200, 409], { value: "first" }],
  },
  {
    name: "a job that does not exist is not found",
    run: (target) => target.text("GET /v1/job/absent"),
    expected: "404 job not found",
  },
];
