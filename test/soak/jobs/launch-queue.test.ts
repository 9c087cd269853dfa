import { test } from "@jest/globals";

import { FeatureCluster } from "../../support/features/cluster.js";
import { checkQueue } from "../../support/features/queue.js";

test("of 1,000 dispatched jobs ten run at once, each once and in order, while the leader is killed twice", async () => {
  const cluster = await FeatureCluster.start(3, 2);
  try {
    await checkQueue(cluster, 1000);
  } finally {
    await cluster.processes.dispose();
  }
});
