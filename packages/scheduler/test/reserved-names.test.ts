import { expect, test } from "@jest/globals";
import { validateJob } from "@steppe/structs";

import { makeJob, TestState } from "./fixtures.js";

// Earlier versions have stored such jobs.
test.each(["__proto__", "constructor", "toString"])("a group called %s is refused, and harmless if stored", (Name) => {
  const state = new TestState();
  state.addNode();
  const ordinary = makeJob({ count: 1000, cpu: 1000 });
  const job = { ...ordinary, TaskGroups: ordinary.TaskGroups.map((group) => ({ ...group, Name })) };
  expect(validateJob(job).errors.join()).toContain(`Task group name "${Name}" is reserved`);
  state.settle(state.register(job));
  state.apply("reconcileSummaries", {});
  expect(state.allocs(job).length).toBeGreaterThan(0);
  expect(Object.keys(({} as Record<string, object>)[Name] as object)).toEqual([]);
});
