import { expect, test } from "@jest/globals";

import { StorageCluster, userJob } from "./fixture.js";

test("a leader that cannot confirm its leadership detaches no volume", async () => {
  const cluster = new StorageCluster();
  try {
    await cluster.addNode("a");
    await cluster.create();
    const [writer] = await cluster.run(userJob("one"));
    await cluster.claim(writer!);
    await cluster.stop("one");
    cluster.controller.failures.set("ControllerUnpublishVolume", "INTERNAL");
    await cluster.release(writer!);
    cluster.controller.take();
    const { raft } = cluster.server.context;
    Object.assign(raft, { readIndex: () => Promise.reject(new Error("no quorum")) });
    cluster.controller.failures.clear();
    await cluster.pass(60_000);
    expect(cluster.controller.take()).toEqual([]);

    Object.assign(raft, { readIndex: () => Promise.resolve() });
    await cluster.pass(300_000);
    expect(cluster.controller.take()).toEqual(["ControllerUnpublishVolume ext-data vm-a"]);
  } finally {
    cluster.loops.stop();
  }
});
