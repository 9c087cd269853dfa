import type { ResponseOf } from "@steppe/api";
import { sleep, systemClock } from "@steppe/shared";

import type { Invocation } from "../../invocation.js";

type AllocationStub = ResponseOf<"listEvaluationAllocations">[number];

const START_FAILURE = /^(Setup|Driver) Failure$/;
/** The refusals of the node agent and of a container engine. A port of another allocation is about to be free. */
const PORT_REFUSAL = /is already in use on this node: (?!another allocation)|bind: address already in use/;
/** A node claims an allocation's ports before its downloads, so a refusal comes within this time. */
const CLAIM_WAIT_MS = 5000;
const CLAIM_POLL_MS = 200;

/** Whether the reason is a port that a program of the node has. No retry on that node can help. */
export const isPortRefusal = (reason: string): boolean => PORT_REFUSAL.test(reason);

/** Waits until the evaluation's allocations have their ports. Returns the refusals. */
export async function awaitPortClaims({ api }: Invocation, id: string): Promise<string[]> {
  const endMs = systemClock.monotonicMs() + CLAIM_WAIT_MS;
  for (;;) {
    // The job has been registered, whatever becomes of this request.
    const all = await api.request("listEvaluationAllocations", { id }).catch(() => []);
    const wanted = all.filter(({ DesiredStatus }) => DesiredStatus === "run");
    const refusals = startFailuresOf(wanted).filter(isPortRefusal);
    const isPending = wanted.some(({ ClientStatus }) => ClientStatus === "pending");
    if (refusals.length > 0 || !isPending || systemClock.monotonicMs() >= endMs) return refusals;
    await sleep(systemClock, CLAIM_POLL_MS);
  }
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
