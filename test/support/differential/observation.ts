// What the differential driver reads from a program. It reads all jobs with two requests, because polls cost more than
// the moves.
import { setTimeout as sleep } from "node:timers/promises";

import type { Target } from "../peers/target.js";

/** Nomad's deployment watcher collects changes for a second. */
const QUIET_MS = 3000;
const POLL_MS = 1500;
/** Whatever still changes after this time is part of the outcome. */
const SETTLE_MAX_MS = 240_000;

/** One job's state, by names. */
export interface Observation {
  readonly version: number;
  readonly status: string;
  /** The version and status of the newest deployment, or `none`. */
  readonly deployment: string;
  /** The name, version and node of each allocation that runs or is about to, sorted. */
  readonly live: readonly string[];
  /** How many allocations the job has ever had. */
  readonly created: number;
}

export interface JobState {
  readonly observation: Observation;
  readonly deploymentID: string;
  /** In the order of `live`. */
  readonly liveIDs: readonly string[];
}

interface Allocation {
  readonly ID: string;
  readonly Name: string;
  readonly JobID: string;
  readonly JobVersion: number;
  readonly NodeName: string;
  readonly DesiredStatus: string;
  readonly ClientStatus: string;
  readonly DeploymentStatus: { readonly Canary: boolean } | null;
}

interface JobStatus {
  readonly ID: string;
  readonly Version: number;
  readonly Status: string;
  readonly LatestDeployment: { readonly ID: string; readonly JobVersion: number; readonly Status: string } | null;
}

const isLive = ({ ClientStatus }: Allocation): boolean => ClientStatus === "pending" || ClientStatus === "running";
const isInTransition = (alloc: Allocation): boolean =>
  isLive(alloc) && (alloc.ClientStatus === "pending" || alloc.DesiredStatus !== "run");

/** Waits until nothing is pending and nothing has changed for a while, and returns the state of each job. */
export async function observe(target: Target): Promise<Map<string, JobState>> {
  const endMs = performance.now() + SETTLE_MAX_MS;
  for (;;) {
    await untilQuiet(target, endMs);
    const allocs = await target.json<Allocation[]>("GET /v1/allocations?task_states=false");
    if (allocs.some(isInTransition) && performance.now() < endMs) continue;
    const jobs = await target.json<JobStatus[]>("GET /v1/jobs/statuses");
    return new Map(
      jobs.map((job) => [
        job.ID,
        stateOf(
          job,
          allocs.filter(({ JobID }) => JobID === job.ID),
        ),
      ]),
    );
  }
}

async function untilQuiet(target: Target, endMs: number): Promise<void> {
  let [last, sinceMs] = ["", performance.now()];
  while (performance.now() - sinceMs < QUIET_MS && performance.now() < endMs) {
    await sleep(POLL_MS);
    const indexes = [];
    for (const list of ["allocations", "deployments", "evaluations"]) {
      const response = await target.request(`GET /v1/${list}?per_page=1`);
      await response.arrayBuffer();
      indexes.push(response.headers.get("X-Nomad-Index"));
    }
    const hasChanged = indexes.join() !== last;
    if (hasChanged || (await target.json<unknown[]>("GET /v1/evaluations?status=pending&per_page=1")).length > 0)
      [last, sinceMs] = [indexes.join(), performance.now()];
  }
}

function stateOf({ Version, Status, LatestDeployment: latest }: JobStatus, allocs: readonly Allocation[]): JobState {
  const describe = ({ Name, JobVersion, NodeName, DeploymentStatus }: Allocation): string =>
    `${Name.slice(Name.indexOf(".") + 1)} v${JobVersion} ${NodeName}${DeploymentStatus?.Canary ? " canary" : ""}`;
  const live = allocs
    .filter(isLive)
    .map((alloc) => ({ id: alloc.ID, text: describe(alloc) }))
    .sort((a, b) => (a.text < b.text ? -1 : 1));
  return {
    observation: {
      version: Version,
      status: Status,
      deployment: latest ? `v${latest.JobVersion} ${latest.Status}` : "none",
      live: live.map(({ text }) => text),
      created: allocs.length,
    },
    deploymentID: latest?.ID ?? "",
    liveIDs: live.map(({ id }) => id),
  };
}
