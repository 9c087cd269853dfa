import { expect, test } from "@jest/globals";

import { makeJob } from "../../scheduler/test/fixtures.js";
import { droppedFieldWarnings } from "../src/index.js";

const PreStop = { Command: "/bin/true" };
const both = makeJob({ group: { Migrate: { StartFirst: true } }, task: { PreStop } });

test("a version without any of Steppe's own fields names them, and the way back", () => {
  expect(droppedFieldWarnings(both, makeJob())).toEqual([
    expect.stringMatching(/removes start_first, pre_stop\. .*steppe job revert web 0/),
  ]);
});

test("a version that keeps one of them was not written by a tool that drops them", () => {
  expect(droppedFieldWarnings(both, makeJob({ task: { PreStop } }))).toEqual([]);
  expect(droppedFieldWarnings(makeJob(), makeJob())).toEqual([]);
});

test("max_run_duration is named unless the new version has it", () => {
  const group = { MaxRunDuration: 1e9 };
  const before = makeJob({ type: "batch", group, job: { DependsOn: [{ Job: "db" }] } });
  const removedBy = (after: typeof before) => /removes (.*?)\./.exec(droppedFieldWarnings(before, after).join())?.[1];
  expect(removedBy(makeJob({ type: "batch" }))).toBe("depends_on, max_run_duration");
  expect(removedBy(makeJob({ type: "batch", group }))).toBe("depends_on");
});

test("the way back names the job's namespace", () => {
  expect(droppedFieldWarnings({ ...both, Namespace: "shop" }, makeJob()).join()).toContain(
    "revert -namespace=shop web",
  );
});
