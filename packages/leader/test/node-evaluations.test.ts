import { expect, test } from "@jest/globals";

import { makeJob, TestState } from "../../scheduler/test/fixtures.js";
import { ManualClock } from "../../shared/test/manual-clock.js";
import { nodeEvaluations } from "../src/nodes/node-evaluations.js";
import { TestLeader } from "./fixtures.js";

test.each(["sysbatch", "batch"])("a node's change evaluates a %s job until it has ended, also after a stop", (type) => {
  const cluster = new TestState();
  const node = cluster.addNode();
  const job = makeJob({ type, count: 1 });
  cluster.settle(cluster.register(job));
  const [alloc] = cluster.liveAllocs(job);
  const stop = { namespace: "default", jobID: job.ID, purge: false, evaluation: null, submitTimeNs: 0 };
  cluster.apply("jobDeregister", stop);
  cluster.settle(cluster.evaluation(job));
  const { clock, random } = new TestLeader(new ManualClock());
  const evaluated = () => nodeEvaluations({ state: cluster.store, clock, random }, node).map(({ JobID }) => JobID);
  // If the node is down, only that evaluation marks the allocation as lost.
  expect(evaluated()).toEqual([job.ID]);
  cluster.report(alloc, "complete");
  expect(evaluated()).toEqual([]);
});
