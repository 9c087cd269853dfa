import { describe, expect, test } from "@jest/globals";

import { type Observed, rehearse, type Wanted } from "../../src/index.js";
import { selectServices } from "../../src/release/selection.js";
import { clusterWith, database, DB, shop, wantedOf, web } from "./projects.js";

const NEW_DB = database("db", "data", "", "15.1");
const client = (tag: number) => `web: { image: "app:${tag}", depends_on: [db] }`;
const OTHER_NODE = [{ ID: "n2", Name: "server-2" }];

function plan(wanted: Wanted, observed: Observed) {
  return rehearse(wanted, observed, () => Promise.resolve({ Warnings: "", FailedTGAllocs: null, Annotations: null }));
}

const withVolumes = (observed: Observed, fields: object): Observed => ({
  ...observed,
  volumes: observed.volumes.map((volume) => ({ ...volume, ...fields })),
});

describe.each([
  ["the list of nodes", (observed: Observed) => ({ ...observed, nodes: OTHER_NODE })],
  ["a volume's state", (observed: Observed) => withVolumes(observed, { State: "unavailable" })],
])("if %s shows that the storage's node was removed", (_source, withoutNode) => {
  test.each([
    ["a changed database", [DB, web()], [NEW_DB, web()], "db"],
    ["a changed service that depends on it", [DB, client(1)], [DB, client(2)], "web"],
    ["a migration", shop(), shop(2), "web, migrate"],
  ])("%s is refused before any write", async (_name, before, after, services) => {
    const { steps } = await plan(wantedOf(after), withoutNode(clusterWith([before])));
    const reason = new RegExp(
      `cannot start ${services}: .*backup restore shop -node.*volume delete.*Nothing was changed`,
    );
    expect(steps).toEqual([{ kind: "refuse", reason: expect.stringMatching(reason) }]);
  });

  test("a service that does not need the storage is released", async () => {
    const observed = withoutNode(clusterWith([[DB, web()]]));
    const whole = wantedOf([NEW_DB, web("web", 2)]);
    const selection = { ...whole, translation: selectServices(whole.translation, ["web"]) };
    for (const wanted of [wantedOf([DB, web("web", 2)]), selection])
      expect((await plan(wanted, observed)).steps.at(-1)).toMatchObject({
        summary: expect.stringMatching("updates web"),
      });
  });
});

test("a project whose volumes have left the removed node is released", async () => {
  const moved = withVolumes(clusterWith([[DB, client(1)]]), { NodeID: "n2", FormerNodeIDs: ["n1"] });
  const whole = wantedOf([DB, client(2)], { nodeID: "n2" });
  for (const wanted of [whole, { ...whole, translation: selectServices(whole.translation, ["web"]) }])
    expect((await plan(wanted, { ...moved, nodes: OTHER_NODE })).steps.at(-1)).toMatchObject({ kind: "register" });
});

test("a token that cannot read nodes gets the storage's node by the name in an allocation", async () => {
  const observed = clusterWith([[DB]]);
  Object.assign(observed.jobs.get("shop")!.allocations[0], { NodeID: "n1", NodeName: "server-1" });
  const { notes } = await plan(wantedOf([DB]), observed);
  expect(notes).toContainEqual(expect.objectContaining({ text: expect.stringMatching("Storage is on node server-1") }));
});
