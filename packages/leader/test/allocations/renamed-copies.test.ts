import { expect, test } from "@jest/globals";

import { Cluster } from "../../../scheduler/test/released-job.js";
import { canBeSpared } from "../../src/allocations/rolling-restart.js";

test("the copies under a group's old and new name share one max_parallel", () => {
  const named = (Name: string) => ({ count: 3, group: { Name, Update: { MaxParallel: 1 } } });
  const cluster = new Cluster(named("g"), 3);
  const spared = () => cluster.live().map((alloc) => `${alloc.TaskGroup} ${canBeSpared(cluster.store, alloc)}`);
  cluster.release("b", named("h"));
  cluster.setDeployment("paused");
  expect(spared()).toEqual(["g false", "g false", "h true"]);
  cluster.becomeHealthy();
  expect(spared()).toEqual(["g true", "g true", "h true"]);
});
