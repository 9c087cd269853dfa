import { expect, test } from "@jest/globals";

import { divideIntoParts, estimateMinutes, readCosts } from "../../../scripts/test/costs.mjs";
import { planPresubmit } from "../../../scripts/test/presubmit-plan.mjs";
import { describeParts, selectFiles, smallParts } from "../../../scripts/test/selection.mjs";
import { listTestFiles, mayRepeat, tierOf } from "../../../scripts/test/tiers.mjs";

const files = listTestFiles();

test.each([
  ["packages/new/test/a.test.ts", "quick"],
  ["packages/new/test/cluster/cluster.test.ts", "quick"],
  ["packages/new/test/a.cluster.test.ts", "cluster"],
  ["packages/new/test/deep/a.system.test.ts", "system"],
  ["packages/new/test/a.property.test.ts", "quick"],
  ["packages/new/test/a.test.cluster.ts", undefined],
  ["test/quick/api/a.cluster.test.ts", undefined],
  ["test/cluster/jobs/a.test.ts", "cluster"],
  ["test/system/allocations/engines.test.ts", "system"],
  ["test/release/api/deep/a.test.ts", "release"],
  ["test/cluster/a.test.ts", undefined],
  ["test/support/csi/a.test.ts", undefined],
  ["test/new/a.test.ts", undefined],
  ["packages/new/src/a.test.ts", undefined],
])("the tier of %s is %s", (file, tier) => {
  expect(tierOf(file)).toBe(tier);
});

test("every file that is named like a test is in a tier", () => {
  expect(files.filter((file) => tierOf(file) === undefined)).toEqual([]);
});

test.each([
  ["test/cluster/jobs/job.test.ts", true],
  ["test/system/compose/first-site.test.ts", true],
  ["test/quick/cluster/replicated-cluster.test.ts", false],
  ["test/soak/https/https.test.ts", false],
  ["test/system/access/teams.test.ts", false],
  ["packages/sim/test/product.cluster.test.ts", false],
  ["packages/raft-ts/test/simulation.cluster.test.ts", false],
  ["test/cluster/cluster/nemesis.test.ts", false],
  ["test/release/keys/nemesis.test.ts", false],
  ["test/cluster/cluster/kill.test.ts", false],
  ["test/release/cluster/kill.test.ts", false],
])("a second attempt for %s: %s", (file, expected) => {
  expect(mayRepeat(file)).toBe(expected);
});

test("a path of another tier is refused with the command that runs it", () => {
  const select = (path) => () => selectFiles({ tiers: ["quick"], paths: [path] }, new Map());
  expect(select("test/release/csi")).toThrow("run npm run test:release -- test/release/csi");
  expect(select("no/such/file")).toThrow('No test file has "no/such/file" in its path.');
});

test("parts keep their limit, unless one file exceeds it", () => {
  const seconds = { a: 100, b: 100, c: 100, d: 100, e: 500 };
  const costs = new Map(Object.entries(seconds).map(([file, seconds]) => [file, { seconds, cpuSeconds: seconds }]));
  expect(divideIntoParts([...costs.keys()], costs, 2)).toEqual([["a", "b"], ["c", "d"], ["e"]]);
});

test("the parts of the release tier have each of its files once, and take at most 15 minutes", () => {
  const costs = readCosts();
  const count = describeParts(costs).match(/^Part /gm).length;
  const part = (number) => selectFiles({ tiers: ["release"], paths: [], part: String(number) }, costs).files;
  const parts = Array.from({ length: count }, (_, index) => part(index + 1));
  expect(parts.flat().sort()).toEqual(files.filter((file) => tierOf(file) === "release").sort());
  for (const one of parts) expect(estimateMinutes(one, costs)).toBeLessThanOrEqual(15);
  expect(() => part(count + 1)).toThrow(`from 1 to ${count}`);
});

test("CI's selection is its tiers in full and a named part of the release tier", () => {
  const selection = selectFiles({ tiers: ["system", "release"], paths: [], part: "sample" }, readCosts());
  const inTier = (list, tier) => list.filter((file) => tierOf(file) === tier);
  expect(inTier(selection.files, "system")).toEqual(inTier(files, "system"));
  expect(selection.description).toMatch(/^The release tier's small part \d+ of \d+/);
  expect(selection.description.split("\n  ").slice(1)).toEqual(inTier(selection.files, "release").sort());
});

test("no part that CI can choose takes ten minutes, or boots Debian under QEMU", () => {
  const costs = readCosts();
  const parts = smallParts(costs);
  for (const part of parts) expect(estimateMinutes(part, costs)).toBeLessThan(10);
  expect(parts.flat().filter((file) => /real-kernel|power-cuts/.test(file))).toEqual([]);
});

const costing = (seconds) => new Map(files.map((file) => [file, { seconds, cpuSeconds: seconds }]));
const guards = planPresubmit([], files, costing(1)).selected;

test("presubmit runs the tests that guard lists for any change", () => {
  for (const name of ["transcripts", "flags", "secret-fields", "fields-are-read"])
    expect(guards).toContainEqual(expect.stringContaining(`/${name}.`));
  expect(guards).not.toContain("test/cluster/jobs/job.test.ts");
});

test.each([
  ["packages/leader/src/csi/claim-driver.ts", "test/release/csi/volumes.test.ts"],
  ["packages/sidecar/src/index.ts", "test/release/mesh/mesh.test.ts"],
  ["packages/client/src/index.ts", "packages/client/test/hooks.cluster.test.ts"],
  ["test/support/csi/driver/main.go", "test/release/csi/volumes.test.ts"],
  ["test/support/interactions/outcomes.txt", "test/cluster/evaluations/interactions.test.ts"],
  ["test/support/machines/power.sh", "test/system/compose/first-site.test.ts"],
  ["docs/getting-started/tutorial.md", "test/cluster/manual/tutorial.test.ts"],
  ["scripts/test/isolate.sh", "test/system/tooling/isolate.test.ts"],
  ["docker-compose.yml", "test/system/packaging/docker-compose.test.ts"],
])("after a change of %s, presubmit runs %s", (changed, expected) => {
  const { selected } = planPresubmit([changed], files, costing(1));
  expect(selected).toContain(expected);
  expect(selected).not.toContain("test/cluster/cluster/bootstrap.test.ts");
});

test("presubmit runs a changed test however long it takes, and names the tests that it leaves out", () => {
  const changed = "test/release/ui/csi.test.ts";
  const { selected, leftOut } = planPresubmit(
    [changed, "packages/leader/src/csi/claim-driver.ts"],
    files,
    costing(600),
  );
  expect(selected.toSorted()).toEqual([...guards, changed].sort());
  expect(leftOut).toContain("test/release/csi/volumes.test.ts");
});
