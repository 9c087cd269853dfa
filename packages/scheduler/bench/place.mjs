// Placements per second of one job, by number of nodes: `node packages/scheduler/bench/place.mjs [allocations] [nodes...]`.
// Needs the build (`npx tsc -b packages/scheduler`). Measure on a quiet machine.
import { fileURLToPath } from "node:url";

import { seededRandom } from "@steppe/shared";
import { encodeCommand, StateStore } from "@steppe/state";
import { canonicalizeJob, decode, decodeJob, NodeSchema } from "@steppe/structs";
import { schedule, SchedulerCache } from "../dist/index.js";

const nowMs = Date.now();

export function makeState(nodes, random) {
  const store = new StateStore();
  let index = 100;
  const apply = (name, payload) => {
    const [result] = store.apply([{ index: ++index, term: 1, data: encodeCommand(name, payload) }]);
    if (result instanceof Error) throw result;
  };
  for (let i = 0; i < nodes; i++) {
    const node = decode(NodeSchema, {
      ID: random.uuid(),
      Name: `node-${i}`,
      SecretID: random.uuid(),
      Attributes: { "kernel.name": "linux" },
      ComputedClass: `v1:${i % 10}`,
      Drivers: { mock_driver: { Detected: true, Healthy: true } },
      NodeResources: { Cpu: { CpuShares: 40000 }, Memory: { MemoryMB: 131072 }, Disk: { DiskMB: 1048576 } },
      Status: "ready",
    });
    apply("nodeRegister", { node, nowMs, evaluations: [] });
  }
  return { store, apply };
}

export function makeJob(id, type, jobCount) {
  const task = { Name: "t", Driver: "mock_driver", Resources: { CPU: 20, MemoryMB: 32 } };
  const group = { Name: "g", Count: jobCount, EphemeralDisk: { SizeMB: 10 }, Tasks: [task] };
  return canonicalizeJob(decodeJob({ ID: id, Type: type, Datacenters: ["*"], TaskGroups: [group] }), {});
}

export function makeEvaluation(random, job) {
  const times = { CreateIndex: 0, ModifyIndex: 0, CreateTime: 0, ModifyTime: 0 };
  return {
    ID: random.uuid(),
    Namespace: "default",
    Priority: 50,
    Type: job.Type,
    TriggeredBy: "job-register",
    JobID: job.ID,
    Status: "pending",
    ...times,
  };
}

/** Runs an evaluation; the longest time between two yields is what the event loop would be held for. */
export function measure(view, evaluation, context) {
  const began = performance.now();
  let longestMs = 0;
  let last = began;
  const steps = schedule(view, evaluation, context);
  for (;;) {
    const step = steps.next();
    const now = performance.now();
    longestMs = Math.max(longestMs, now - last);
    last = now;
    if (step.done) return { result: step.value, ms: now - began, longestMs };
  }
}

/** Places one job's allocations on so many nodes. */
export function measurePlacements(nodes, count, type) {
  const random = seededRandom(nodes);
  const { store, apply } = makeState(nodes, random);
  const job = makeJob("bench", type, count);
  const evaluation = makeEvaluation(random, job);
  apply("jobRegister", { job, evaluation });
  const scope = { nowMs, random, cache: new SchedulerCache() };
  const { result, ms, longestMs } = measure(store.snapshotView(), evaluation, scope);
  const placed = [...result.plan.placed.values()].reduce((sum, list) => sum + list.length, 0);
  return { placed, ms, longestMs, perSecond: (placed / ms) * 1000 };
}

function main([allocations = "10000", ...sizes]) {
  for (const nodes of sizes.length > 0 ? sizes.map(Number) : [500, 1000, 5000, 10000]) {
    for (const type of ["service", "batch"]) {
      const { placed, ms, longestMs, perSecond } = measurePlacements(nodes, Number(allocations), type);
      console.log(
        `${type.padEnd(8)} ${String(nodes).padStart(6)} nodes: ${placed} placed in ${ms.toFixed(0)} ms = ${Math.round(perSecond)}/s; longest slice ${longestMs.toFixed(1)} ms`,
      );
    }
  }
}

if (process.argv[1] === fileURLToPath(import.meta.url)) main(process.argv.slice(2));
