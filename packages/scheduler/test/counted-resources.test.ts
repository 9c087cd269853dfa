import { expect, test } from "@jest/globals";
import { singlePorts, validateJob } from "@steppe/structs";
import * as fc from "fast-check";

import { makeJob, makeNode, TestState } from "./fixtures.js";

function cluster(resources: object, features = "port_count"): TestState {
  const state = new TestState();
  const { NodeResources, Attributes } = makeNode(state.random);
  state.addNode({
    NodeResources: { ...NodeResources, ...resources },
    Attributes: { ...Attributes, "steppe.features": features },
  });
  return state;
}

const needing = (id: string, Name: string, Count: number, count = 1) =>
  makeJob({ id, count, task: { Resources: { CPU: 20, MemoryMB: 32, Custom: [{ Name, Count }] } } });
const withPorts = (id: string, ...ports: { Label: string; Value?: number; Count?: number; To?: number }[]) => {
  const [ReservedPorts, DynamicPorts] = [ports.filter(({ Value }) => Value), ports.filter(({ Value }) => !Value)];
  return makeJob({ id, group: { Networks: [{ ReservedPorts, DynamicPorts }] } });
};
const failureOf = (state: TestState, job) => state.settle(state.register(job)).evaluation.FailedTGAllocs?.["g"];

test("a custom resource is counted over all jobs, and is free again when an allocation ends", () => {
  const state = cluster({ Custom: { licence: 5 } });
  const [first, second] = [needing("first", "licence", 2, 2), needing("second", "licence", 2)];
  expect(failureOf(state, first)).toBeUndefined();
  expect(failureOf(state, second)?.DimensionExhausted).toEqual({ "resource: licence": 1 });
  state.report(state.liveAllocs(first)[0], "complete");
  expect(failureOf(state, second)).toBeUndefined();
});

test("each instance of a resource with IDs goes to one task, and is given out again when that has ended", () => {
  const state = cluster({ Custom: { dongle: 4, licence: 9 }, CustomIDs: { dongle: ["a", "b", "c", "d"] } });
  const idsOf = (job) => state.liveAllocs(job).map(({ AllocatedResources }) => AllocatedResources.Tasks["t"].CustomIDs);
  const [first, second, counted] = [
    needing("1", "dongle", 2, 2),
    needing("2", "dongle", 1),
    needing("3", "licence", 1),
  ];
  expect(failureOf(state, first)).toBeUndefined();
  expect(
    idsOf(first)
      .map(({ dongle }) => dongle.join())
      .sort(),
  ).toEqual(["a,b", "c,d"]);
  expect(failureOf(state, second)?.DimensionExhausted).toEqual({ "resource: dongle": 1 });
  const [freed] = idsOf(first)[0].dongle;
  state.report(state.liveAllocs(first)[0], "complete");
  expect([failureOf(state, second), failureOf(state, counted)]).toEqual([undefined, undefined]);
  expect([...idsOf(second), ...idsOf(counted)]).toEqual([{ dongle: [freed] }, undefined]);
});

test.each(["dongle", "constructor"])("no node has the resource %s", (name) => {
  const failure = failureOf(cluster({ Custom: { licence: 5 } }), needing("job", name, 1));
  expect(failure?.DimensionExhausted).toEqual({ [`resource: ${name}`]: 1 });
});

test("ranges of ports never overlap, and stay within the node's dynamic ports", async () => {
  await fc.assert(
    fc.property(fc.array(fc.integer({ min: 1, max: 30 }), { minLength: 1, maxLength: 8 }), (counts) => {
      const state = cluster({ MinDynamicPort: 20_000, MaxDynamicPort: 20_099 });
      const jobs = counts.map((Count, at) => withPorts(`job${at}`, { Label: "range", Count }));
      const placed = jobs.filter((job) => failureOf(state, job) === undefined);
      const ports = placed.flatMap((job) => state.liveAllocs(job).flatMap(singlePorts)).map(({ Value }) => Value);
      expect(placed).toContain(jobs[0]);
      expect(new Set(ports).size).toBe(placed.reduce((sum, job) => sum + counts[jobs.indexOf(job)], 0));
      expect(ports.filter((port) => port < 20_000 || port > 20_099)).toEqual([]);
    }),
    { numRuns: 30 },
  );
});

test("a static range holds each of its ports, and maps them in order", () => {
  const state = cluster({});
  const job = withPorts("range", { Label: "rtp", Value: 5000, To: 7000, Count: 3 });
  expect(failureOf(state, job)).toBeUndefined();
  expect(singlePorts(state.liveAllocs(job)[0]).map(({ Value, To }) => [Value, To])).toEqual([
    [5000, 7000],
    [5001, 7001],
    [5002, 7002],
  ]);
  expect(failureOf(state, withPorts("inside", { Label: "p", Value: 5002 }))).toBeDefined();
  expect(failureOf(state, withPorts("across", { Label: "p", Value: 4990, Count: 11 }))).toBeDefined();
  expect(failureOf(state, withPorts("after", { Label: "p", Value: 5003 }))).toBeUndefined();
});

test("a node of an older version gets no range of ports, and the reason names the feature", () => {
  const failure = failureOf(cluster({}, ""), withPorts("range", { Label: "p", Count: 2 }));
  expect(Object.keys(failure?.ConstraintFiltered ?? {})).toEqual(["${attr.steppe.features} set_contains port_count"]);
});

test.each([
  [withPorts("j", { Label: "p", Count: -1 }), "must be at least 1"],
  [withPorts("j", { Label: "p", Count: 1e9 }), "at most 2000 ports"],
  [withPorts("j", { Label: "p", Value: 65_530, Count: 7 }), "goes beyond 65535"],
  [
    withPorts("j", { Label: "p", Value: 80, Count: 5 }, { Label: "q", Value: 84 }),
    "Port q lies in the range of port p",
  ],
  [needing("j", "a b", 1), "needs a name"],
  [needing("j", "a", -1), "must be at least 1"],
  [makeJob({ task: { PreStop: { Args: ["x"] } } }), "pre_stop needs a command"],
  [makeJob({ type: "batch", task: { Vault: { ChangeMode: "rolling" } } }), "only service and system jobs"],
  [makeJob({ group: { Migrate: { StartFirst: true }, EphemeralDisk: { Migrate: true } } }), "two copies at once"],
  [makeJob({ type: "batch", job: { ParameterizedJob: { MaxRunning: -1 } } }), "between 0 and 10000"],
])("a job with a wrong value is refused: %#", (job, text) => {
  expect(String(validateJob(job).errors)).toMatch(text);
});
