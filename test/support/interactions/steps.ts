// The second and third columns of the table: how far a job has come, and what then happens to it.
import { call, type Cluster, findNode, setEligibility } from "./cluster.js";
import { countOf, type JobOptions } from "./jobs.js";
import type { Subject } from "./subject.js";

export type JobStep = (job: Subject) => Promise<unknown>;

export interface Stage {
  readonly options?: JobOptions;
  /** The cluster settles after each step. */
  readonly steps: readonly JobStep[];
}

const runA: JobStep = (job) => job.run("a");
const runB: JobStep = (job) => job.run("b");
const healthy: JobStep = (job) => job.markHealthy();

export const STAGES: Readonly<Record<string, Stage>> = {
  placing: { options: { waits: true }, steps: [runA] },
  running: { steps: [runA, healthy] },
  deploying: { steps: [runA, healthy, runB] },
  canaries: { options: { canaries: true }, steps: [runA, healthy, runB, healthy] },
  updated: { steps: [runA, healthy, runB, healthy, healthy] },
  stopped: { steps: [runA, healthy, (job) => job.stop()] },
  finished: { options: { exits: true }, steps: [runA] },
};

export interface Event {
  readonly options?: JobOptions;
  /** `n2` stays ineligible until the event. */
  readonly startsWithOneNode?: boolean;
  /** These steps happen once for all jobs. The cluster settles after each. */
  readonly cluster?: readonly ((cluster: Cluster) => Promise<unknown>)[];
  /** This step follows, for each job. */
  readonly job?: JobStep;
  /** The operator's first step after the event. */
  readonly undo?: JobStep;
}

async function drain(cluster: Cluster): Promise<void> {
  const DrainSpec = { Deadline: 2e9 };
  await call(cluster, `PUT /v1/node/${(await findNode(cluster, "n1"))?.ID}/drain`, { DrainSpec });
  await cluster.wait(4000);
}

async function slowDrain(cluster: Cluster): Promise<void> {
  await call(cluster, `PUT /v1/node/${(await findNode(cluster, "n1"))?.ID}/drain`, { DrainSpec: { Deadline: 0 } });
}

const ineligible = (cluster: Cluster) => setEligibility(cluster, "n1", "ineligible");
const eligible = (cluster: Cluster) => setEligibility(cluster, "n1", "eligible");
const pause = (cluster: Cluster) => cluster.pauseNode();
const resume = (cluster: Cluster) => cluster.resumeNode();
/** Longer than the jobs' reschedule delay. */
const delay = (cluster: Cluster) => cluster.wait(7000);
const DISCONNECTS = { lostAfterSeconds: 3600 };

export const EVENTS: Readonly<Record<string, Event>> = {
  drain: { cluster: [drain] },
  "drain and return": { cluster: [drain, eligible] },
  ineligible: { cluster: [ineligible] },
  "ineligible and update": { cluster: [ineligible], job: (job) => job.run("c") },
  "node joins": { startsWithOneNode: true, cluster: [(cluster) => setEligibility(cluster, "n2", "eligible")] },
  disconnect: { options: DISCONNECTS, cluster: [pause, delay] },
  reconnect: { options: DISCONNECTS, cluster: [pause, delay, resume] },
  "lost_after passes": { options: { lostAfterSeconds: 15 }, cluster: [pause, (cluster) => cluster.wait(20_000)] },
  "node lost": { cluster: [pause, delay] },
  "node returns": { cluster: [pause, delay, resume] },
  collection: { cluster: [(cluster) => cluster.request("PUT /v1/system/gc")] },
  "scale to 0": { job: (job) => job.scale(0), undo: (job) => job.scale(countOf(job.kind)) },
  revert: { job: (job) => job.revert() },
  "new leader": { cluster: [(cluster) => cluster.changeLeader()] },
  "slow drain": { cluster: [slowDrain] },
  "slow drain and deadline": { cluster: [slowDrain, drain] },
  "slow drain and node lost": { cluster: [slowDrain, pause, delay] },
  "slow drain and update": { cluster: [slowDrain], job: (job) => job.run("c") },
  "slow drain and scale": { cluster: [slowDrain], job: (job) => job.scale(0), undo: (job) => job.scale(2) },
  "slow drain and stop": { cluster: [slowDrain], job: (job) => job.stop() },
  "slow drain and new leader": { cluster: [slowDrain, (cluster) => cluster.changeLeader()] },
  rebalance: { job: (job) => job.rebalance() },
  "alloc stop": { job: (job) => job.stopAllocation() },
  "alloc reschedule": { job: (job) => job.stopAllocation("?reschedule=true") },
};
