import { expect, test } from "@jest/globals";

import { awaitEarlierRuns, runOnce } from "../../src/release/one-shots.js";
import { Situation } from "../../src/release/situation.js";
import { PLACEMENT_PATIENCE_MS } from "../../src/release/watch.js";
import { REVISION_META } from "../../src/translation/revision.js";

const JOB = {
  ID: "shop-migrate",
  Type: "batch",
  Status: "running",
  Version: 0,
  VersionTag: { Name: "compose" },
  Meta: { [REVISION_META]: "1" },
  TaskGroups: [{ Name: "migrate", Count: 1 }],
};
const MIGRATION = { service: "migrate", job: JOB, mustComplete: true, isBeforeRelease: true };
const WANTED = { namespace: "default", translation: { name: "shop" }, options: {} };

/** The decision about a migration that has had this status for longer than the command's patience. */
function decideAfterPatience(ClientStatus: string, stage = runOnce(MIGRATION, true), wanted = WANTED, more = {}) {
  const allocation = { Name: "migrate[0]", NodeName: "node-1", JobVersion: 0, DesiredStatus: "run", ClientStatus };
  const job = { versions: [JOB], deployments: [], evaluations: [], allocations: [{ ...allocation, ...more }] };
  const observed = { jobs: new Map([[JOB.ID, job]]) };
  const own = {};
  stage(new Situation(wanted, observed, { watchedMs: 0, own }, {}));
  const later = new Situation(wanted, observed, { watchedMs: PLACEMENT_PATIENCE_MS + 1, own }, {});
  return { step: stage(later), lastNote: later.notes.at(-1) };
}

test("a release waits for a migration that runs", () => {
  expect(decideAfterPatience("running").step).toEqual({ kind: "wait" });
});

test("a release does not wait until lost_after for a migration on a disconnected node", () => {
  const { step, lastNote } = decideAfterPatience("unknown");
  expect(step).toEqual({ kind: "end", code: 2 });
  expect(lastNote.text).toMatch(/migrate may still run.*steppe node status node-1/);
});

test("a changed migration does not take the place of one on a disconnected node", () => {
  const oneShots = [{ ...MIGRATION, job: { ...JOB, Meta: { [REVISION_META]: "2" } } }];
  const wanted = { ...WANTED, translation: { name: "shop", oneShots } };
  const { step, lastNote } = decideAfterPatience("unknown", awaitEarlierRuns, wanted);
  expect(step).toEqual({ kind: "end", code: 2 });
  expect(lastNote.text).toContain("when it is back, or has been away for ten minutes");
});

test("a migration says that it waits for the run of a purged job", () => {
  const Events = [{ Type: "Waiting for Resources", DisplayMessage: "Waiting for allocation 1 to end" }];
  const { lastNote } = decideAfterPatience("pending", undefined, WANTED, { TaskStates: { migrate: { Events } } });
  expect(lastNote.text).toBe("migrate: Waiting for allocation 1 to end");
});
