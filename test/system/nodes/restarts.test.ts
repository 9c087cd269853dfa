import { expect } from "@jest/globals";

import { missingForTwoNodes } from "../../support/cluster-network/two-nodes.js";
import { unlessMissing } from "../../support/prerequisite.js";
import { checkRestartsInClusterNetwork } from "../../support/restarts/cluster-network.js";

// The soak tier tries every step. The release tier has the job that uses every hook.
unlessMissing(missingForTwoNodes).test("a group in the cluster network notices no end of its agent", async () => {
  expect((await checkRestartsInClusterNetwork(0.015)).join("\n")).toContain("hook networkHook");
});
