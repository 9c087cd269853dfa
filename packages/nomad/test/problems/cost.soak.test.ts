// The processor time of the list on a leader with 5,000 jobs. Only the list's own calls are counted.
import { expect, test } from "@jest/globals";
import { PROBLEM_INTERVAL_MS } from "@steppe/leader";
import type { Change } from "@steppe/state";
import { type Allocation, decode, TaskEventSchema } from "@steppe/structs";

import { ManualClock } from "../../../shared/test/manual-clock.js";
import type { ProblemMonitor } from "../../src/problems/problem-monitor.js";
import { secretOf, TestServer } from "../handlers/fixture.js";
import { addWorker, settle } from "../handlers/scheduling.js";
import { serviceJob } from "./problem-cluster.js";

const [JOBS, COPIES, NODES] = [5000, 2, 100];
/** It has one full pass. */
const PERIOD_MS = 10 * 60_000;
const CHANGES_PER_RUN = 50;

test("with 5,000 jobs the list takes less than 1% of a core", async () => {
  const clock = new ManualClock();
  const server = new TestServer(clock);
  for (let n = 0; n < NODES; n++)
    await addWorker(server, `${String(n).padStart(8, "0")}-1111-4111-8111-111111111111`, { Name: `node-${n}` });
  for (let n = 0; n < JOBS; n++)
    await server.send("PUT /v1/jobs", { Job: serviceJob(`job-${n}`, { Count: COPIES, Update: { MaxParallel: 0 } }) });
  settle(server);
  const allocations = [...server.state.scan("allocations")];
  expect(allocations).toHaveLength(JOBS * COPIES);

  async function report(rows: readonly Allocation[], State: string, types: string[], Restarts = 0): Promise<void> {
    const Events = types.map((Type) => decode(TaskEventSchema, { Type, Time: clock.nowMs() * 1e6, ExitCode: 1 }));
    for (const [nodeID, own] of Map.groupBy(rows, ({ NodeID }) => NodeID)) {
      const Allocs = own.map(({ ID }) => ({ ID, ClientStatus: State, TaskStates: { t: { State, Events, Restarts } } }));
      await server.send(`PUT /v1/node/${nodeID}/allocations`, { Allocs }, secretOf(nodeID));
    }
  }

  const monitor = server.context.problems as ProblemMonitor;
  const batches: (readonly Change[])[] = [];
  server.state.subscribe((changes) => void batches.push(changes));

  /** Besides the loop, the first page requests the list, and ten healthy allocations change each second. */
  async function measure(name: string, healthy: readonly Allocation[], problems: number): Promise<number> {
    monitor.setLeading(true);
    batches.length = 0;
    let usedMs = 0;
    for (let run = 0; run < PERIOD_MS / PROBLEM_INTERVAL_MS; run++) {
      const from = (run * CHANGES_PER_RUN) % Math.max(1, healthy.length);
      await report(healthy.slice(from, from + CHANGES_PER_RUN), "running", ["Started"]);
      const before = process.cpuUsage();
      for (const changes of batches.splice(0)) monitor.observe(changes);
      const changes = await monitor.review();
      clock.advance(PROBLEM_INTERVAL_MS / 2);
      const { text } = await server.send("GET /v1/problems");
      clock.advance(PROBLEM_INTERVAL_MS / 2);
      const { user, system } = process.cpuUsage(before);
      usedMs += (user + system) / 1000;
      if (changes.records.length > 0) server.apply("problemsUpdate", changes);
      if (run === 0) expect(JSON.parse(text)).toMatchObject({ Problems: { length: problems } });
    }
    const percent = (100 * usedMs) / PERIOD_MS;
    process.stdout.write(`${name}: ${Math.round(usedMs)} ms in ten minutes, ${percent.toFixed(2)}% of a core\n`);
    return percent;
  }

  await report(allocations, "running", ["Started"]);
  expect(await measure("all well", allocations, 0)).toBeLessThan(1);
  const crashes = ({ JobID }: Allocation): boolean => /[05]$/.test(JobID);
  await report(allocations.filter(crashes), "pending", ["Terminated", "Restarting"], 2);
  const healthy = allocations.filter((alloc) => !crashes(alloc));
  expect(await measure("1,000 jobs crash", healthy, JOBS / 5)).toBeLessThan(1);
});
