import { expect, test } from "@jest/globals";

import { earlierAllocations } from "../src/reconciliation/predecessors.js";

test.each([
  ["is stopping", { DesiredStatus: "stop", ClientStatus: "running" }, ["old"]],
  ["is on a disconnected node", { DesiredStatus: "run", ClientStatus: "unknown" }, ["old"]],
  [
    "is still to move",
    { DesiredStatus: "run", ClientStatus: "running", DesiredTransition: { Migrate: true } },
    ["old"],
  ],
  ["stays, as its move was cancelled", { DesiredStatus: "run", ClientStatus: "running" }, []],
])(
  "after a replacement that never started, the next one follows an old copy unless that stays: it %s",
  (_, old, earlier) => {
    const view = { get: () => old };
    expect(earlierAllocations(view, { ClientStatus: "failed", PreviousAllocation: "old" })).toEqual(earlier);
  },
);
