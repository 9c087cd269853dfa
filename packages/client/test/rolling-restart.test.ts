import { expect, test } from "@jest/globals";

import { makeJob } from "../../scheduler/test/fixtures.js";
import { ManualClock } from "../../shared/test/manual-clock.js";
import { applyChangeMode } from "../src/runners/change-mode.js";
import { RollingRestarts } from "../src/runners/rolling-restart.js";

/** One copy of a job, whose task only counts its restarts. */
function copy({ job = {}, index = 0, health = "healthy", hasLeader = true, clock = new ManualClock() } = {}) {
  const Job = makeJob({ count: 3, ...job });
  const allocation = { ID: "8000", Name: `web.g[${index}]`, Job, DesiredTransition: { RestartGranted: 0 } };
  const task = {
    name: "t",
    handle: {},
    dead: false,
    restarts: 0,
    health,
    state: { State: "running", StartedAt: "first", RollingRestart: undefined },
    restart: () => task.restarts++,
    setRollingRestart(request) {
      task.state.RollingRestart = request;
      rolling.observe();
    },
  };
  const rolling = new RollingRestarts({
    owner: { allocation, group: Job.TaskGroups[0], tasks: new Map([["t", task]]) },
    checksHealthy: () => true,
    confirmRunning: () => [],
    health: () => task.health,
    ordersRestarts: () => hasLeader,
    clock,
  });
  const options = { requestRestart: (one) => rolling.requestFor(task, one), saved: () => Promise.resolve() };
  const change = (fields = {}) => applyChangeMode({ mode: "restart", reason: "changed", ...fields }, task, options);
  const grant = () => {
    allocation.DesiredTransition.RestartGranted++;
    rolling.observe();
  };
  return { task, rolling, clock, change, grant };
}

/** The second in which each of three copies restarts without a grant, while further changes arrive. */
async function restartSeconds(hasLeader: boolean, validMs?: number) {
  const clock = new ManualClock();
  const copies = [0, 1, 2].map((index) => copy({ index, hasLeader, clock }));
  for (const { change } of copies) await change({ expiryMs: validMs && clock.nowMs() + validMs });
  const seconds: number[] = [];
  for (let second = 1; second <= 100; second++) {
    clock.advance(1000);
    for (const [at, { task, change }] of copies.entries())
      if (task.restarts > 0) seconds[at] ??= second;
      else await change();
  }
  return seconds;
}

test.each(["service", "system"])("a serving copy of a %s job waits for the leader's grant", async (type) => {
  const { task, clock, change, grant } = copy({ job: { type } });
  await change();
  clock.advance(600_000);
  expect(task.restarts).toBe(0);
  grant();
  expect(task.restarts).toBe(1);
});

test.each([
  ["a single copy", { job: { count: 1 } }, {}],
  ["batch work", { job: { type: "batch" } }, {}],
  ["a group with max_parallel = 0", { job: { group: { Update: { MaxParallel: 0 } } } }, {}],
  ["a copy that is down", { health: "unhealthy" }, {}],
  ["a task that has lost its network", {}, { isUrgent: true }],
])("%s restarts at once, and holds up no other", async (_, options, fields) => {
  const { task, change } = copy(options);
  await change(fields);
  expect([task.restarts, task.state.RollingRestart]).toEqual([1, undefined]);
});

test("without a leader that orders them, the copies restart one after the other", async () => {
  expect(await restartSeconds(false)).toEqual([30, 60, 90]);
});

test("the copies restart one after the other before a credential expires, or soon after it is revoked", async () => {
  expect(await restartSeconds(true, 80_000)).toEqual([20, 40, 60]);
  expect(await restartSeconds(true, -1)).toEqual([8, 15, 23]);
});

test('change_mode = "rolling" waits for a leader', async () => {
  const { task, clock, change } = copy({ hasLeader: false });
  await change({ mode: "rolling" });
  clock.advance(600_000);
  expect(task.restarts).toBe(0);
});

test.each([
  ["starting", "waiting"],
  ["unhealthy", "restarting"],
])("at the next change, a restarted copy that is %s is %s", async (health, status) => {
  const { task, change, grant } = copy();
  await change();
  grant();
  [task.state.StartedAt, task.health] = ["second", health];
  await change();
  expect(task.state.RollingRestart.Status).toBe(status);
});

test("the old process's time to exit does not count towards healthy_deadline", async () => {
  const { task, rolling, clock, change, grant } = copy();
  await change();
  grant();
  clock.advance(600_000);
  expect(task.state.RollingRestart.Status).toBe("restarting");
  task.state.StartedAt = "second";
  rolling.observe();
  clock.advance(10_000);
  expect(task.state.RollingRestart.Status).toBe("done");
});

test.each([
  ["has started without a service", [true, false], true],
  ["still has the address from before the service's absence", [false, true], undefined],
])("a copy that %s tells the leader whether it lacks that service", async (_, changes, expected) => {
  const { task, change } = copy();
  for (const addsService of changes) await change({ addsService });
  expect([task.state.RollingRestart.Status, task.state.RollingRestart.LacksService]).toEqual(["waiting", expected]);
});
