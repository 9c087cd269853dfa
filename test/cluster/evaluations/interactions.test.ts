// Tags: never-repeat
import { expect, test } from "@jest/globals";

import { runRound } from "../../support/interactions/round.js";
import { SimulatedCluster } from "../../support/interactions/simulated-cluster.js";
import { byCell, REASONS, ROUNDS, ROWS } from "../../support/interactions/table.js";

test.each(ROUNDS)("every kind of job, in every stage, meets the event: $event", async ({ event, rows }) => {
  const cluster = await SimulatedCluster.start();
  try {
    const right = rows.map(({ outcome }) => outcome);
    expect(byCell(rows, await runRound(cluster, event, rows))).toEqual(byCell(rows, right));
  } finally {
    await cluster.stop();
  }
});

test("every difference from Nomad has a reason, and every reason a difference", () => {
  expect(new Set(ROWS.flatMap(({ nomad }) => nomad?.reason ?? []))).toEqual(new Set(REASONS.keys()));
  expect(ROWS.filter(({ nomad, outcome }) => nomad?.outcome === outcome)).toEqual([]);
});
