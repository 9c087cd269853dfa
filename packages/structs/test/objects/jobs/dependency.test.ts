import { describe, expect, test } from "@jest/globals";
import * as fc from "fast-check";
import {
  canonicalizeJob,
  decodeJob,
  dependencyCycle,
  type Job,
  jobSpecEqual,
  validateJob,
} from "../../../src/index.js";

type Dependencies = readonly Record<string, string>[];

function job(ID: string, dependsOn: Dependencies, groups: Record<string, Dependencies> = { g: [] }): Job {
  const TaskGroups = Object.entries(groups).map(([Name, DependsOn]) => ({
    Name,
    Tasks: [{ Name: "t", Driver: "mock_driver" }],
    ...(DependsOn.length > 0 ? { DependsOn } : {}),
  }));
  const fields = dependsOn.length > 0 ? { DependsOn: dependsOn } : {};
  return canonicalizeJob(decodeJob({ ID, Name: ID, Type: "service", TaskGroups, ...fields }));
}

const among =
  (...jobs: Job[]) =>
  (_: string, id: string): Job | undefined =>
    jobs.find(({ ID }) => ID === id);

describe("dependencies", () => {
  test("have the job's namespace, its name and a condition where they leave them out; a job without any has no key", () => {
    const { DependsOn, TaskGroups } = job("web", [{ job: "db" }], { a: [], b: [{ group: "a", condition: "started" }] });
    expect(DependsOn).toEqual([{ Job: "db", Group: "", Namespace: "default", Condition: "healthy" }]);
    expect(TaskGroups[1]?.DependsOn).toEqual([{ Job: "web", Group: "a", Namespace: "default", Condition: "started" }]);
    expect(job("web", [])).not.toHaveProperty("DependsOn");
  });

  test("form chains of any length, and a circle of many jobs is found", () => {
    const name = (i: number): string => `job-${i}`;
    const chain = Array.from({ length: 20_000 }, (_, i) => ({
      ...job("x", [{ job: name(i + 1) }]),
      ...{ ID: name(i), Name: name(i) },
    }));
    const byID = new Map(chain.map((one) => [one.ID, one]));
    const first = chain[0] as Job;
    expect(dependencyCycle(first, (_, id) => byID.get(id))).toBeUndefined();
    byID.set(name(20_000), job(name(20_000), [{ job: name(0) }]));
    expect(dependencyCycle(first, (_, id) => byID.get(id))).toMatch(
      /^job-0\/g -> job-1\/g.* -> job-20000\/g -> job-0\/g$/,
    );
  });

  test("are part of the specification: adding or removing one is a new version", () => {
    const [without, with_] = [job("web", []), job("web", [{ job: "db" }])];
    expect(jobSpecEqual(without, with_)).toBe(false);
    expect(jobSpecEqual(with_, without)).toBe(false);
    expect(jobSpecEqual(with_, job("web", [{ job: "db", condition: "healthy" }]))).toBe(true);
  });

  test("that say nothing, or that nothing can meet, are refused", () => {
    const errorsOf = (...args: Parameters<typeof job>): string[] => validateJob(job(...args)).errors;
    expect(errorsOf("web", [{ job: "db", condition: "happy" }])).toEqual([
      'depends_on: unknown condition "happy": it is one of started, healthy, complete',
    ]);
    expect(errorsOf("web", [{}])).toEqual(["depends_on: a job cannot wait for itself: name another job"]);
    expect(errorsOf("web", [], { a: [{ group: "a" }], b: [{ group: "c" }], c: [{}] })).toEqual([
      'depends_on of group "a": a group cannot wait for itself',
      'depends_on of group "c": names neither another job nor a group of this one',
    ]);
    expect(errorsOf("web", [], { a: [{ group: "zz" }] })).toEqual(['depends_on of group "a": there is no group "zz"']);
  });

  test("in a circle are found by the groups that are on it; two jobs whose groups do not wait in a circle may know each other", () => {
    const db = job("db", [], { store: [], backup: [{ job: "web", group: "app" }] });
    expect(dependencyCycle(job("web", [{ job: "db", group: "store" }], { app: [] }), among(db))).toBeUndefined();
    expect(dependencyCycle(job("web", [{ job: "db" }], { app: [] }), among(db))).toBe(
      "web/app -> db/backup -> web/app",
    );
    expect(dependencyCycle(job("one", [], { a: [{ group: "b" }], b: [{ group: "a" }] }), among())).toBe(
      "one/a -> one/b -> one/a",
    );
    expect(dependencyCycle(job("web", [{ job: "gone" }]), among())).toBeUndefined();
  });

  test("of jobs that only ever wait for earlier ones are never in a circle; closing one is always found", async () => {
    const edges = fc.array(fc.tuple(fc.nat(7), fc.nat(7)), { maxLength: 20 });
    await fc.assert(
      fc.property(edges, (pairs) => {
        const earlier = (of: number): Dependencies =>
          pairs.filter(([from, to]) => from === of && to < of).map(([, to]) => ({ job: `j${to}` }));
        const jobs = [0, 1, 2, 3, 4, 5, 6, 7].map((i) => job(`j${i}`, earlier(i)));
        for (const each of jobs) expect(dependencyCycle(each, among(...jobs))).toBeUndefined();
        const [from, to] = pairs.find(([from, to]) => to < from) ?? [];
        if (from === undefined) return;
        const closing = job(`j${to}`, [...earlier(to as number), { job: `j${from}` }]);
        expect(dependencyCycle(closing, among(...jobs))).toContain(" -> ");
      }),
      { numRuns: 200 },
    );
  });
});
