import { expect, test } from "@jest/globals";
import { systemClock } from "@steppe/shared";

import { until } from "../../../test/support/until.js";
import { previousAllocationHook } from "../src/hooks/previous-allocation/hook.js";
import { AssignmentBatcher } from "../src/servers/assignment-batcher.js";

const allocationOf = (group: string) => ({
  ID: group,
  Namespace: "default",
  JobID: "j",
  Name: `j.${group}[0]`,
  TaskGroup: group,
  Job: { TaskGroups: [{ Name: group }] },
});

async function startWaiting(allocation: object, others: object[] = [], group = { EphemeralDisk: {} }) {
  const log: string[] = [];
  const context = {
    allocation,
    group,
    directory: { isBuilt: () => Promise.resolve(false) },
    signal: new AbortController().signal,
    localAllocations: () => others,
    emit: ({ Message }) => log.push(Message),
  };
  const hook = previousAllocationHook({
    clock: systemClock,
    node: () => ({}),
    logger: { warn: () => undefined },
  }).forAllocation(context);
  const started = hook.ensure().then(() => log.push("starts"));
  await until(() => log.length > 0);
  await new Promise(setImmediate);
  return { hook, context, log, started };
}

test("a replacement waits while the servers name a predecessor on another node", async () => {
  const { hook, context, log, started } = await startWaiting({ ...allocationOf("g"), AwaitedAllocation: "old" });
  expect(log).toEqual(["Waiting for allocation old to end: it still holds the name j.g[0]"]);
  context.allocation = allocationOf("g");
  hook.update({ kind: "awaited" });
  await started;
  const { waitedMs } = hook;
  expect(waitedMs).toBeGreaterThan(0);
  await new Promise(setImmediate);
  expect(hook.waitedMs).toBe(waitedMs);
});

test("a renamed group waits for the old one on its node", async () => {
  let exit;
  const old = { allocation: allocationOf("g"), stopping: true, done: new Promise((resolve) => (exit = resolve)) };
  const { log, started } = await startWaiting(allocationOf("h"), [old]);
  expect(log).toEqual(["Waiting for allocation g to end: it still holds the name j.g[0]"]);
  old.stopping = false;
  exit();
  await started;
});

test("a canary with a sticky disk says what becomes of its files", async () => {
  const group = { Name: "g", EphemeralDisk: { Sticky: true } };
  const Job = { Type: "service", Version: 1, TaskGroups: [group] };
  const { log } = await startWaiting({ ...allocationOf("g"), Job, DeploymentStatus: { Canary: true } }, [], group);
  expect(log[0]).toMatch(/^Starting with an empty disk: .*no copy gets what it writes.*7 days/);
});

test("a wait can end while the allocations of a large job are held back", () => {
  const batcher = new AssignmentBatcher(systemClock);
  const stubs = Array.from({ length: 40 }, (_, at) => ({ ID: `a${at}`, AllocModifyIndex: 1 }));
  const rows = stubs.map((stub) => ({ ...stub, Job: {} }));
  expect(
    batcher.take(
      rows.map((row) => ({ ...row, AwaitedAllocation: "old" })),
      true,
    ),
  ).toBeUndefined();
  expect(batcher.take(stubs, true)).toEqual(rows);
});
