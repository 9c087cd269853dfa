// What a person sees while a project's jobs run.
import type { RowOf } from "@steppe/api";
import { errorMessage } from "@steppe/shared";
import type { AllocMetric } from "@steppe/structs";

import { readBody } from "../../connection.js";
import { idText, nowText } from "../../formatting.js";
import type { Invocation } from "../../invocation.js";
import { readThroughOutage } from "../../outage.js";
import { failureLines, waitLines } from "../deployments/monitor.js";

export type AllocationRow = RowOf<"listJobAllocations">;

export const POLL_MS = 500;
/** An old copy may hold a port or a volume until it has stopped. After this time, a lack of room will last. */
export const PLACEMENT_PATIENCE_MS = 45_000;
const SHOWN_EVENTS = /^(Driver|Driver Failure|Setup Failure|Template|Terminated|Alloc Unhealthy)$/;
const OUTPUT_BYTES = 4096;
const OUTPUT_LINES = 15;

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
    const all = await readThroughOutage(invocation, () => invocation.api.request("listJobEvaluations", { id }));
    const [newest] = all.filter(({ Status }) => Status === "complete").sort((a, b) => b.ModifyIndex - a.ModifyIndex);
    if (!newest || all.every(({ Status }) => Status !== "blocked" && Status !== "pending")) return false;
    for (const line of waitLines(newest.AwaitedJobs)) this.show(line.replace(/: .*/, ""), line.replace(/: .*/, ""));
    const failures = Object.entries<AllocMetric>(newest.FailedTGAllocs ?? {});
    for (const [group, metric] of failures)
      this.show(`${group} room`, `${group}: no node yet. ${failureLines(metric).join(". ")}`);
    return failures.length > 0;
  }
}

/** Prints the end of what an allocation's tasks and failing checks have written. */
export async function printLastOutput(invocation: Invocation, { ID: id, TaskStates }: AllocationRow): Promise<void> {
  const { api, out, verbose } = invocation;
  const print = (heading: string, text: string): void => {
    if (text.trim() === "") return;
    out.line(`${heading}:`);
    // A task's output must not control the terminal.
    for (const line of text.trimEnd().split("\n").slice(-OUTPUT_LINES))
      out.line(`  | ${line.replace(/(?!\t)\p{Cc}/gu, "")}`);
  };
  try {
    for (const [task, { StartedAt }] of Object.entries(TaskStates ?? {}))
      for (const type of StartedAt ? ["stdout", "stderr"] : []) {
        const query = { task, type, plain: true, origin: "end", offset: OUTPUT_BYTES };
        const text = await readBody(await api.stream("streamAllocationLogs", { id, query }));
        print(`The last ${type} of ${task} (allocation ${idText(id, verbose)})`, text);
      }
    for (const check of Object.values((await api.request("listAllocationChecks", { id })) ?? {}))
      if (check.Status !== "success") print(`The check "${check.Check}"`, check.Output);
  } catch (error) {
    out.line(`The output of allocation ${idText(id, verbose)} cannot be read: ${errorMessage(error)}`);
  }
}
