import { afterAll, beforeAll, expect, test } from "@jest/globals";

import { runWorkload, scrape, type Series } from "../../support/peers/metrics-workload.js";
import { startSingleAgent, type Target } from "../../support/peers/target.js";
import { until } from "../../support/until.js";

let steppe: Target;
let atStart: Series[];
let later: Series[];

beforeAll(async () => {
  steppe = await startSingleAgent();
  atStart = await scrape(steppe);
  await runWorkload(steppe);
  await until(async () => valueOf((later = await scrape(steppe)), "nomad_blocked_evals_total_blocked") === 1);
});
afterAll(() => steppe.stop());

const valueOf = (all: Series[], name: string, wanted = {}) =>
  all.find(
    (one) => one.name === `nomad_${name}` && Object.entries(wanted).every(([key, value]) => one.labels[key] === value),
  )?.value;

test.each([
  ["nomad_heartbeat_invalidate_count", 0],
  ["nomad_plan_node_rejected", 0],
  ["nomad_plan_submit_count", 0],
  ["nomad_heartbeat_active", 1],
  ["raft_state_leader", 1],
  // The names of release 06cd51e.
  ["heartbeat_invalidate", 0],
  ["plan_node_rejected", 0],
  ["heartbeat_active", 1],
])("a new agent has %s at %d", (name, value) => {
  expect(valueOf(atStart, name)).toBe(value);
});

test.each([
  ["client_allocs_running", { job: "fails" }, 2],
  ["client_allocs_restart", { job: "fails" }, 1],
  ["client_allocs_failed", { job: "fails" }, 1],
  ["client_allocs_oom_killed", { job: "fails" }, 0],
  ["client_allocs_running", { parent_id: "parent" }, 1],
  ["client_allocs_complete", { job: "runs" }, 0],
  ["nomad_blocked_evals_job_cpu", { job: "large" }, 40],
  ["nomad_blocked_evals_memory", { datacenter: "dc1", node_pool: "default" }, 18_000_000],
  ["nomad_broker_batch_ready", {}, 0],
])("after some jobs, %s of %j is %d", (name, labels, value) => {
  expect(valueOf(later, name, labels)).toBe(value);
});

test("one child is complete", () => {
  const children = later.filter(({ name, labels }) => name === "nomad_client_allocs_complete" && labels["dispatch_id"]);
  expect(children.map(({ value }) => value).sort()).toEqual([0, 1]);
});

test("timers count what has happened", () => {
  expect(valueOf(later, "nomad_plan_submit_count")).toBeGreaterThanOrEqual(3);
  expect(valueOf(later, "nomad_worker_invoke_scheduler_batch_count")).toBeGreaterThanOrEqual(2);
  expect(valueOf(later, "raft_commitTime_count")).toBe(valueOf(later, "raft_apply"));
});
