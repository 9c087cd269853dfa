import { NS_PER_MS } from "@steppe/shared";
import type { Job, JobChildrenSummary } from "@steppe/structs";

import { spanText, zonedTimeText } from "../../formatting.js";
import type { Invocation } from "../../invocation.js";
import { readStates } from "./job-overview.js";
import { printRunSummary } from "./job-runs.js";

/** Whether the job is the parent of dispatches. A dispatched child has the `parameterized` block too. */
export const isParameterized = ({ ParameterizedJob, Dispatched }: Job): boolean =>
  ParameterizedJob !== null && !Dispatched;

/** The time of a periodic job's next launch; `none` if the job is stopped or waits to be dispatched. */
export async function nextLaunchText(job: Job): Promise<string> {
  const { nextPeriodicLaunch } = await import("@steppe/structs");
  const nowMs = Date.now();
  const nextMs = nextPeriodicLaunch(job, nowMs);
  if (nextMs === undefined) return job.Stop ? "none (job stopped)" : "none";
  return `${zonedTimeText(nextMs, job.Periodic?.TimeZone || "UTC")} (${spanText((nextMs - nowMs) * NS_PER_MS)} from now)`;
}

/** Periodic and parameterized jobs have no allocations. This prints the child jobs that they have launched. */
export async function printLaunches(
  invocation: Invocation,
  job: Job,
  children: JobChildrenSummary | null,
): Promise<void> {
  const { api, out } = invocation;
  const dispatched = isParameterized(job);
  if (dispatched && job.ParameterizedJob) {
    const { Payload, MetaRequired, MetaOptional } = job.ParameterizedJob;
    out.line();
    out.heading("Parameterized Job");
    out.pairs([
      ["Payload", Payload || "optional"],
      ["Required Metadata", MetaRequired?.join(", ")],
      ["Optional Metadata", MetaOptional?.join(", ")],
    ]);
  }
  const { Pending, Running, Dead } = children ?? { Pending: 0, Running: 0, Dead: 0 };
  out.line();
  out.heading(dispatched ? "Parameterized Job Summary" : "Children Job Summary");
  const limit = job.Periodic?.MaxRunning ?? job.ParameterizedJob?.MaxRunning;
  if (limit === undefined) out.table(["Pending", "Running", "Dead"], [[Pending, Running, Dead]]);
  else out.table(["Pending", "Running", "Dead", "Max Running"], [[Pending, Running, Dead, limit]]);
  await printRunSummary(invocation, job);
  const jobs = await api.request("listJobs", { query: { namespace: job.Namespace, prefix: `${job.ID}/` } });
  const launched = jobs.filter((one) => one.ParentID === job.ID).sort((a, b) => b.SubmitTime - a.SubmitTime);
  const pending = launched.filter(({ Status }) => Status === "pending").sort((a, b) => a.CreateIndex - b.CreateIndex);
  const queued = pending.slice(Math.max(0, (limit ?? Infinity) - Running));
  const positions = new Map(queued.map(({ ID }, at) => [ID, ` (number ${at + 1} in the queue)`]));
  const stateOf = out.live ? await readStates(invocation, job) : ({ Status }: { Status: string }) => Status;
  out.line();
  out.heading(dispatched ? "Dispatched Jobs" : "Previously Launched Jobs");
  if (launched.length === 0) out.line(`No instances of the job ${dispatched ? "dispatched" : "launched"}`);
  else
    out.table(
      ["ID", "Status"],
      launched.map((run) => [run.ID, stateOf(run) + (positions.get(run.ID) ?? "")]),
    );
}
