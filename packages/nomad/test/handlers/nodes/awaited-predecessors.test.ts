import { afterEach, expect, test } from "@jest/globals";

import { A, B, BeatingCluster, jobOf, pinnedTo } from "./beating-cluster.js";

let cluster: BeatingCluster;
afterEach(() => cluster.loops.stop());

async function assignmentOfB() {
  const { json, headers } = await cluster.asNode(B, "GET", "assignments");
  return { awaited: json[0].AwaitedAllocation, index: Number(headers["X-Nomad-Index"]) };
}

test.each([
  ["has exited", (old) => cluster.report(old, "complete")],
  ["has lost its node", () => (cluster.cutOff(A), cluster.secondsUntil(A, "down"))],
  ["is on a purged node", () => (cluster.cutOff(A), cluster.server.ask("PUT", `/v1/node/${A}/purge`))],
])("a replacement on another node waits until its predecessor %s", async (_name, end) => {
  cluster = await BeatingCluster.start();
  const [old] = await cluster.run(jobOf("j", pinnedTo(A)));
  await cluster.register(jobOf("j", pinnedTo(B)));
  await cluster.pass(2);
  const before = await assignmentOfB();
  await cluster.report(old, "running");
  expect(await assignmentOfB()).toEqual(before);
  await end(old);
  await cluster.pass(2);
  const after = await assignmentOfB();
  expect([before.awaited, after.awaited]).toEqual([old.ID, undefined]);
  expect(after.index).toBeGreaterThan(before.index);
});
