import type { ResponseOf } from "@steppe/api";

import type { Invocation } from "../../invocation.js";

const START_FAILURE = /^(Setup|Driver) Failure$/;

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
    const lines = allocations.flatMap(({ NodeName, TaskStates }) =>
      Object.entries(TaskStates ?? {}).flatMap(([task, { Events }]) => {
        const last = Events?.findLast(({ Type }) => Type === "Started" || START_FAILURE.test(Type));
        return last && last.Type !== "Started"
          ? `Task "${task}" cannot start on ${NodeName}: ${last.DisplayMessage}`
          : [];
      }),
    );
    // An error can quote what a job or an image has chosen, which must not control the terminal.
    const fresh = [...new Set(lines.map((line) => line.replace(/\p{Cc}+/gu, " ")))].filter(
      (line) => !this.#shown.has(line),
    );
    for (const line of fresh) this.#shown.add(line);
    return fresh;
  }
}
