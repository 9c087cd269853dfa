import { missingForTwoNodes } from "../../support/cluster-network/two-nodes.js";
import { unlessMissing } from "../../support/prerequisite.js";
import { checkRestartsInClusterNetwork } from "../../support/restarts/cluster-network.js";
import { checkRestarts } from "../../support/restarts/property.js";
import { missingForRestarts } from "../../support/restarts/restarted-node.js";

for (const externalConsul of [false, true])
  unlessMissing(missingForRestarts).test(
    `a job notices no end of its agent at any step, with ${externalConsul ? "a real Consul" : "the built-in catalog"}`,
    async () => {
      const tried = await checkRestarts({ externalConsul, share: 1 });
      process.stdout.write(`The agent was ended at ${tried.length} steps:\n${tried.join("\n")}\n`);
    },
    3 * 3600_000,
  );

unlessMissing(missingForTwoNodes).test(
  "a group in the cluster network notices no end of its agent at any step",
  async () => {
    const tried = await checkRestartsInClusterNetwork(1);
    process.stdout.write(`The agent was ended at ${tried.length} steps:\n${tried.join("\n")}\n`);
  },
);
