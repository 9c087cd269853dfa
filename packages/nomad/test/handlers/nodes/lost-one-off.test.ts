import { afterEach, expect, test } from "@jest/globals";

import { A, B, BeatingCluster, jobOf } from "./beating-cluster.js";

let cluster: BeatingCluster;
afterEach(() => cluster.loops.stop());

const Meta = { compose_project: "shop", compose_one_off: "web" };

/** Runs the job of a detached `compose run` on node A, and lets that go down while node B has room. */
async function loseCommand() {
  cluster = await BeatingCluster.start({ nodes: [A] });
  const ReschedulePolicy = { Attempts: 0, Unlimited: false };
  const [alloc] = await cluster.run(jobOf("j", { ReschedulePolicy }, { Type: "batch", Meta }));
  await cluster.addNode(B);
  cluster.cutOff(A);
  await cluster.secondsUntil(A, "down");
  await cluster.pass(2);
  return alloc;
}

const runs = async () => (await cluster.server.ask("GET", "/v1/job/j/runs")).json.Finished;

test("a one-off command whose node is lost gets no second allocation, and has failed for that reason", async () => {
  const { ID } = await loseCommand();
  // A later evaluation finds the allocation lost already.
  await cluster.server.ask("PUT", "/v1/job/j/evaluate", { JobID: "j" });
  await cluster.pass(60);
  expect(cluster.allocations("j")).toMatchObject([{ ID, ClientStatus: "lost" }]);
  expect(await runs()).toMatchObject([{ Status: "failed", Reason: expect.stringMatching(/^node .* was lost/) }]);
});

test("its result counts if the node returns", async () => {
  const alloc = await loseCommand();
  cluster.reconnect(A);
  await cluster.pass(2);
  await cluster.report(alloc, "complete");
  await cluster.pass(60);
  expect(cluster.allocations("j")).toMatchObject([{ ID: alloc.ID, ClientStatus: "complete" }]);
  expect(await runs()).toMatchObject([{ Status: "complete" }]);
});
