import type { ResponseOf } from "@steppe/api";
import { type Clock, sleep, systemClock } from "@steppe/shared";
import type { Evaluation } from "@steppe/structs";

import type { Invocation } from "../../invocation.js";
import { readThroughOutage } from "../../outage.js";

type AllocationStub = ResponseOf<"listEvaluationAllocations">[number];

const START_FAILURE = /^(Setup|Driver) Failure$/;
/** The refusals of the node agent and of a container engine. A port of another allocation is about to be free. */
const PORT_REFUSAL = /is already in use on this node: (?!another allocation)|bind: address already in use/;
/** A node claims the ports when the previous allocation has stopped, and an engine after it has pulled the image. */
const CLAIM_WAIT_MS = { usual: 5000, longest: 300_000 };
const CLAIM_POLL_MS = { usual: 200, delayed: 1000 };
/** After these events the node has claimed the ports. The task may now wait for a job that the caller runs next. */
const WAITS_AFTER_CLAIM: ReadonlySet<string> = new Set(["Template", "Waiting for Volume", "Task hook failed"]);

/** Whether the reason is a port that a program of the node has. No retry on that node can help. */
export const isPortRefusal = (reason: string): boolean => PORT_REFUSAL.test(reason);

export interface PortClaims {
  readonly refusals: readonly string[];
  /** The IDs of the allocations that had not come to their ports when the wait ended. */
  readonly undecided: readonly string[];
}

type Evaluated = Pick<Evaluation, "ID" | "DeploymentID" | "JobID">;

/** Waits until the job's allocations have their ports. `onDelay` is called once, if that takes a while. */
export async function awaitPortClaims(
  invocation: Invocation,
  evaluation: Evaluated,
  onDelay: () => void,
  clock: Clock = systemClock,
): Promise<PortClaims> {
  const startMs = clock.monotonicMs();
  const readAllocations = await allocationReader(invocation, evaluation);
  let isDelayed = false;
  for (;;) {
    const all = await readThroughOutage(invocation, readAllocations);
    const wanted = all.filter(({ DesiredStatus }) => DesiredStatus === "run");
    const refusals = startFailuresOf(wanted).filter(isPortRefusal);
    const undecided = wanted.filter(isStarting).map(({ ID }) => ID);
    if (refusals.length > 0 || undecided.length === 0) return { refusals, undecided: [] };
    const waitedMs = clock.monotonicMs() - startMs;
    if (waitedMs >= CLAIM_WAIT_MS.longest) return { refusals, undecided };
    if (waitedMs >= CLAIM_WAIT_MS.usual && !isDelayed) {
      // The deployment shows a later refusal.
      if (evaluation.DeploymentID) return { refusals, undecided: [] };
      isDelayed = true;
      onDelay();
    }
    await sleep(clock, isDelayed ? CLAIM_POLL_MS.delayed : CLAIM_POLL_MS.usual);
  }
}

/** The evaluation of a repeated command places nothing, so without a deployment the whole version counts. */
async function allocationReader(
  invocation: Invocation,
  { ID, DeploymentID, JobID: id }: Evaluated,
): Promise<() => Promise<readonly AllocationStub[]>> {
  const { api } = invocation;
  if (DeploymentID) return () => api.request("listEvaluationAllocations", { id: ID });
  const { Version } = await readThroughOutage(invocation, () => api.request("getJob", { id }));
  const isCurrent = ({ JobVersion, NextAllocation }: AllocationStub): boolean =>
    JobVersion >= Version && !NextAllocation;
  return async () => (await api.request("listJobAllocations", { id })).filter(isCurrent);
}

function isStarting({ ClientStatus, TaskStates }: AllocationStub): boolean {
  const states = Object.values(TaskStates ?? {});
  // An allocation is also pending while its tasks restart.
  if (states.length > 0 && states.every(({ Events }) => Events?.some(({ Type }) => Type === "Started"))) return false;
  const lastEvents = states.map(({ Events }) => Events?.at(-1)?.Type ?? "");
  return ClientStatus === "pending" && !lastEvents.some((type) => WAITS_AFTER_CLAIM.has(type));
}

/** Finds out why tasks of a deployment could not start. They have no logs that would say so. */
export class StartFailures {
  readonly #invocation: Invocation;
  readonly #shown = new Set<string>();
  #unhealthy = 0;

  constructor(invocation: Invocation) {
    this.#invocation = invocation;
  }

  /** The reasons that were not returned before. It reads the allocations only after one has become unhealthy. */
  async next({ ID: id, TaskGroups }: ResponseOf<"getDeployment">): Promise<string[]> {
    const unhealthy = Object.values(TaskGroups).reduce((sum, group) => sum + group.UnhealthyAllocs, 0);
    if (unhealthy === this.#unhealthy) return [];
    this.#unhealthy = unhealthy;
    // The deployment's outcome does not depend on this request.
    const allocations = await this.#invocation.api.request("listDeploymentAllocations", { id }).catch(() => []);
    const fresh = startFailuresOf(allocations).filter((line) => !this.#shown.has(line));
    for (const line of fresh) this.#shown.add(line);
    return fresh;
  }
}

function startFailuresOf(allocations: readonly AllocationStub[]): string[] {
  const lines = allocations.flatMap(({ NodeName, TaskStates }) =>
    Object.entries(TaskStates ?? {}).flatMap(([task, { Events }]) => {
      const last = Events?.findLast(({ Type }) => Type === "Started" || START_FAILURE.test(Type));
      return last && last.Type !== "Started"
        ? `Task "${task}" cannot start on ${NodeName}: ${last.DisplayMessage}`
        : [];
    }),
  );
  // An error can quote what a job or an image has chosen, which must not control the terminal.
  return [...new Set(lines.map((line) => line.replace(/\p{Cc}+/gu, " ")))];
}
