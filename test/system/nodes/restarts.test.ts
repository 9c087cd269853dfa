import { expect } from "@jest/globals";

import { missingForTwoNodes } from "../../support/cluster-network/two-nodes.js";
import { unlessMissing } from "../../support/prerequisite.js";
import { checkRestartsInClusterNetwork } from "../../support/restarts/cluster-network.js";
import { checkRestarts } from "../../support/restarts/property.js";
import { missingForRestarts } from "../../support/restarts/restarted-node.js";

const { test } = unlessMissing(missingForRestarts);

// The soak tier tries every step.
test("a job that uses every hook notices no end of its agent, with the built-in catalog and the mesh", async () => {
  await checkRestarts({ externalConsul: false, share: 0.02 });
});

unlessMissing(missingForTwoNodes).test("a group in the cluster network notices no end of its agent", async () => {
  expect((await checkRestartsInClusterNetwork(0.015)).join("\n")).toContain("hook networkHook");
});
