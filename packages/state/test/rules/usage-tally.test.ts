import { expect, test } from "@jest/globals";
import * as fc from "fast-check";

import { JobTally } from "../../src/rules/jobs/job-tally.js";
import { TableSet } from "../../src/schema/table-data.js";
import { Transaction } from "../../src/transaction.js";
import { allocation, evaluation, job, plan, TestStore, uuid } from "../fixtures.js";

const holding = (number: number, MemoryMaxMB: number) =>
  allocation({
    ID: uuid(number, "a"),
    AllocatedResources: {
      Tasks: { t: { Cpu: { CpuShares: 10 }, Memory: { MemoryMB: 1, MemoryMaxMB } } },
      Shared: { Ports: [{}, {}] },
    } as never,
  });

test("a quota that is attached later has the sums of the live allocations, also on a restarted server", async () => {
  const step = fc.tuple(
    fc.constantFrom("place", "place", "stop", "collect"),
    fc.nat(5),
    fc.constantFrom(1, 3, 2 ** 53),
  );
  const property = fc.property(fc.array(step, { maxLength: 30 }), async (steps) => {
    const [store, restarted] = [new TestStore(), new TestStore()];
    store.run("jobRegister", { job: job(), evaluation: evaluation() });
    for (const [kind, number, memoryMB] of steps) {
      const ID = uuid(number, "a");
      if (kind === "place") store.run("planApply", plan({ allocsPlaced: [holding(number, memoryMB)] }));
      else if (kind === "stop") store.run("planApply", plan({ allocsUpdated: [{ ID, DesiredStatus: "stop" }] }));
      else store.run("evalDelete", { evalIDs: [], allocIDs: [ID] });
    }
    await restarted.restore(store.snapshotChunks());
    const live = [...store.scan("allocations")].filter(({ DesiredStatus }) => DesiredStatus === "run");
    const MemoryMaxMB = live.reduce(
      (sum, row) => sum + (row.AllocatedResources.Tasks?.["t"]?.Memory.MemoryMaxMB ?? 0),
      0,
    );
    for (const server of [store, restarted]) {
      server.run("quotaUpsert", { quotas: [{ Name: "q", Limits: [] }] } as never);
      server.run("namespaceUpsert", { namespaces: [{ Name: "default", Quota: "q" }] } as never);
      server.run("quotaUpsert", { quotas: [{ Name: "q", Limits: [{ RegionLimit: { Ports: 9 } }] }] } as never);
      expect(server.get("quotaUsages", "q")).toMatchObject({
        CPU: 10 * live.length,
        Ports: 2 * live.length,
        MemoryMaxMB,
      });
    }
  });
  await fc.assert(property, { numRuns: 60 });
});

test("an entry sees its own allocations, and a refused one leaves nothing", () => {
  const txn = new Transaction(1, new TableSet(), new JobTally());
  txn.put("allocations", { ...holding(1, 1), Job: job() });
  expect(txn.allocatedIn("default").CPU).toBe(10);
  txn.rollback();
  expect(txn.allocatedIn("default").CPU).toBe(0);
});
