// The leader's grants for the default change_mode.
import { afterEach, beforeEach, expect, test } from "@jest/globals";
import { type Allocation, decode, type Job, TaskStateSchema } from "@steppe/structs";

import { ManualClock } from "../../../shared/test/manual-clock.js";
import { LeaderLoops } from "../../src/leader-loops.js";
import { makeJob, TestLeader } from "../fixtures.js";

const REQUEST = { Status: "waiting", Request: 1, Required: true };

let clock: ManualClock;
let leader: TestLeader;
let loops: LeaderLoops;

beforeEach(() => {
  clock = new ManualClock();
  leader = new TestLeader(clock);
  loops = new LeaderLoops(leader);
  loops.start();
  leader.addNode();
});
afterEach(() => loops.stop());

/** Lets the loops finish what they do, which takes several of their rounds. */
async function settle() {
  for (let round = 0; round < 12; round++) await clock.pass(100);
}

const web = (options: Parameters<typeof makeJob>[0] = {}) => makeJob({ count: 3, ...options });
const ask = (allocs: Allocation[], fields = {}) => report(allocs, "healthy", { ...REQUEST, ...fields });

function report(allocs: Allocation[], Health: string, RollingRestart?: object) {
  const TaskStates = { t: decode(TaskStateSchema, { State: "running", Health, RollingRestart }) };
  const updates = allocs.map(({ ID }) => ({ ID, ClientStatus: "running", ClientDescription: "", TaskStates }));
  leader.applyNow("allocClientUpdate", { allocs: updates, evaluations: [], nowNs: clock.nowMs() * 1e6 });
}

async function run(job: Job) {
  leader.register(job);
  await settle();
  leader.report(leader.live(job), "running", true);
  await settle();
  return leader.live(job);
}

async function granted() {
  await settle();
  return leader.live(web()).filter((one) => one.DesiredTransition?.RestartGranted);
}

test.each([
  ["goes on beside a copy that is down", 3, 1],
  ["spares the last copy that serves", 2, 0],
])("%s", async (_, count, expected) => {
  const [down, ...others] = await run(web({ count }));
  report([down!], "unhealthy");
  ask(others);
  expect(await granted()).toHaveLength(expected);
});

test("begins although no copy is known to serve", async () => {
  report(await run(web()), "unknown", REQUEST);
  expect(await granted()).toHaveLength(1);
});

test("does not wait for a copy that has no node", async () => {
  ask(await run(web({ count: 2, group: { Constraints: [{ Operand: "distinct_hosts" }] } })));
  expect(await granted()).toHaveLength(1);
});

test("takes no further copy after one has failed with the new value", async () => {
  const [first, ...others] = await run(web());
  ask([first!], { Status: "failed" });
  ask(others);
  expect(await granted()).toEqual([]);
});

test("begins with the oldest process", async () => {
  const copies = await run(web());
  copies.forEach((copy, at) => ask([copy], { OutdatedStart: `2027-01-0${9 - at}T00:00:00Z` }));
  expect((await granted()).map(({ ID }) => ID)).toEqual([copies[2]!.ID]);
});

test("begins with a copy that lacks a service's address, although its process is the newest", async () => {
  const copies = await run(web());
  copies.forEach((copy, at) => ask([copy], { OutdatedStart: `2027-01-0${9 - at}T00:00:00Z`, LacksService: at === 0 }));
  expect((await granted()).map(({ ID }) => ID)).toEqual([copies[0]!.ID]);
});
