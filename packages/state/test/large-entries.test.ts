import { expect, test } from "@jest/globals";
import type { Operation } from "../src/index.js";
import { evaluation, groups, job, TestStore } from "./fixtures.js";

// Entries of earlier versions may hold such values, and what cannot be applied ends every server.

test("a job that is nested deeply is registered, and registered again", () => {
  const store = new TestStore();
  const deep = (innermost: number): unknown => JSON.parse("[".repeat(3000) + innermost + "]".repeat(3000));
  const register = (innermost: number): void => {
    const [group] = groups("g");
    const Tasks = [{ Name: "t", Config: { x: deep(innermost) } }];
    store.run("jobRegister", { job: job({ TaskGroups: [{ ...group, Tasks } as never] }), evaluation: evaluation() });
  };
  for (const innermost of [1, 1, 2]) register(innermost);
  expect(store.get("jobs", "default\0web")?.Version).toBe(1);
  expect(store.hash()).toHaveLength(16);
});

test("a transaction reads more keys than a call takes arguments", () => {
  const store = new TestStore({ freeze: "none" });
  const step = (verb: "set" | "get-tree", key: string): Operation => ({
    ...{ type: "KV", verb, key, value: "", flags: "0", index: 0, session: "" },
  });
  const operations = Array.from({ length: 130_000 }, (_, i) => step("set", `app/${i}`));
  store.run("transaction", { operations, nowMs: 0 });
  expect(store.run("transaction", { operations: [step("get-tree", "app/")], nowMs: 0 })).toHaveLength(130_000);
});

test("a hash that is computed in steps ignores what is written meanwhile", () => {
  const store = new TestStore();
  store.run("jobRegister", { job: job(), evaluation: evaluation() });
  const [before, steps] = [store.hash(), store.hashInSteps()];
  let step = steps.next();
  expect(step.done).toBe(false);
  store.run("jobRegister", { job: job({ Priority: 70 }), evaluation: evaluation() });
  while (step.done !== true) step = steps.next();
  expect(step.value).toBe(before);
  expect(store.hash()).not.toBe(before);
});
