import { expect, test } from "@jest/globals";

import { targetsOf } from "../src/cluster-network/node-setup.js";

const [STARTING, LOST, OTHER_LOST] = ["10.232.1.2", "10.232.2.2", "10.232.3.2"];

test.each([
  ["those lost instances whose machine responds", [OTHER_LOST], [LOST]],
  ["the starting instance if no such machine does", [LOST, OTHER_LOST], [STARTING]],
  ["no lost instance that was not probed", undefined, [STARTING]],
])("a name without a healthy instance leads to %s", (_name, dead, expected) => {
  const entry = { Assigned: "10.232.15.1", Targets: [STARTING], LostTargets: [LOST, OTHER_LOST] };
  const layout = { range: "10.232.0.0/14", groups: new Map([["default", [entry]]]) };
  expect(targetsOf({ layout, connected: [] }, dead).get(entry.Assigned)).toEqual(expected);
});
