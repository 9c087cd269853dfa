import { describe, expect, test } from "@jest/globals";
import type { Allocation, Job } from "@steppe/structs";
import * as fc from "fast-check";
import { makeJob, TestState } from "./fixtures.js";

type Dependencies = readonly Record<string, string>[];

const waiting = (id: string, DependsOn: Dependencies, options: Parameters<typeof makeJob>[0] = {}): Job =>
  makeJob({ id, ...options, job: { DependsOn, ...options.job } });

function cluster(): TestState {
  const state = new TestState();
  state.addNode();
  return state;
}

/** The blocked evaluation of a job, and what it waits for. */
function blocked(state: TestState, job: Job) {
  const evaluations = state.store.byIndex("evaluations", "byJob", `default\0${job.ID}`);
  return evaluations.filter(({ Status }) => Status === "blocked").at(-1);
}

const reasons = (state: TestState, job: Job): string[] =>
  (blocked(state, job)?.AwaitedJobs ?? []).map(({ JobID, Condition, Reason }) => `${JobID} ${Condition}: ${Reason}`);

function retry(state: TestState, job: Job): Allocation[] {
  const evaluation = blocked(state, job);
  if (evaluation) state.settle(evaluation);
  return state.liveAllocs(job);
}

describe("a group that waits for another job", () => {
  test("places nothing, begins no deployment, and its blocked evaluation says how far the condition is", () => {
    const state = cluster();
    const web = waiting("web", [{ Job: "db" }], { count: 2 });
    const { evaluation } = state.settle(state.register(web));
    expect(state.liveAllocs(web)).toEqual([]);
    expect(evaluation).toMatchObject({ Status: "complete", QueuedAllocations: { g: 2 } });
    expect(evaluation).not.toHaveProperty("FailedTGAllocs");
    expect(evaluation.AwaitedJobs).toMatchObject([{ TaskGroup: "g", JobID: "db", Condition: "healthy" }]);
    expect(reasons(state, web)).toEqual(["db healthy: the job is not registered"]);
    expect(state.store.count("deployments")).toBe(0);

    const db = makeJob({ id: "db", count: 2 });
    state.settle(state.register(db));
    expect(retry(state, web)).toEqual([]);
    expect(reasons(state, web)).toEqual(["db healthy: group g: 0 of 2 healthy"]);
    const [first, second] = state.allocs(db);
    state.report(first as Allocation, "running", true);
    state.report(second as Allocation, "running");
    expect(retry(state, web)).toEqual([]);
    expect(reasons(state, web)).toEqual(["db healthy: group g: 1 of 2 healthy"]);
    state.report(second as Allocation, "running", true);
    expect(retry(state, web)).toHaveLength(2);
    expect(blocked(state, web)).toBeUndefined();
  });

  test("work that max_run_duration has ended is not complete", () => {
    const state = cluster();
    const batch = makeJob({ id: "migrate", type: "batch" });
    const web = waiting("web", [{ Job: "migrate", Condition: "complete" }]);
    for (const job of [batch, web]) state.settle(state.register(job));
    state.report(state.allocs(batch)[0]!, "complete", undefined, "Allocation exceeded max_run_duration");
    expect(retry(state, web)).toEqual([]);
  });

  test("started takes what runs, complete what has ended well; a stopped job is neither started nor healthy", () => {
    const state = cluster();
    const batch = makeJob({ id: "migrate", type: "batch" });
    const started = waiting("a", [{ Job: "migrate", Condition: "started" }]);
    const complete = waiting("b", [{ Job: "migrate", Condition: "complete" }]);
    for (const job of [batch, started, complete]) state.settle(state.register(job));
    const [alloc] = state.allocs(batch);
    state.report(alloc as Allocation, "running");
    expect(retry(state, started)).toHaveLength(1);
    expect(retry(state, complete)).toEqual([]);
    state.report(alloc as Allocation, "complete");
    expect(retry(state, complete)).toHaveLength(1);
    state.apply("jobDeregister", {
      namespace: "default",
      jobID: "migrate",
      purge: false,
      evaluation: null,
      submitTimeNs: 1,
    });
    const late = waiting("c", [{ Job: "migrate", Condition: "started" }]);
    state.settle(state.register(late));
    expect(reasons(state, late)).toEqual(["migrate started: the job is stopped"]);
  });

  test("that runs does without: what is lost is replaced while the other job is gone", () => {
    const state = cluster();
    const db = makeJob({ id: "db", job: { Update: { MaxParallel: 0 } } });
    const web = waiting("web", [{ Job: "db" }], { count: 3 });
    state.settle(state.register(db));
    state.report(state.allocs(db)[0] as Allocation, "running", true);
    state.settle(state.register(web));
    expect(state.liveAllocs(web)).toHaveLength(3);
    state.apply("jobDeregister", { namespace: "default", jobID: "db", purge: true, evaluation: null, submitTimeNs: 1 });
    const more = waiting("web", [{ Job: "db" }], { count: 5 });
    state.settle(state.register(more));
    expect(state.liveAllocs(web)).toHaveLength(5);
    // Another dependency is another start: what runs goes on, what is new waits.
    const other = waiting("web", [{ Job: "cache" }], { count: 5, cpu: 110 });
    state.settle(state.register(other));
    expect(state.liveAllocs(web).map((alloc) => alloc.Job.Version)).toEqual([1, 1, 1, 1, 1]);
    expect(reasons(state, web)).toEqual(["cache healthy: the job is not registered"]);
  });

  test("within a job waits for the other group; its progress deadline begins with its first allocation", () => {
    const state = cluster();
    const group = (Name: string, DependsOn?: Dependencies) => ({
      Name,
      Count: 1,
      Tasks: [{ Name: "t", Driver: "raw_exec", Resources: { CPU: 100, MemoryMB: 64 } }],
      ...(DependsOn ? { DependsOn } : {}),
    });
    const job = makeJob({ id: "shop", job: { TaskGroups: [group("web", [{ Group: "db" }]), group("db")] } });
    state.settle(state.register(job));
    expect(state.liveAllocs(job).map(({ TaskGroup }) => TaskGroup)).toEqual(["db"]);
    const deployment = () => [...state.store.scan("deployments")][0];
    expect(deployment()?.TaskGroups["web"]).toMatchObject({
      DesiredTotal: 1,
      RequireProgressBy: "0001-01-01T00:00:00Z",
    });
    expect(deployment()?.TaskGroups["db"]?.RequireProgressBy).not.toBe("0001-01-01T00:00:00Z");
    state.report(state.liveAllocs(job)[0] as Allocation, "running", true);
    expect(retry(state, job)).toHaveLength(2);
    expect(deployment()?.TaskGroups["web"]?.RequireProgressBy).not.toBe("0001-01-01T00:00:00Z");
    expect(deployment()?.Status).toBe("running");
  });

  test("of a system job waits too, and a system job is healthy when all that it has is", () => {
    const state = cluster();
    state.addNode();
    const agent = makeJob({ id: "agent", type: "system" });
    const shipper = waiting("shipper", [{ Job: "agent", Condition: "started" }], { type: "system" });
    state.settle(state.register(shipper));
    expect(state.liveAllocs(shipper)).toEqual([]);
    state.settle(state.register(agent));
    const [first, second] = state.allocs(agent);
    state.report(first as Allocation, "running");
    expect(retry(state, shipper)).toEqual([]);
    expect(reasons(state, shipper)).toEqual(["agent started: group g: 1 of 2 started"]);
    state.report(second as Allocation, "running");
    expect(retry(state, shipper)).toHaveLength(2);
  });
});

test("whatever happens, nothing starts before what it waits for, and all of it starts in the end", async () => {
  const edges = fc.array(fc.tuple(fc.nat(5), fc.nat(5)), { maxLength: 10 });
  const order = fc.shuffledSubarray([0, 1, 2, 3, 4, 5], { minLength: 6 });
  await fc.assert(
    fc.property(edges, order, fc.constantFrom("started", "healthy"), (pairs, registrations, Condition) => {
      const state = cluster();
      const needs = (i: number): number[] => pairs.filter(([from, to]) => from === i && to < i).map(([, to]) => to);
      const jobs = [0, 1, 2, 3, 4, 5].map((i) =>
        waiting(
          `j${i}`,
          needs(i).map((to) => ({ Job: `j${to}`, Condition })),
          { count: 1 + (i % 2) },
        ),
      );
      for (const i of registrations) state.settle(state.register(jobs[i] as Job));
      const up = new Set<number>();
      for (let round = 0; round <= jobs.length; round++) {
        jobs.forEach((job, i) => {
          const placed = retry(state, job);
          if (needs(i).every((to) => up.has(to))) expect(placed).toHaveLength(1 + (i % 2));
          else expect(placed).toEqual([]);
        });
        jobs.forEach((job, i) => {
          for (const alloc of state.liveAllocs(job)) state.report(alloc, "running", true);
          if (state.liveAllocs(job).length > 0) up.add(i);
        });
      }
      expect(up.size).toBe(jobs.length);
      for (const job of jobs) expect(blocked(state, job)).toBeUndefined();
    }),
    { numRuns: 40 },
  );
});
