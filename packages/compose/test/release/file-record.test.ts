import { expect, test } from "@jest/globals";

import { type Observed, rehearse } from "../../src/index.js";
import { clusterWith, DB, EMPTY, wantedOf } from "./projects.js";

const RUNNING = clusterWith([[DB]]);
const PURGED = { ...RUNNING, jobs: EMPTY.jobs, nearJobs: [] };

async function warningsOf(observed: Observed, recorded: string[], files: string[]): Promise<string> {
  const dryRun = () => Promise.resolve({ Warnings: "", FailedTGAllocs: null, Annotations: null });
  const state = { ...observed.state, files: JSON.stringify(recorded) };
  const { steps, notes } = await rehearse(wantedOf([DB], { files }), { ...observed, state }, dryRun);
  expect(steps.map(({ kind }) => kind)).not.toContain("refuse");
  return notes.flatMap((note) => (note.kind === "warning" ? note.text : [])).join();
}

test.each([
  ["a purged project", PURGED],
  ["a project that loses no service", RUNNING],
])("a run of %s names the file that it leaves out", async (_, observed) => {
  expect(await warningsOf(observed, ["a.yaml", "extra.yaml"], ["a.yaml"])).toMatch(/last released with extra.yaml/);
});

test.each([
  ["the same files in another directory", ["/ci/a.yaml", "/ci/b.yaml"], ["/me/a.yaml", "/me/b.yaml"]],
  ["a new name of the only file", ["v1.yaml"], ["v2.yaml"]],
  ["another default name", ["docker-compose.yml", "b.yaml"], ["compose.yaml", "b.yaml"]],
])("no file is missed for %s", async (_, recorded, files) => {
  expect(await warningsOf(PURGED, recorded, files)).toBe("");
});
