// What a person sees while a project's jobs run.
import type { RowOf } from "@steppe/api";
import type { AllocMetric } from "@steppe/structs";

import { nowText } from "../../formatting.js";
import type { Invocation } from "../../invocation.js";
import { failureLines, waitLines } from "../deployments/monitor.js";

export type AllocationRow = RowOf<"listJobAllocations">;

/** An old copy may hold a port or a volume until it has stopped. After this time, a lack of room will last. */
export const PLACEMENT_PATIENCE_MS = 45_000;
const SHOWN_EVENTS = /^(Driver|Driver Failure|Setup Failure|Template|Terminated|Alloc Unhealthy)$/;

/** Prints each change once. */
export class Progress {
  readonly #shown = new Map<string, string>();

  constructor(private readonly invocation: Invocation) {}

  show(key: string, text: string): void {
    if (this.#shown.get(key) !== text) this.invocation.out.line(`    ${nowText()}: ${text}`);
    this.#shown.set(key, text);
  }

  showEvents({ TaskStates }: AllocationRow): void {
    for (const [task, { Events }] of Object.entries(TaskStates ?? {}))
      for (const { Type, DisplayMessage } of Events ?? [])
        if (SHOWN_EVENTS.test(Type)) this.show(`${task} ${DisplayMessage}`, `${task}: ${DisplayMessage}`);
  }

  /** Prints what the job's newest evaluation waits for. Resolves with whether it found no room for something. */
  async showObstacles(id: string): Promise<boolean> {
    const { invocation } = this;
    const all = await invocation.api.request("listJobEvaluations", { id });
    const [newest] = all.filter(({ Status }) => Status === "complete").sort((a, b) => b.ModifyIndex - a.ModifyIndex);
    if (!newest || all.every(({ Status }) => Status !== "blocked" && Status !== "pending")) return false;
    for (const line of waitLines(newest.AwaitedJobs)) this.show(line.replace(/: .*/, ""), line.replace(/: .*/, ""));
    const failures = Object.entries<AllocMetric>(newest.FailedTGAllocs ?? {});
    for (const [group, metric] of failures)
      this.show(`${group} room`, `${group}: no node yet. ${failureLines(metric).join(". ")}`);
    return failures.length > 0;
  }
}
