// The heap of a running allocation, as applied and as loaded from a snapshot:
// `node --expose-gc packages/scheduler/bench/allocation-heap.mjs [allocations]`. Needs the build.
import { fileURLToPath } from "node:url";

import { seededRandom } from "@steppe/shared";
import { StateStore, stateHeapBytes } from "@steppe/state";
import { AllocClientUpdateSchema, decode } from "@steppe/structs";
import { SchedulerCache } from "../dist/index.js";
import { makeEvaluation, makeJob, makeState, measure } from "./place.mjs";

const JOB_SIZE = 100;
const PER_NODE = 20;
const total = Number(process.argv[2] ?? 20_000);
const random = seededRandom(1);
let nowMs = Date.UTC(2026, 0, 1);

/** What a node agent reports about a healthy allocation with one task. */
function report({ ID }) {
  const event = (Type, DisplayMessage, more) => ({ Type, DisplayMessage, Time: ++nowMs * 1e6, Details: {}, ...more });
  const message = "Building Task Directory";
  const Events = [
    event("Received", "Task received by client"),
    event("Task Setup", message, { Message: message, Details: { message } }),
    event("Started", "Task started by client"),
  ];
  const now = new Date(nowMs).toISOString();
  return decode(AllocClientUpdateSchema, {
    ID,
    ClientStatus: "running",
    ClientDescription: "Tasks are running",
    TaskStates: { t: { State: "running", StartedAt: now, Events } },
    NetworkStatus: {},
    DeploymentStatus: { Healthy: true, Timestamp: now },
  });
}

function runJob({ store, apply }, id, cache) {
  const job = makeJob(id, "service", JOB_SIZE);
  const evaluation = makeEvaluation(random, job);
  apply("jobRegister", { job, evaluation });
  const { plan } = measure(store.snapshotView(), evaluation, { nowMs, random, cache }).result;
  const allocsPlaced = [...plan.placed.values()].flat();
  const rest = { allocsUpdated: [], deploymentUpdates: [], evaluations: [] };
  const { deployment, snapshotIndex } = plan;
  apply("planApply", { plans: [{ evalID: evaluation.ID, snapshotIndex, allocsPlaced, deployment, ...rest }] });
  apply("allocClientUpdate", { allocs: allocsPlaced.map(report), evaluations: [], nowNs: nowMs * 1e6 });
}

export function runJobs(state, prefix, count) {
  const cache = new SchedulerCache();
  for (let placed = 0; placed < count; placed += JOB_SIZE) runJob(state, `${prefix}-${placed}`, cache);
  // The history of recent changes has a fixed limit.
  state.store.dropHistory();
}

function heapBytes() {
  globalThis.gc();
  return process.memoryUsage().heapUsed;
}

function estimatedBytes(store) {
  const steps = stateHeapBytes(store.snapshotView());
  for (let step = steps.next(); ; step = steps.next()) if (step.done) return step.value;
}

async function measureStates() {
  const state = makeState(total / PER_NODE, random);
  // The first jobs compile the code, which is on the heap too.
  runJobs(state, "first", total / 4);
  const [empty, emptyEstimate] = [heapBytes(), estimatedBytes(state.store)];
  const before = await snapshotOf(state.store);
  runJobs(state, "service", total);
  const applied = (heapBytes() - empty) / total;
  const estimated = (estimatedBytes(state.store) - emptyEstimate) / total;
  return { applied, estimated, before, after: await snapshotOf(state.store) };
}

async function snapshotOf(store) {
  const chunks = [];
  for await (const chunk of store.snapshotChunks()) chunks.push(chunk);
  return chunks;
}

async function main() {
  const { applied, estimated, before, after } = await measureStates();
  const restarted = new StateStore();
  await restarted.restore(before);
  const empty = heapBytes();
  await restarted.restore(after);
  const loaded = (heapBytes() - empty) / total;
  console.log(JSON.stringify({ applied, loaded, estimated, allocations: restarted.count("allocations") }));
}

if (process.argv[1] === fileURLToPath(import.meta.url)) await main();
