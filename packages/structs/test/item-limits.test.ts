import { expect, test } from "@jest/globals";

import { decode, decodeInput, decodeJob, JobPlanRequestSchema, NamespaceSchema } from "../src/index.js";

const repeat = <T>(count: number, item: T): T[] => Array<T>(count).fill(item);
const makeMap = (count: number) => Object.fromEntries(repeat(count, "v").map((value, at) => [`k${at}`, value]));

test.each([
  [
    2500,
    (count: number) => ({ TaskGroups: repeat(count, {}) }),
    "more than 2500 groups, counted up to Job.TaskGroups.",
  ],
  [
    1250,
    (count: number) => ({ taskgroups: repeat(2, { tasks: repeat(count, {}) }) }),
    "more than 2500 tasks, counted up to Job.TaskGroups[1].Tasks.",
  ],
  [
    499,
    (count: number) => ({ TaskGroups: repeat(100, { Services: repeat(count, null) }) }),
    "more than 50000 items in lists and maps",
  ],
  [
    10_000,
    (count: number) => ({ TaskGroups: [{ Meta: makeMap(count) }] }),
    "Job.TaskGroups[0].Meta has 10001 items: the limit is 10000",
  ],
])("a job is read with %d items, and refused with one more", (most, make, message) => {
  const read = (count: number) => decodeInput(JobPlanRequestSchema, { Job: make(count) });
  expect(read(most).Job?.TaskGroups).not.toHaveLength(0);
  expect(() => read(most + 1)).toThrow(message);
});

test("lists of other objects are bounded too", () => {
  const Capabilities = { EnabledTaskDrivers: repeat(10_001, "exec") };
  expect(() => decode(NamespaceSchema, { Capabilities })).toThrow("Capabilities.EnabledTaskDrivers has 10001 items");
});

test("free-form values may be longer", () => {
  const job = { TaskGroups: [{ Tasks: [{ Config: { args: repeat(60_000, 1) } }] }] };
  expect(decodeJob(job)).toEqual(job);
});

test("a job is refused if its checks would repeat too many tags", () => {
  const read = (checks: number) => {
    const Services = [{ Tags: repeat(1000, "a-tag"), Checks: repeat(checks, {}) }];
    return decodeInput(JobPlanRequestSchema, {
      Job: { TaskGroups: [null, { Services, Tasks: [null, { Services }] }] },
    });
  };
  expect(read(200).Job?.TaskGroups).toHaveLength(2);
  expect(() => read(300)).toThrow("Use fewer checks or tags");
});
