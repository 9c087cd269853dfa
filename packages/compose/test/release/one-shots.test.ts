import { describe, expect, test } from "@jest/globals";
import { REVISION_META } from "@steppe/structs";

import { rehearse } from "../../src/index.js";
import { awaitEarlierRuns, runOnce } from "../../src/release/one-shots.js";
import { Situation } from "../../src/release/situation.js";
import { PLACEMENT_PATIENCE_MS } from "../../src/release/watch.js";
import { clusterWith, wantedOf, web } from "./projects.js";

const JOB = {
  ID: "shop-migrate",
  Type: "batch",
  Status: "running",
  Version: 0,
  VersionTag: { Name: "compose" },
  ParentID: "",
  Meta: { [REVISION_META]: "1", compose_project: "shop" },
  TaskGroups: [{ Name: "migrate", Count: 1, Disconnect: { Replace: false } }],
};
const MIGRATION = { service: "migrate", job: JOB, mustComplete: true, isBeforeRelease: true };
const WANTED = { namespace: "default", translation: { name: "shop" }, options: {} };

const runWith = (ClientStatus: string, more = {}) => ({
  Name: "migrate[0]",
  NodeName: "node-1",
  JobVersion: 0,
  DesiredStatus: "run",
  ClientStatus,
  ...more,
});
const fileWith = (job: object) => ({
  ...WANTED,
  translation: { name: "shop", oneShots: [{ ...MIGRATION, job: { ...JOB, ...job } }] },
});

/** The decision about a migration that has been in this state for longer than the command's patience. */
function decideAfterPatience(state: object, stage = runOnce(MIGRATION, true), wanted = WANTED) {
  const job = { versions: [JOB], deployments: [], evaluations: [], ...state };
  const observed = { jobs: new Map([[job.versions[0].ID, job]]) };
  const own = {};
  stage(new Situation(wanted, observed, { watchedMs: 0, own }, {}));
  const later = new Situation(wanted, observed, { watchedMs: PLACEMENT_PATIENCE_MS + 1, own }, {});
  return { step: stage(later), lastNote: later.notes.at(-1) };
}

test("a release waits for a migration that runs", () => {
  expect(decideAfterPatience({ allocations: [runWith("running")] }).step).toEqual({ kind: "wait" });
});

test.each([
  ["its migration", { allocations: [runWith("unknown")] }],
  ["the run of a purged job", { allocations: [runWith("pending")], purgedAllocations: [runWith("unknown")] }],
])("a release ends with the way out if %s is on a disconnected node", (_name, state) => {
  const { step, lastNote } = decideAfterPatience(state);
  expect(step).toEqual({ kind: "end", code: 2 });
  expect(lastNote.text).toMatch(/migrate may still run.*steppe cluster remove -force node-1/);
});

test.each([
  ["changed", { Meta: { [REVISION_META]: "2" } }, JOB],
  ["renamed", { ID: "shop-schema" }, JOB],
  ["stopped", {}, { ...JOB, Stop: true }],
])("a %s migration is not started while its earlier run may go on", (_name, file, stored) => {
  const decide = (status: string) =>
    decideAfterPatience({ versions: [stored], allocations: [runWith(status)] }, awaitEarlierRuns, fileWith(file)).step;
  expect(["unknown", "running", "lost"].map(decide)).toEqual([{ kind: "end", code: 2 }, { kind: "wait" }, undefined]);
});

test.each([
  ["migrate", "running", { kind: "wait" }, "`steppe job stop shop~run-1` ends it"],
  ["migrate", "unknown", { kind: "end", code: 2 }, "steppe cluster remove -force node-1"],
  ["migrate", "complete", undefined, ""],
  ["report", "running", undefined, ""],
])("a release with a migration beside `compose run %s` that is %s", (service, status, step, text) => {
  const command = { ...JOB, ID: "shop~run-1", Meta: { compose_project: "shop", compose_one_off: service } };
  const state = { versions: [command], allocations: [runWith(status)] };
  const decision = decideAfterPatience(state, awaitEarlierRuns, fileWith({}));
  expect(decision.step).toEqual(step);
  expect(decision.lastNote?.text ?? "").toContain(text);
});

test("a renamed schedule is removed before its new name is registered", async () => {
  const observed = clusterWith([[web()]]);
  const Meta = { compose_project: "shop" };
  observed.nearJobs.push({ ID: "shop-old-schedule", Meta, Periodic: true });
  observed.nearJobs.push({ ID: "shop-old-schedule/periodic-1", Meta, ParentID: "shop-old-schedule" });
  const wanted = wantedOf([web(), `new: { image: app, x-schedule: "* * * * *" }`]);
  const { steps } = await rehearse(wanted, observed, async () => ({ Warnings: "" }));
  expect(steps.slice(-2)).toMatchObject([
    { kind: "purge", jobID: "shop-old-schedule", onlyStops: true },
    { kind: "register", job: { ID: "shop-new-schedule" } },
  ]);
});

test("a migration says that it waits for the run of a purged job", () => {
  const Events = [{ Type: "Waiting for Resources", DisplayMessage: "Waiting for allocation 1 to end" }];
  const { lastNote } = decideAfterPatience({
    allocations: [runWith("pending", { TaskStates: { migrate: { Events } } })],
  });
  expect(lastNote.text).toBe("migrate: Waiting for allocation 1 to end");
});

test.each([
  ["is not repeated", {}, "end"],
  ["runs again after a stop", { Stop: true }, "register"],
  ["runs again after a change", { Meta: { [REVISION_META]: "0" } }, "register"],
])("a migration with an unknown outcome %s", (_name, stored, kind) => {
  const allocations = [runWith("failed", { TaskStates: { migrate: { Events: [{ Type: "Outcome Unknown" }] } } })];
  expect(decideAfterPatience({ versions: [{ ...JOB, Status: "dead", ...stored }], allocations }).step.kind).toBe(kind);
});

describe("a migration with an unknown outcome", () => {
  const allocations = [runWith("failed", { TaskStates: { migrate: { Events: [{ Type: "Outcome Unknown" }] } } })];
  const state = { versions: [{ ...JOB, Status: "dead" }], allocations };
  const accepting = { ...WANTED, options: { allows: ["unknown-outcome"] } };

  test("names the flag that accepts it", () => {
    expect(decideAfterPatience(state).lastNote.text).toContain("add `-allow unknown-outcome`");
  });

  test("is recorded as run with that flag, by a version without a copy", () => {
    const { job } = decideAfterPatience(state, undefined, accepting).step;
    expect(job.TaskGroups).toMatchObject([{ Count: 0 }]);
    const later = decideAfterPatience({ versions: [{ ...job, Version: 1 }], allocations });
    expect(later.step).toBeUndefined();
  });

  test("is the only failure that the flag accepts", () => {
    const { job } = decideAfterPatience({ ...state, allocations: [runWith("failed")] }, undefined, accepting).step;
    expect(job.TaskGroups).toMatchObject([{ Count: 1 }]);
  });
});
