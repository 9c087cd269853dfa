import { expect, test } from "@jest/globals";

import { ConfChangeType } from "../src/conf-change.js";
import { restoreMembership, simpleChange } from "../src/membership.js";
import { Tracker } from "../src/tracker.js";
import { emptyConfState } from "../src/memory-storage.js";

test("a learner becomes a voter when the change is applied, not when it is checked", () => {
  const tracker = new Tracker(10, Infinity);
  const start = restoreMembership(tracker, 1, { ...emptyConfState, voters: [1], learners: [2] });
  tracker.switchTo(start.config, start.progress);
  const { config, progress } = simpleChange(tracker, 1, [{ type: ConfChangeType.addNode, nodeId: 2 }]);
  expect(tracker.progress.get(2).isLearner).toBe(true);
  tracker.switchTo(config, progress);
  expect(tracker.progress.get(2).isLearner).toBe(false);
});
