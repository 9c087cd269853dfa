// Runs the table of outcomes.txt on real processes: on Nomad, to record and check its outcomes, and on Steppe, to
// check that the simulated node agents of the quick test behave like real ones. A round takes about two minutes.
import { fileURLToPath } from "node:url";

import { describe, expect, test } from "@jest/globals";

import { JOB_KINDS } from "../../support/interactions/jobs.js";
import { RealCluster } from "../../support/interactions/real-cluster.js";
import { runRound } from "../../support/interactions/round.js";
import { byCell, ROUNDS, type Row } from "../../support/interactions/table.js";
import { missingPrograms, unlessMissing } from "../../support/prerequisite.js";

const STEPPE = fileURLToPath(new URL("../../../packages/cli/bin/steppe.js", import.meta.url));
const ROUND_TIMEOUT_MS = 900_000;
const NOMAD_ROUNDS = ROUNDS.map(({ event, rows }) => ({
  event,
  rows: rows.filter(({ job }) => JOB_KINDS[job].extensions === undefined),
})).filter(({ rows }) => rows.length > 0);

function testRounds(rounds: typeof ROUNDS, expected: (row: Row) => string, executable?: string): void {
  test.concurrent.each(rounds)(
    "$event",
    async ({ event, rows }) => {
      const cluster = await RealCluster.start(event === "new leader" ? 3 : 1, executable);
      try {
        expect(byCell(rows, await runRound(cluster, event, rows))).toEqual(byCell(rows, rows.map(expected)));
      } finally {
        await cluster.stop();
      }
    },
    ROUND_TIMEOUT_MS,
  );
}

unlessMissing(missingPrograms("nomad")).describe("Nomad", () =>
  testRounds(NOMAD_ROUNDS, (row) => (row.nomad ?? row).outcome),
);

describe("Steppe", () => testRounds(ROUNDS, (row) => row.outcome, STEPPE));
