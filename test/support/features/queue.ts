import { writeFileSync } from "node:fs";

import { expect } from "@jest/globals";

import { until } from "../until.js";
import { type FeatureCluster, peakOf } from "./cluster.js";

const LIMIT = 10;

/** Dispatches children under `max_running`, and kills the leader twice while they run. */
export async function checkQueue(cluster: FeatureCluster, count: number): Promise<void> {
  // Each child waits until the test has opened the gate for its number.
  const gate = `${cluster.journalFile}.gate`;
  const script =
    'n=$NOMAD_META_n; echo "queue +$n" >>$JOURNAL; ' +
    `until [ -e ${gate}$((n * 3 / ${count})) ]; do sleep 0.1; done; echo "queue -$n" >>$JOURNAL`;
  const ParameterizedJob = { MaxRunning: LIMIT, MetaRequired: ["n"] };
  await cluster.run("queue", script, { job: { Type: "batch", ParameterizedJob } });
  let last = "";
  for (let n = 0; n < count; n++)
    last = (await cluster.json("/v1/job/queue/dispatch", { Meta: { n: String(n) } })).DispatchedJobID;
  await until(() => cluster.journal("queue").length === LIMIT, "the first children");
  const waiting = count - LIMIT;
  expect((await cluster.json(`/v1/job/${last}/why`)).Notes).toEqual([
    `it is number ${waiting} of ${waiting} in the queue of queue`,
  ]);
  expect((await cluster.json("/v1/job/queue/why")).Notes[0]).toMatch(`max_running is 10: ${waiting} more wait`);

  for (const third of [0, 1, 2]) {
    const before = cluster.journal("queue").length;
    writeFileSync(gate + String(third), "");
    await until(() => cluster.journal("queue").length > before, "progress");
    if (third < 2) await cluster.killLeader();
    for (let ended = third * (count / 3); ended < (third + 1) * (count / 3); ended += LIMIT)
      await until(() => cluster.journal("queue").filter((line) => line[0] === "-").length > ended, `child ${ended}`);
  }
  await until(async () => (await cluster.json("/v1/job/queue/summary")).Children.Dead === count, "all children");

  const lines = cluster.journal("queue");
  expect(peakOf(lines)).toBe(LIMIT);
  const starts = lines.filter((line) => line.startsWith("+")).map(Number);
  expect([...starts].sort((a, b) => a - b)).toEqual(Array.from({ length: count }, (_, n) => n));
  let ended = 0;
  const early = lines.filter((line) => (line.startsWith("-") ? ended++ < 0 : Number(line) >= ended + LIMIT));
  expect(early).toEqual([]);
}
