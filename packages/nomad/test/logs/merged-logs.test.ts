import { Readable } from "node:stream";

import { expect, test } from "@jest/globals";
import { NODE_LOGS_ATTRIBUTE, parseLogQuery } from "@steppe/job-logs";
import { makeRequest } from "@steppe/pipeline";

import { ManualClock } from "../../../shared/test/manual-clock.js";
import { LeaderLoops } from "../../../leader/src/leader-loops.js";
import { makeJob, TestLeader } from "../../../leader/test/fixtures.js";
import { MergedLogs } from "../../src/logs/merged-logs.js";

/** Node `a` has written 1 and 3, and node `b` 2 and 4, two seconds apart. The clock of `b` is off by `skewMs`. */
async function readWithSkew(skewMs: number) {
  const clock = new ManualClock();
  const leader = new TestLeader(clock);
  for (const Name of ["a", "b"])
    leader.addNode({ Name, Attributes: { [NODE_LOGS_ATTRIBUTE]: "true", "driver.raw_exec": "1" } });
  const job = makeJob({ type: "system" });
  const loops = new LeaderLoops(leader);
  loops.start();
  leader.register(job);
  await clock.pass(1000);
  loops.stop();

  const serve = ({ ID, Name }) => {
    const alloc = leader.live(job).find(({ NodeID }) => NodeID === ID)!;
    const nodeMs = clock.nowMs() + (Name === "b" ? skewMs : 0);
    const origin = { JobID: job.ID, AllocID: alloc.ID, AllocName: alloc.Name, Task: "t", Type: "stdout", File: 0 };
    const lines = (Name === "a" ? [1, 3] : [2, 4]).map((number) => {
      const Time = new Date(nodeMs - 10_000 + number * 2000).toISOString();
      return { ...origin, Time, Offset: number, Data: String(number) };
    });
    const frames = [{ Now: new Date(nodeMs).toISOString(), Allocations: [alloc.ID] }, ...lines];
    const text = frames.map((frame) => `${JSON.stringify(frame)}\n`).join("");
    return Promise.resolve({ status: 200, headers: {}, body: Readable.from([Buffer.from(text)]) });
  };
  const logs = new MergedLogs(
    {
      context: { state: leader.state, clock, nodeAgents: { serve } },
      source: makeRequest({ url: "/v1/job/web/logs" }),
      namespace: job.Namespace,
      jobId: job.ID,
      createIndex: 0,
      query: parseLogQuery(new Map([["lines", "all"]]), clock.nowMs()),
    },
    new AbortController().signal,
  );
  const frames = [];
  for await (const batch of logs.batches()) frames.push(...batch);
  return { lines: frames.flatMap(({ Data }) => Data ?? []), notices: frames.flatMap(({ Notice }) => Notice ?? []) };
}

test.each([
  [90_000, "1m30s ahead"],
  [-90_000, "1m30s behind"],
  [3000, "3s ahead"],
])("the lines of a node whose clock is off by %i ms are in order, and the reader is told", async (skewMs, text) => {
  expect(await readWithSkew(skewMs)).toEqual({
    lines: ["1", "2", "3", "4"],
    notices: [expect.stringMatching(`^Node b .* has a clock that is ${text}`)],
  });
});

test("a difference below a second is not reported", async () => {
  expect(await readWithSkew(900)).toEqual({ lines: ["1", "2", "3", "4"], notices: [] });
});
