import { expect, test } from "@jest/globals";
import { type Clock, systemClock } from "@steppe/shared";

import { jobInput, TestServer, uuid } from "../fixture.js";
import { addWorker } from "../scheduling.js";

/** Counts the points at which a plan can let the event loop run. Each step takes a whole time slice on this clock. */
async function countSlices(groups: number, Diff: boolean): Promise<number> {
  let [slices, monotonicMs] = [0, 0];
  const clock: Clock = {
    ...systemClock,
    monotonicMs: () => (monotonicMs += 5),
    immediate: (resume) => {
      slices++;
      systemClock.immediate(resume);
    },
  };
  const server = new TestServer(clock);
  await addWorker(server, uuid("a"));
  const Tasks = [{ Name: "t", Driver: "mock_driver", Resources: { CPU: 1, MemoryMB: 10 } }];
  const TaskGroups = Array.from({ length: groups }, (_, at) => ({ Name: `g${at}`, Tasks }));
  const { status } = await server.ask("PUT", "/v1/job/big/plan", { Job: jobInput("big", { TaskGroups }), Diff });
  expect(status).toBe(200);
  return slices;
}

test.each([
  ["reconciles, places and serializes", false, 3],
  ["also compares, annotates and serializes the difference of", true, 6],
])("a plan %s each group in a step of its own", async (_name, Diff, stepsPerGroup) => {
  const added = (await countSlices(40, Diff)) - (await countSlices(20, Diff));
  expect(added).toBeGreaterThanOrEqual(20 * stepsPerGroup);
});
