import { expect, test } from "@jest/globals";
import { canonicalizeJob } from "@steppe/structs";

import { needsReplacement } from "../src/reconciliation/task-changes.js";

const jobWith = (Config: Record<string, unknown>) =>
  canonicalizeJob({ ID: "web", TaskGroups: [{ Name: "g", Tasks: [{ Name: "t", Driver: "docker", Config }] }] });

test("a block that an earlier release stored as an object equals the list that the same file gives now", () => {
  const stored = jobWith({ labels: { a: "b" }, mount: [{ bind_options: { c: "d" } }] });
  const parsed = (c: string) => jobWith({ labels: [{ a: "b" }], mount: [{ bind_options: [{ c }] }] });
  expect(needsReplacement(stored, parsed("d"), "g")).toBe(false);
  expect(needsReplacement(stored, parsed("e"), "g")).toBe(true);
  expect(needsReplacement(jobWith({ args: "a" }), jobWith({ args: ["a"] }), "g")).toBe(true);
});
