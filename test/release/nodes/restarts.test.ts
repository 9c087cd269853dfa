import { unlessMissing } from "../../support/prerequisite.js";
import { checkRestarts } from "../../support/restarts/property.js";
import { missingForRestarts } from "../../support/restarts/restarted-node.js";

const { test } = unlessMissing(missingForRestarts);

// The soak tier tries every step.
test("a job that uses every hook notices no end of its agent, with the built-in catalog and the mesh", async () => {
  await checkRestarts({ externalConsul: false, share: 0.02 });
});

test("a job that uses every hook notices no end of its agent, with a real Consul", async () => {
  await checkRestarts({ externalConsul: true, share: 0 });
});
