import { describe, expect, test } from "@jest/globals";
import {
  addAmounts,
  type Allocation,
  allocationAmounts,
  type Job,
  type Namespace,
  noAmounts,
  type QuotaAmounts,
  type QuotaResources,
  terminalStatus,
} from "@steppe/structs";
import * as fc from "fast-check";
import { QuotaBudget } from "../src/index.js";
import { makeJob, TestState } from "./fixtures.js";

function setQuota(state: TestState, name: string, limit: Partial<QuotaResources>): void {
  const RegionLimit = { CPU: 0, Cores: 0, MemoryMB: 0, MemoryMaxMB: 0, Devices: null, Storage: null, ...limit };
  const Limits = [{ Region: "global", RegionLimit, Hash: name }];
  state.apply("quotaUpsert", { quotas: [{ Name: name, Description: "", Limits, CreateIndex: 0, ModifyIndex: 0 }] });
}

function attach(state: TestState, namespace: string, Quota: string): void {
  const row = state.store.get("namespaces", "default") as Namespace;
  state.apply("namespaceUpsert", { namespaces: [{ ...row, Name: namespace, Quota }] });
}

function cluster(limit: Partial<QuotaResources>): TestState {
  const state = new TestState();
  for (let i = 0; i < 3; i++) state.addNode();
  setQuota(state, "small", limit);
  attach(state, "default", "small");
  return state;
}

/** What the state's row says, and what a count of all rows comes to. */
function usage(state: TestState, quota: string): { kept: QuotaAmounts; counted: QuotaAmounts } {
  const {
    Name: _,
    CreateIndex: __,
    ModifyIndex: ___,
    ...kept
  } = state.store.get("quotaUsages", quota) ?? {
    ...noAmounts(),
    ...{ Name: quota, CreateIndex: 0, ModifyIndex: 0 },
  };
  const counted = [...state.store.scan("allocations")]
    .filter((alloc) => !terminalStatus(alloc) && state.store.get("namespaces", alloc.Namespace)?.Quota === quota)
    .reduce((sum, alloc) => addAmounts(sum, allocationAmounts(alloc)), noAmounts());
  return { kept, counted };
}

describe("a namespace with a quota", () => {
  test("gets as much as the quota takes; the rest waits in an evaluation that names it", () => {
    const state = cluster({ CPU: 250, MemoryMB: 0 });
    const job = makeJob({ count: 4, cpu: 100 });
    const { evaluation, createdEvaluations } = state.settle(state.register(job));
    expect(state.liveAllocs(job)).toHaveLength(2);
    expect(evaluation).toMatchObject({ QuotaLimitReached: "small", QueuedAllocations: { g: 2 } });
    expect(evaluation.FailedTGAllocs?.["g"]).toMatchObject({
      QuotaExhausted: ["cpu exhausted (300 needed > 250 limit)"],
      CoalescedFailures: 1,
    });
    expect(createdEvaluations).toMatchObject([{ Status: "blocked", QuotaLimitReached: "small" }]);
    expect(usage(state, "small").kept).toMatchObject({ CPU: 200, MemoryMB: 128 });
    setQuota(state, "small", { CPU: 1000 });
    const done = state.settle(createdEvaluations[0] as (typeof createdEvaluations)[0]);
    expect(done.evaluation).toMatchObject({ Status: "complete" });
    expect(done.evaluation.QuotaLimitReached).toBeUndefined();
    expect(state.liveAllocs(job)).toHaveLength(4);
  });

  test("is updated within it: what is replaced gives back what its replacement takes", () => {
    const state = cluster({ CPU: 200 });
    const job = (cpu: number, env: string): Job =>
      makeJob({ count: 2, cpu, task: { Env: { V: env } }, job: { Update: { MaxParallel: 0 } } });
    state.settle(state.register(job(100, "1")));
    state.settle(state.register(job(100, "2")));
    expect(state.liveAllocs(job(100, "2")).map((alloc) => alloc.Job.Version)).toEqual([1, 1]);
    state.settle(state.register(job(150, "3")));
    // One grows by what the other frees... and the other stays as it was: it has no room to become bigger.
    expect(usage(state, "small").kept.CPU).toBeLessThanOrEqual(200);
    expect(state.liveAllocs(job(150, "3"))).toHaveLength(2);
  });

  test("of a system job fills node after node until the quota is used up", () => {
    const state = cluster({ MemoryMB: 130 });
    const job = makeJob({ type: "system", memoryMB: 64 });
    const { evaluation } = state.settle(state.register(job));
    expect(state.liveAllocs(job)).toHaveLength(2);
    expect(evaluation.QuotaLimitReached).toBe("small");
  });

  test("does not concern others, nor another region", () => {
    const state = cluster({ CPU: -1 });
    attach(state, "free", "");
    const free = makeJob({ id: "free", job: { Namespace: "free" } });
    state.settle(state.register(free));
    expect(state.liveAllocs(free)).toHaveLength(1);
    expect(QuotaBudget.of(state.store, "default", "elsewhere")).toBeUndefined();
  });

  test("takes its usage along when it changes its quota", () => {
    const state = cluster({ CPU: 1000 });
    setQuota(state, "other", { CPU: 1000 });
    const job = makeJob({ count: 3 });
    state.settle(state.register(job));
    attach(state, "default", "other");
    for (const name of ["small", "other"]) expect(usage(state, name).kept).toEqual(usage(state, name).counted);
    expect(usage(state, "other").kept.CPU).toBe(300);
    expect(() => state.apply("quotaDelete", { names: ["other"] })).toThrow("is attached to namespaces: default");
    state.apply("quotaDelete", { names: ["small"] });
    expect(state.store.get("quotaUsages", "small")).toBeUndefined();
  });
});

test("whatever happens, a quota's usage is what a count of all rows comes to, and never above its limit", async () => {
  const step = fc.oneof(
    fc.record({
      kind: fc.constant("job" as const),
      id: fc.nat(3),
      count: fc.nat(6),
      cpu: fc.constantFrom(50, 100, 300),
    }),
    fc.record({ kind: fc.constant("end" as const), alloc: fc.nat(20), status: fc.constantFrom("complete", "failed") }),
    fc.record({ kind: fc.constant("collect" as const) }),
  );
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 15 }), fc.integer({ min: 100, max: 900 }), (steps, CPU) => {
      const state = cluster({ CPU });
      for (const each of steps) {
        const allocs = [...state.store.scan("allocations")];
        if (each.kind === "job") {
          const { id, count, cpu } = each;
          state.settle(state.register(makeJob({ id: `j${id}`, type: id % 2 ? "batch" : "service", count, cpu })));
        } else if (each.kind === "end" && allocs.length > 0)
          state.report(allocs[each.alloc % allocs.length] as Allocation, each.status);
        else if (each.kind === "collect")
          state.apply("evalDelete", { evalIDs: [], allocIDs: allocs.filter(terminalStatus).map(({ ID }) => ID) });
        const { kept, counted } = usage(state, "small");
        expect(kept).toEqual(counted);
        expect(kept.CPU).toBeLessThanOrEqual(CPU);
      }
    }),
    { numRuns: 60 },
  );
});

describe("a quota's ports", () => {
  /** Each allocation has 12 ports. */
  function withPorts(count: number): Job {
    const job = makeJob({ count });
    const DynamicPorts = [{ Label: "http" }, { Label: "rtp", Count: 10 }];
    job.TaskGroups[0].Networks = [{ Mode: "host", ReservedPorts: [{ Label: "sip", Value: 5060 }], DynamicPorts }];
    return job;
  }

  test("count static ports, dynamic ports and ranges, also those from before the limit", () => {
    const state = cluster({});
    const job = withPorts(1);
    const scale = (Count: number) =>
      state.settle(state.register({ ...job, TaskGroups: [{ ...job.TaskGroups[0], Count }] }));
    scale(1);
    setQuota(state, "small", { Ports: 30 });
    expect(scale(3).evaluation.FailedTGAllocs?.["g"]?.QuotaExhausted).toEqual([
      "ports exhausted (36 needed > 30 limit)",
    ]);
    expect(usage(state, "small").kept.Ports).toBe(24);
    attach(state, "default", "");
    expect(usage(state, "small").kept.Ports).toBe(0);
    attach(state, "default", "small");
    scale(1);
    expect(usage(state, "small").kept.Ports).toBe(12);
    setQuota(state, "small", {});
    expect(usage(state, "small").kept).not.toHaveProperty("Ports");
  });

  test("are not in the state while a server is older, even if another region sends a limit", () => {
    const state = cluster({});
    state.logVersion = 5;
    setQuota(state, "small", { Ports: 30 });
    state.settle(state.register(withPorts(1)));
    const { kept, counted } = usage(state, "small");
    expect(counted.Ports).toBe(12);
    expect(kept).not.toHaveProperty("Ports");
  });
});

test("a container's memory_hard_limit counts as its memory_max", () => {
  const state = cluster({ MemoryMaxMB: 1000 });
  const task = { Config: { image: "app:1", memory_hard_limit: 400 }, Resources: { MemoryMB: 32 } };
  const job = makeJob({ count: 3, task });
  state.settle(state.register(job));
  expect([state.liveAllocs(job).length, usage(state, "small").kept.MemoryMaxMB]).toEqual([2, 800]);
});
